/* SPDX-License-Identifier: MIT
 *
 * The archive of backups and changes: whether it keeps up, and which moments can be restored. */
import { usePoll } from '../api/poll.ts';
import type { Archive as Report } from '../api/types.ts';
import { Command } from '../components/Command.tsx';
import { Head } from '../components/Head.tsx';
import { Icon } from '../components/Icon.tsx';
import { Loaded } from '../components/State.tsx';
import { etc } from '../lib/advice.ts';
import { now } from '../lib/connection.ts';
import { bytes as size, moment, sentence, span } from '../lib/format.ts';
import { href } from '../lib/route.ts';

const settings = () => `plugins:
  service:
    backup:
      to: s3://backups/shop
      endpoint: https://s3.example.org
      credentials_file: ${etc()}/s3`;

function Rows({ tables }: { tables: Report['tables'] }) {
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
        {tables.map(({ name, from, until, backup_at }) => (
          <tr key={name}>
            <td>
              <a href={href('tables', { table: name })}>{name}</a>
            </td>
            <td data-l="Restorable from">{from ? moment(from, now.value) : 'not yet'}</td>
            <td data-l="Until">
              {from && until && `${moment(until, now.value)}, ${span(now.value - until)} ago`}
            </td>
            <td data-l="Last backup">{backup_at ? moment(backup_at, now.value) : 'none'}</td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}

function One({ server, to, late, forked, error, keep_ms, bytes, tables }: Report) {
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
      {tables.length > 0 ? <Rows tables={tables} /> : <p class="quiet">It has no tables yet.</p>}
    </section>
  );
}

/* As printed, the commands destroy nothing. */
function Restore({ archives }: { archives: Report[] }) {
  const [archive, table] =
    archives.flatMap((a) => a.tables.filter((t) => t.from).map((t) => [a, t] as const))[0] ?? [];

  if (!archive || !table) {
    return null;
  }
  const key = archive.encrypted ? ` --key-file "$KEY_FILE"` : '';
  const command = (what: string) =>
    `kvsctl restore ${archive.to} ${what} --at ${new Date(table.from!).toISOString()}${key}`;

  return (
    <>
      <Command title="Point-in-time recovery" text={command(`${table.name}=${table.name}_before`)}>
        Run this where the archive can be read, with your table and time. It creates a new table.
        {archive.to.startsWith('s3:') &&
          ' For the bucket, set AWS_ENDPOINT_URL, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.'}
        {key && ' The archive is encrypted: set KEY_FILE to a file with the keys of the servers.'}
      </Command>
      <Command title="Take a table back" text={`${command(table.name)} --replace --dry-run`}>
        This shows what would happen, and how much memory it needs. Without <code>--dry-run</code>,
        it replaces the table while programs use it, and keeps the former one under another name.
      </Command>
    </>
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
              <Restore archives={archives} />
            </>
          )
        }
      </Loaded>
    </>
  );
}
