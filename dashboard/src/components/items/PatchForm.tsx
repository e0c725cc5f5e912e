/* SPDX-License-Identifier: MIT
 *
 * Changes some members of a JSON value. The server applies the patch to the value as it is then, so
 * the changes of others to the rest are kept, and so is the expiry. */
import { useSignal } from '@preact/signals';
import { useRef } from 'preact/hooks';
import { patchItem, type ItemName } from '../../api/items.ts';
import type { Table } from '../../api/types.ts';
import { useDraft } from '../../lib/draft.ts';
import { Form } from '../Form.tsx';
import { Kept } from '../Kept.tsx';
import { Trouble } from '../State.tsx';

const EXAMPLES = `{"status": "closed", "draft": null}
or
[{"op": "increment", "path": "/seats", "value": -1}]`;
const REASONS: Record<string, string> = {
  where: 'Nothing was changed, because the value does not pass the filter.',
  missing: 'Nothing was changed, because the item no longer exists.',
};

interface Props {
  table: Table;
  name: ItemName;
  onClose: () => void;
  onChange: () => void;
}

export function PatchForm({ table, name, onClose, onChange }: Props) {
  const form = useRef<HTMLFormElement>(null);
  const draft = useDraft(`patch ${table.name} ${name.key} ${name.partitionKey}`, form);
  const text = useSignal(draft.of('text'));

  async function apply(fields: FormData): Promise<void> {
    await patchItem(table.name, name, text.value, String(fields.get('where')).trim());
    draft.end();
    onClose();
    onChange();
  }

  return (
    <Form
      act="Apply"
      form={form}
      onAct={apply}
      onClose={onClose}
      onInput={draft.keep}
      trouble={(error) => <Trouble error={error} text={REASONS[error?.reason ?? '']} />}
    >
      <Kept draft={draft} onDone={onClose} />
      <label>
        <span>Members to set, as an object, or a JSON Patch, as an array</span>
        <textarea
          name="text"
          rows={4}
          required
          spellcheck={false}
          placeholder={EXAMPLES}
          value={text.value}
          onInput={(e) => (text.value = e.currentTarget.value)}
        />
      </label>
      <label>
        <span>Only if the value passes this filter</span>
        <input
          name="where"
          class="mono"
          placeholder="no condition"
          spellcheck={false}
          autocomplete="off"
          defaultValue={draft.of('where')}
        />
      </label>
    </Form>
  );
}
