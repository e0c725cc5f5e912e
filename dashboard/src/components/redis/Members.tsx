/* SPDX-License-Identifier: MIT
 *
 * The members of a collection, page by page, and the consumer groups of a stream. */
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { GROUP_COLUMNS, loadCollection, type Kind, type Row } from '../../api/redis/collections.ts';
import type { ItemName } from '../../api/items.ts';
import { usePoll } from '../../api/poll.ts';
import { readPath } from '../../api/redis/procedure.ts';
import { EDITORS } from '../../api/redis/edits.ts';
import type { Table } from '../../api/types.ts';
import { may } from '../../lib/access.ts';
import { count, many } from '../../lib/format.ts';
import { Icon } from '../Icon.tsx';
import { Loaded } from '../State.tsx';
import { AddMember, ChangeMember, RemoveMember } from './MemberForms.tsx';

type Editing = { what: 'add' } | { what: 'change' | 'remove'; row: Row };

interface RowsProps {
  columns: string[];
  rows: string[][];
  acts?: (index: number) => ComponentChildren;
}

function Rows({ columns, rows, acts }: RowsProps) {
  return (
    <div class="rows" tabIndex={0}>
      <table>
        <thead>
          <tr>
            {columns.map((column) => (
              <th key={column}>{column}</th>
            ))}
            {acts && <th aria-label="Actions" />}
          </tr>
        </thead>
        <tbody>
          {rows.map((row, i) => (
            <tr key={i}>
              {row.map((text, k) => (
                <td key={k} class="mono">
                  {text}
                </td>
              ))}
              {acts && <td class="row-acts">{acts(i)}</td>}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

function RowActs({ kind, row, onEdit }: { kind: Kind; row: Row; onEdit: (e: Editing) => void }) {
  const act = (what: 'change' | 'remove', label: string, icon: string) => (
    <button class="btn bare" title={label} onClick={() => onEdit({ what, row })}>
      <Icon name={icon} label={`${label} ${kind.unit[0]} ${row.name}`} />
    </button>
  );

  return (
    <>
      {EDITORS[kind.name]!.change && act('change', 'Change', 'edit')}
      {act('remove', 'Remove', 'bin')}
    </>
  );
}

interface Props {
  table: Table;
  name: ItemName;
  kind: Kind;
  onChange: () => void;
}

export function Members({ table, name, kind, onChange }: Props) {
  const [editing, setEditing] = useState<Editing | null>(null);
  const [starts, setStarts] = useState<string[]>([]); // of the pages after the first, up to this one
  const [part, setPart] = useState('');
  const at = starts.at(-1) ?? '';
  const answer = usePoll(
    `${readPath(table, name)} ${kind.name} ${name.key} ${at} ${part}`,
    5000,
    () => loadCollection(table, name, kind, at, part),
  );
  const next = answer.data?.next;
  const onDone = () => {
    setEditing(null);
    onChange();
  };
  const form = { table, name, kind, onDone };

  return (
    <div class="members">
      <div class="members-head">
        {kind.searches && (
          <input
            type="search"
            aria-label={`Find a ${kind.unit[0]}`}
            placeholder={`Find a ${kind.unit[0]}`}
            onChange={(e) => {
              setPart(e.currentTarget.value);
              setStarts([]);
            }}
          />
        )}
        {may('writer', table.name) && (
          <button class="btn" onClick={() => setEditing({ what: 'add' })}>
            Add {kind.unit[0]}
          </button>
        )}
      </div>
      {editing?.what === 'add' && <AddMember {...form} />}
      {editing?.what === 'change' && (
        <ChangeMember key={editing.row.name} {...form} row={editing.row} />
      )}
      {editing?.what === 'remove' && (
        <RemoveMember key={editing.row.name} {...form} row={editing.row} />
      )}
      <Loaded answer={answer}>
        {({ count: all, columns, rows, groups }) => (
          <>
            {groups.length > 0 && <Rows columns={GROUP_COLUMNS} rows={groups} />}
            <p class="quiet">
              {rows.length < all && `${count(rows.length)} of `}
              {many(all, ...kind.unit)}
            </p>
            <Rows
              key={at}
              columns={columns}
              rows={rows.map((row) => row.cells)}
              acts={
                may('writer', table.name)
                  ? (i) => <RowActs kind={kind} row={rows[i]!} onEdit={setEditing} />
                  : undefined
              }
            />
          </>
        )}
      </Loaded>
      {(at || next) && (
        <div class="pager">
          <button class="btn" disabled={!at} onClick={() => setStarts(starts.slice(0, -1))}>
            Previous {kind.unit[1]}
          </button>
          <span class="quiet">Page {starts.length + 1}</span>
          <button class="btn" disabled={!next} onClick={() => setStarts([...starts, next!])}>
            Next {kind.unit[1]}
          </button>
        </div>
      )}
    </div>
  );
}
