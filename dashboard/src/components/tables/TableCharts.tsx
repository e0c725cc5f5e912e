/* SPDX-License-Identifier: MIT
 *
 * The history of one table, over all storage servers. */
import { useMemo } from 'preact/hooks';
import { useTableHistory } from '../../api/history.ts';
import { useOutages } from '../../api/outages.ts';
import { useMap } from '../../api/servers.ts';
import { has, highest, sum, type Past } from '../../lib/charts/history.ts';
import { rangeNow } from '../../lib/charts/range.ts';
import { hitShare, tableLine } from '../../lib/charts/tables.ts';
import { incidentsOf } from '../../lib/cluster/outages.ts';
import { Charts, type Figures } from '../charts/Charts.tsx';
import { marksOf } from '../charts/marks.ts';

function figuresOf(past: Past, table: string): Figures[] {
  const line = tableLine.bind(null, past, table);
  const hits = hitShare(past, table);
  const evictions = line('evictions', sum);
  const always: Figures[] = [
    {
      title: 'Requests per second',
      kind: 'rate',
      lines: [
        ['reads', line('reads', sum)],
        ['writes', line('writes', sum)],
      ],
    },
    {
      title: 'p99 latency of the slowest server',
      kind: 'ms',
      lines: [
        ['reads', line('read_p99', highest)],
        ['writes', line('write_p99', highest)],
      ],
    },
    { title: 'Errors', kind: 'rate', lines: [['failed', line('errors', sum)]] },
    {
      title: 'Memory of all replicas',
      kind: 'bytes',
      lines: [['all replicas', line('memory', sum)]],
    },
  ];
  const hit: Figures = { title: 'Gets that hit', kind: 'share', lines: [['found', hits]] };
  const evicted: Figures = { title: 'Evictions', kind: 'rate', lines: [['items', evictions]] };

  return [...always, ...(has(hits) ? [hit] : []), ...(evictions.some(Boolean) ? [evicted] : [])];
}

export function TableCharts({ table }: { table: string }) {
  const map = useMap().data;
  const past = useTableHistory(map, table).data;
  const outages = useOutages(map, past);
  const marks = useMemo(() => marksOf(incidentsOf(outages)), [outages]);
  const figures = useMemo(() => (past ? figuresOf(past, table) : []), [past, table]);

  if (!past) {
    return null;
  }
  return has(tableLine(past, table, 'memory', sum)) || rangeNow().until ? (
    <Charts past={past} figures={figures} marks={marks} />
  ) : (
    <p class="quiet no-charts">
      No history yet. Servers record it for the 100 oldest tables, from their creation.
    </p>
  );
}
