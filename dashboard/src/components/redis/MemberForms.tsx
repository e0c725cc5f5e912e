/* SPDX-License-Identifier: MIT
 *
 * The forms that add a member to a collection, change one, remove one, and create a collection. */
import { useState } from 'preact/hooks';
import type { ItemName } from '../../api/items.ts';
import type { Kind, Row } from '../../api/redis/collections.ts';
import { creating, edit, EDITORS } from '../../api/redis/edits.ts';
import { nameOfKey } from '../../api/redis/procedure.ts';
import type { Table } from '../../api/types.ts';
import { readable, typed } from '../../lib/items/keys.ts';
import { Confirm } from '../Confirm.tsx';
import { Form } from '../Form.tsx';

const CHANGED = 'it was changed or removed in the meantime. Close this form and look again';
const TAKEN =
  'this key already exists, so nothing was created. Choose another key, or open that one';

function Field({ label, value }: { label: string; value?: Uint8Array }) {
  const text = value ? readable(value).replaceAll('\\x0a', '\n') : '';

  return (
    <label>
      <span>{label}</span>
      {label === 'Value' || label === 'Element' ? (
        <textarea name="member" rows={3} spellcheck={false} defaultValue={text} />
      ) : (
        <input name="member" class="mono" autocomplete="off" defaultValue={text} />
      )}
    </label>
  );
}

const memberOf = (fields: FormData) =>
  fields.getAll('member').map((text) => typed(String(text).replaceAll('\r\n', '\n')));

interface Props {
  table: Table;
  name: ItemName;
  kind: Kind;
  onDone: () => void;
}

export function AddMember({ table, name, kind, onDone }: Props) {
  return (
    <Form
      act={kind.name === 'list' ? 'Add at the end' : 'Add'}
      onClose={onDone}
      onAct={(fields) =>
        edit(
          table,
          name,
          EDITORS[kind.name]!.add,
          memberOf(fields),
          `the ${kind.name} already has it`,
        ).then(onDone)
      }
    >
      {EDITORS[kind.name]!.fields.map((label) => (
        <Field key={label} label={label} />
      ))}
    </Form>
  );
}

export function ChangeMember({ table, name, kind, row, onDone }: Props & { row: Row }) {
  const { label, at, to } = EDITORS[kind.name]!.change!;

  return (
    <Form
      act="Save"
      onClose={onDone}
      onAct={(fields) => edit(table, name, to(memberOf(fields)[0]!), row.raw, CHANGED).then(onDone)}
    >
      <p>
        Change {kind.unit[0]} <code>{row.name}</code>
      </p>
      <Field label={label} value={row.raw[at]} />
    </Form>
  );
}

export function RemoveMember({ table, name, kind, row, onDone }: Props & { row: Row }) {
  return (
    <Confirm
      name=""
      act="Remove"
      keep="Keep"
      onKeep={onDone}
      onAct={() => edit(table, name, EDITORS[kind.name]!.remove, row.raw, CHANGED).then(onDone)}
    >
      <b>
        Remove {kind.unit[0]} <code>{row.name}</code>?
      </b>{' '}
      This cannot be undone.
    </Confirm>
  );
}

/* A collection exists from its first member on. */
export function NewCollection(props: { table: Table; onDone: (name?: ItemName) => void }) {
  const [kind, setKind] = useState('hash');

  async function create(fields: FormData): Promise<void> {
    const name = { key: nameOfKey(typed(String(fields.get('key')))), partitionKey: '' };

    await edit(props.table, name, creating(EDITORS[kind]!.add), memberOf(fields), TAKEN);
    props.onDone(name);
  }

  return (
    <>
      <h2>New collection</h2>
      <Form act="Create" onClose={props.onDone} onAct={create}>
        <div class="pair">
          <label>
            <span>Key</span>
            <input name="key" class="mono" required autocomplete="off" spellcheck={false} />
          </label>
          <label>
            <span>Type</span>
            <select value={kind} onChange={(e) => setKind(e.currentTarget.value)}>
              {Object.keys(EDITORS).map((name) => (
                <option key={name}>{name}</option>
              ))}
            </select>
          </label>
        </div>
        {EDITORS[kind]!.fields.map((label) => (
          <Field key={label} label={label} />
        ))}
      </Form>
    </>
  );
}
