/* SPDX-License-Identifier: MIT
 *
 * The forms that change a key of any type: its name, and its expiry. */
import type { ItemName } from '../../api/items.ts';
import { expire, rename } from '../../api/redis/edits.ts';
import { nameOfKey, redisKey } from '../../api/redis/procedure.ts';
import type { Table } from '../../api/types.ts';
import { readable, typed } from '../../lib/items/keys.ts';
import { go, hrefRaw, route } from '../../lib/route.ts';
import { Form } from '../Form.tsx';

interface Props {
  table: Table;
  name: ItemName;
  onChange: () => void;
  onClose: () => void;
}

export function RenameKey({ table, name, onChange, onClose }: Props) {
  return (
    <Form
      act="Rename"
      onClose={onClose}
      onAct={async (fields) => {
        const key = typed(String(fields.get('key')));

        await rename(table, name, key);
        go(hrefRaw('items', { ...route.value.raw, key: nameOfKey(key) }), true);
        onChange();
      }}
    >
      <label>
        <span>New name</span>
        <input name="key" class="mono" autocomplete="off" defaultValue={readable(redisKey(name))} />
      </label>
    </Form>
  );
}

export function ExpireKey({ table, name, onChange, onClose }: Props) {
  return (
    <Form
      act="Set expiry"
      onClose={onClose}
      onAct={async (fields) => {
        await expire(table, name, String(fields.get('ttl')).trim());
        onChange();
        onClose();
      }}
    >
      <label>
        <span>Expires in, such as 30m or 7d</span>
        <input name="ttl" autocomplete="off" placeholder="never" />
      </label>
    </Form>
  );
}
