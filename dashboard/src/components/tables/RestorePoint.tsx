/* SPDX-License-Identifier: MIT
 *
 * The commands that restore a table from an archive, for a table and a time that the user chooses.
 * As printed, they destroy nothing. */
import type { Archive, ArchivedTable } from '../../api/types.ts';
import { shellWord } from '../../lib/advice.ts';
import { parseZoned, zoned } from '../../lib/format.ts';
import { go, here, route, text } from '../../lib/route.ts';
import { Command } from '../Command.tsx';

const NAME_MAX = 64;
const SUFFIX = '_before';

export interface Restorable extends ArchivedTable {
  id: string; // a deleted table may have the name of one that exists
  isDeleted: boolean;
  until: number;
}

export function restorablesOf({ tables, deleted_tables = [] }: Archive): Restorable[] {
  return [
    ...tables.filter((t) => t.from).map((t) => ({ ...t, id: t.name, isDeleted: false })),
    ...deleted_tables.map((t) => ({ ...t, id: `${t.name} (deleted)`, isDeleted: true })),
  ] as Restorable[];
}

/* In whole seconds that lie inside the period, so that the field takes the times that are shown. */
export const firstText = ({ from }: ArchivedTable) => (from ? zoned(from + 999) : '');

function Commands({ archive, table, at }: { archive: Archive; table: Restorable; at?: number }) {
  const key = archive.encrypted ? ` --key-file "$KEY_FILE"` : '';
  const time = at ? ` --at ${new Date(at).toISOString()}` : '';
  const command = (what: string) => `kvsctl restore ${shellWord(archive.to)} ${what}${time}${key}`;
  const isFree = table.isDeleted && !archive.tables.some((t) => t.name === table.name);
  const copy = table.name.slice(0, NAME_MAX - SUFFIX.length) + SUFFIX;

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
        <Command title="Take a table back" text={`${command(table.name)} --replace --dry-run`}>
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
