/* SPDX-License-Identifier: MIT
 *
 * A row of a table with a button that deletes what the row shows. The confirmation replaces the
 * row. */
import { useSignal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { call, callJson } from '../api/http.ts';
import { refresh } from '../api/poll.ts';
import { requireSame, type Facts } from '../lib/asSeen.ts';
import { Confirm } from './Confirm.tsx';

interface Entry {
  name: string;
  role: string;
  created: string;
}

/* They tell an entry from a later one with the same name. */
const factsOf = (e: Entry): Facts => ({ 'The role': e.role, 'The date of creation': e.created });

interface Props {
  kind: string; // "user"
  entry: Entry;
  list: string; // path of the list, whose member is the plural of `kind`; DELETE is sent to LIST/NAME
  columns: number;
  warning: string;
  fixed?: boolean; // it cannot be deleted
  children: ComponentChildren; // the cells after the name
}

export function DeletableRow(props: Props) {
  const { kind, entry, list, columns, warning, fixed = false } = props;
  const { name } = entry;
  const deleting = useSignal<Entry | null>(null);

  if (deleting.value) {
    return (
      <tr>
        <td colSpan={columns}>
          <Confirm
            name=""
            act={`Delete ${kind}`}
            keep="Keep"
            onAct={async () => {
              const all = await callJson<Record<string, Entry[]>>('GET', list);
              const now = all[`${kind}s`]!.find((e) => e.name === name);

              requireSame(factsOf(deleting.value!), factsOf(now ?? deleting.value!));
              await call('DELETE', `${list}/${name}`);
              refresh(list);
            }}
            onKeep={() => (deleting.value = null)}
          >
            Delete <b>{name}</b>? {warning}
          </Confirm>
        </td>
      </tr>
    );
  }
  return (
    <tr>
      <td>
        <b>{name}</b>
      </td>
      {props.children}
      <td class="num">
        {!fixed && (
          <button
            class="btn bare danger"
            aria-label={`Delete ${name}`}
            onClick={() => (deleting.value = entry)}
          >
            Delete
          </button>
        )}
      </td>
    </tr>
  );
}
