/* SPDX-License-Identifier: MIT
 *
 * The progress and the result of a search with a filter, and of a count. */
import { Problem } from '../../api/http.ts';
import { PAGE_SIZE } from '../../api/items.ts';
import { scanAgain, useScan, type Progress, type Scan } from '../../api/scan.ts';
import type { Table } from '../../api/types.ts';
import { count, many } from '../../lib/format.ts';
import { membersOf } from '../../lib/items/members.ts';
import { questionPath } from '../../lib/items/question.ts';
import { route, text } from '../../lib/route.ts';
import { Failed, Loading, Trouble } from '../State.tsx';
import { AsOf } from './AsOf.tsx';
import { ItemList } from './ItemList.tsx';

const ONE_SUM = '“Member to sum” takes one member, such as $.total. Count once for each';

function Status({ table, scan, text }: { table: Table; scan: Scan; text: string }) {
  return (
    <p class="scan">
      <span role="status">{text}</span>
      {!scan.running && !scan.isLive && scan.progress && (
        <AsOf table={table.name} at={scan.progress.at} />
      )}
      {scan.running && scan.progress && (
        <button class="btn" onClick={scan.stop}>
          Stop
        </button>
      )}
    </p>
  );
}

const examinedText = (n: number) => `${many(n, 'entry', 'entries')} examined`;

export function Count({ table }: { table: Table }) {
  const { raw } = route.value;
  const stats = raw['sum'] ? [`stats=${raw['sum']}`] : [];
  const isOneSum = membersOf({ path: text(route.value, 'sum'), type: '' }).length === 1;
  const scan = useScan(isOneSum ? questionPath(table.name, raw, 'count=true', ...stats) : null);
  const { count: n = 0, examined = 0, next, sum = '0' } = scan.progress ?? {};
  const found = many(n, 'matching item');
  const summed = raw['sum'] ? `, in which ${text(route.value, 'sum')} adds up to ${sum}` : '';

  if (!isOneSum) {
    return <Trouble error={new Problem({ code: 'page', detail: ONE_SUM })} />;
  }
  if (scan.error) {
    const listSaysWhy = scan.error.status === 400 && !raw['sum'];

    return listSaysWhy ? null : <Trouble error={scan.error} />;
  }
  if (scan.running) {
    return (
      <Status
        table={table}
        scan={scan}
        text={`Counting: ${count(n)} so far, ${examinedText(examined)} …`}
      />
    );
  }
  return (
    <Status
      table={table}
      scan={scan}
      text={next ? `Stopped at ${found}${summed}. There may be more.` : `${found}${summed}.`}
    />
  );
}

/* The server's message names the field, and the place in it. */
export function Refused({ error }: { error: Problem }) {
  return (
    <Trouble error={error}>
      <span class="quiet">
        A filter looks like <code>@.status == "open" && @.total &gt; 10</code>, and a list of
        members like <code>$.title,$.owner.name</code>.
      </span>
    </Trouble>
  );
}

function foundText({ items, examined, next, isFollowed }: Progress, isRunning: boolean): string {
  const sums = `${count(items.length)} found${isFollowed ? '' : `, ${examinedText(examined)}`}`;

  if (isRunning) {
    return `Searching: ${sums} …`;
  }
  return next && items.length < PAGE_SIZE ? `Stopped at ${sums}. There may be more.` : `${sums}.`;
}

export function Filtered({ table, scan }: { table: Table; scan: Scan }) {
  const { progress, running, error } = scan;

  if (error?.status === 400) {
    return <Refused error={error} />;
  }
  if (!progress) {
    return error ? <Failed error={error} onRetry={scanAgain} /> : <Loading />;
  }
  return (
    <>
      <Status table={table} scan={scan} text={foundText(progress, running)} />
      <Trouble error={error} />
      {(!running || progress.items.length > 0) && (
        <ItemList table={table} answer={{ data: progress, at: 0 }} />
      )}
    </>
  );
}
