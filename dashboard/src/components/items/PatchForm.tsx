/* SPDX-License-Identifier: MIT
 *
 * Changes some members of a JSON value. The server applies the patch to the value as it is then, so
 * the changes of others to the rest are kept, and so is the expiry. */
import { useSignal } from '@preact/signals';
import { useRef } from 'preact/hooks';
import { patchItem, type ItemName, type PatchKind } from '../../api/items.ts';
import type { Table } from '../../api/types.ts';
import { useDraft } from '../../lib/draft.ts';
import { Form } from '../Form.tsx';
import { Kept } from '../Kept.tsx';
import { Segments } from '../Segments.tsx';
import { Trouble } from '../State.tsx';

const KINDS = {
  merge: { label: 'Members to set; null removes a member', example: '{"status": "closed"}' },
  patch: {
    label: 'Operations: add, remove, replace, move, copy, test, increment',
    example: '[{"op": "increment", "path": "/seats", "value": -1}]',
  },
};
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
  const kind = useSignal(draft.of('kind', 'merge') as PatchKind);
  const text = useSignal(draft.of('text'));

  async function apply(fields: FormData): Promise<void> {
    await patchItem(table.name, name, kind.value, text.value, String(fields.get('where')).trim());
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
        <span>{KINDS[kind.value].label}</span>
        <textarea
          name="text"
          rows={4}
          required
          spellcheck={false}
          placeholder={KINDS[kind.value].example}
          value={text.value}
          onInput={(e) => (text.value = e.currentTarget.value)}
        />
      </label>
      <Segments
        label="Kind of patch"
        name="kind"
        value={kind.value}
        options={[
          ['merge', 'Merge patch'],
          ['patch', 'JSON Patch'],
        ]}
        onChange={(to) => (kind.value = to)}
      />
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
