/* SPDX-License-Identifier: MIT
 *
 * The commands that restore a table from an archive, for a table and a time that the user chooses.
 * As printed, they destroy nothing. */
import { usePoll } from '../../api/poll.ts';
import type { Archive, ArchivedTable, Table } from '../../api/types.ts';
import { shellWord } from '../../lib/advice.ts';
import { copyName, linkedWith, restorablesOf, type Restorable } from '../../lib/archive.ts';
import { listed, parseZoned, zoned } from '../../lib/format.ts';
import { go, here, route, text } from '../../lib/route.ts';
import { Command } from '../Command.tsx';

/* In whole seconds that lie inside the period, so that the field takes the times that are shown. */
export const firstText = ({ from }: ArchivedTable) => (from ? zoned(from + 999) : '');

function Commands({ archive, table, at }: { archive: Archive; table: Restorable; at?: number }) {
  const key = archive.encrypted ? ` --key-file "$KEY_FILE"` : '';
  const time = at ? ` --at ${new Date(at).toISOString()}` : '';
  const command = (what: string) => `kvsctl restore ${shellWord(archive.to)} ${what}${time}${key}`;
  const names = usePoll<{ tables: Table[] }>('/v1/tables').data?.tables.map((t) => t.name);

  if (!names) {
    return null;
  }
  const isFree = table.isDeleted && !names.includes(table.name);
  const copy = copyName(table.name, names);
  const linked = linkedWith(archive, table.name);
  const along = linked.filter((name) =>
    archive.tables.some((t) => t.name === name && t.from && t.from <= (at ?? t.from)),
  );
  const lacking = linked.filter((name) => !along.includes(name));

  return (
    <>
      <Command
        title="Point-in-time recovery"
        text={command(isFree ? table.name : `${table.name}=${copy}`)}
      >
        Run this where the archive can be read. It creates a new table.
        {archive.to.startsWith('s3:') &&
          ' For the bucket, set AWS_ENDPOINT_URL, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.'}
        {key && ' The archive is encrypted: set KEY_FILE to a file with the keys of the servers.'}
      </Command>
      {!isFree && (
        <Command
          title={along.length > 0 ? 'Take the tables back' : 'Take a table back'}
          text={`${command([table.name, ...along].join(' '))} --replace --dry-run`}
        >
          {along.length > 0 &&
            `Transactions link ${table.name} with ${listed(along)}, so they go back together. Otherwise parts of transactions would remain. `}
          {lacking.length > 0 &&
            `Parts of transactions may remain in ${listed(lacking)}, which the archive does not have for that time. `}
          This shows what would happen, and how much memory it needs. Without <code>--dry-run</code>
          , it replaces the table while programs use it, and keeps the former one under another
          name.
        </Command>
      )}
    </>
  );
}

export function RestorePoint({ archives }: { archives: Archive[] }) {
  const all = archives.flatMap((a) => restorablesOf(a).map((t) => [a, t] as const));
  const [archive, table] = all.find(([, t]) => t.id === text(route.value, 'table')) ?? all[0] ?? [];
  const typed = text(route.value, 'at');

  if (!archive || !table) {
    return null;
  }
  const at = typed.trim() ? parseZoned(typed) : table.isDeleted ? table.until : undefined;

  return (
    <section>
      <div class="query">
        <label>
          <span>Table to restore</span>
          <select
            value={table.id}
            onChange={(e) => go(here({ table: e.currentTarget.value }), true)}
          >
            {[...new Set(all.map(([, t]) => t.id))].map((id) => (
              <option key={id}>{id}</option>
            ))}
          </select>
        </label>
        <label class="grow">
          <span>As it was at</span>
          <input
            class="mono"
            placeholder="the latest time"
            autocomplete="off"
            value={typed}
            onInput={(e) => go(here({ at: e.currentTarget.value }), true)}
          />
        </label>
      </div>
      {at === null || (at !== undefined && (at < (table.from ?? 0) || at > table.until)) ? (
        <p class="warn" role="alert">
          Enter a time {table.from && `from ${firstText(table)} `}up to {zoned(table.until)}.
        </p>
      ) : (
        <Commands archive={archive} table={table} at={at} />
      )}
    </section>
  );
}
