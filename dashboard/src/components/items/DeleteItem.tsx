/* SPDX-License-Identifier: MIT
 *
 * Asks before an item is deleted. Only the version that the user saw when they asked is deleted. */
import type { ComponentChildren } from 'preact';
import { Problem } from '../../api/http.ts';
import { deleteItem, itemName, keyBytes, type Found } from '../../api/items.ts';
import type { Table } from '../../api/types.ts';
import { useFirst } from '../../lib/asSeen.ts';
import { readable } from '../../lib/items/keys.ts';
import { Confirm } from '../Confirm.tsx';
import { ChangedSince } from './ChangedSince.tsx';

const CHANGED =
  'Nothing was deleted, because the item has changed. To delete it as it is now, choose Keep, and then Delete again.';

interface Props {
  table: Table;
  found: Found; // as it is now
  children: ComponentChildren; // its present value
  onChange: () => void;
  onClose: () => void;
}

export function DeleteItem({ table, found, children, onChange, onClose }: Props) {
  const seen = useFirst(found.item);
  const name = itemName(seen);

  async function run(): Promise<void> {
    try {
      await deleteItem(table.name, name, seen.version);
    } catch (e) {
      throw e instanceof Problem && e.reason === 'version'
        ? new Problem({ status: e.status, code: e.code, detail: CHANGED }, e.request)
        : e;
    } finally {
      onChange();
    }
  }

  return (
    <>
      <Confirm name="" act="Delete" keep="Keep" onKeep={onClose} onAct={run}>
        <b>Delete {readable(keyBytes(name))}?</b> This cannot be undone.
      </Confirm>
      {found.item.version !== seen.version && (
        <ChangedSince since="you chose Delete">{children}</ChangedSince>
      )}
    </>
  );
}
