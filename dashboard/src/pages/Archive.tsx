/* SPDX-License-Identifier: MIT
 *
 * The archive of backups and changes: whether it keeps up, and which moments can be restored. */
import { usePoll } from '../api/poll.ts';
import type { Archive as Report, ArchivedTable } from '../api/types.ts';
import { Command } from '../components/Command.tsx';
import { Head } from '../components/Head.tsx';
import { Icon } from '../components/Icon.tsx';
import { Loaded } from '../components/State.tsx';
import { firstText, RestorePoint } from '../components/tables/RestorePoint.tsx';
import { etc } from '../lib/advice.ts';
import { now } from '../lib/connection.ts';
import { bytes as size, sentence, span, zoned } from '../lib/format.ts';
import { href } from '../lib/route.ts';

const settings = () => `plugins:
  service:
    backup:
      to: s3://backups/shop
      endpoint: https://s3.example.org
      credentials_file: ${etc()}/s3`;

function Rows({ tables, deleted }: { tables: ArchivedTable[]; deleted: ArchivedTable[] }) {
  return (
    <table>
      <thead>
        <tr>
          <th>Table</th>
          <th>Restorable from</th>
          <th>Until</th>
          <th>Last backup</th>
        </tr>
      </thead>
      <tbody>
        {[...tables, ...deleted].map((t, i) => (
          <tr key={`${t.name} ${i < tables.length || t.until}`}>
            <td>
              {i < tables.length ? (
                <a href={href('tables', { table: t.name })}>{t.name}</a>
              ) : (
                <>
                  {t.name} <small>deleted</small>
                </>
              )}
            </td>
            <td data-l="Restorable from">{firstText(t) || (t.until ? 'unknown' : 'not yet')}</td>
            <td data-l="Until">
              {t.until && `${zoned(t.until)}, ${span(now.value - t.until)} ago`}
            </td>
            <td data-l="Last backup">
              {t.backup_at ? zoned(t.backup_at) : i < tables.length && 'none'}
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}

function One({
  server,
  to,
  late,
  forked,
  error,
  keep_ms,
  bytes,
  tables,
  deleted_tables = [],
}: Report) {
  return (
    <section>
      <h2>
        {server} archives to <code>{to}</code>
      </h2>
      {keep_ms && (
        <p class="quiet">
          It keeps the last {span(keep_ms)}
          {bytes && `, and takes about ${size(bytes)}`}.
        </p>
      )}
      {(late || error) && (
        <p class="harm">
          <Icon name="warn" label="Warning:" />{' '}
          {late && !forked && (
            <b>The archive is late: recent changes or backups are missing from it. </b>
          )}
          {error && `${forked ? '' : 'The last attempt failed. '}${sentence(error)}`}
        </p>
      )}
      {tables.length + deleted_tables.length > 0 ? (
        <Rows tables={tables} deleted={deleted_tables} />
      ) : (
        <p class="quiet">It has no tables yet.</p>
      )}
    </section>
  );
}

export function Archive() {
  const answer = usePoll<{ archives: Report[] }>('/v1/cluster/archives');

  return (
    <>
      <Head
        title="Archive"
        text="Backups and changes, from which any point in time can be restored."
      />
      <Loaded answer={answer}>
        {({ archives }) =>
          archives.length === 0 ? (
            <Command title="No server reports an archive" text={settings()}>
              Replicas do not protect against a mistaken deletion. To keep an archive, add this to
              the settings of all metadata servers, and restart them one at a time:
            </Command>
          ) : (
            <>
              {archives.map((a) => (
                <One key={a.server} {...a} />
              ))}
              <RestorePoint archives={archives} />
            </>
          )
        }
      </Loaded>
    </>
  );
}
