/* SPDX-License-Identifier: MIT
 *
 * The lines of a table, from the history of the storage servers. */
import type { TableBytes } from '../cluster/layout.ts';
import { joined, sum, type Join, type Line, type Past } from './history.ts';

export const TABLE_MEMORY = 'kvs_table_memory_bytes';

/* The name of the metric, and what follows the label of the table. */
const FIGURES = {
  reads: ['kvs_table_seconds', ',kind="read"}:rate'],
  writes: ['kvs_table_seconds', ',kind="write"}:rate'],
  read_p99: ['kvs_table_seconds', ',kind="read"}:p99'],
  write_p99: ['kvs_table_seconds', ',kind="write"}:p99'],
  errors: ['kvs_table_operation_errors_total', '}:rate'],
  hits: ['kvs_table_hits_total', '}:rate'],
  misses: ['kvs_table_misses_total', '}:rate'],
  evictions: ['kvs_table_evictions_total', '}:rate'],
  memory: [TABLE_MEMORY, '}'],
} as const;

export type TableFigure = keyof typeof FIGURES;

const columnOf = (table: string, figure: TableFigure) =>
  `${FIGURES[figure][0]}{table="${table}"${FIGURES[figure][1]}`;

/* The beginnings of the names to request. They end before a comma, which separates them. */
export const tableMetrics = (table: string): string =>
  [...new Set(Object.values(FIGURES).map(([name]) => `${name}{table="${table}"`))].join();

/* A server that has the table but no such rate has not had such a request yet. */
export function tableLine(past: Past, table: string, figure: TableFigure, join: Join): Line {
  const column = columnOf(table, figure);
  const scale = column.endsWith(':p99') ? 1000 : 1;
  const lines = [...past.servers.values()].map((told) =>
    Array.from({ length: past.count }, (_, i) => {
      const value = told?.[column]?.[i] ?? null;
      const exists = (told?.[columnOf(table, 'memory')]?.[i] ?? null) !== null;

      return value !== null ? value * scale : exists && column.endsWith(':rate') ? 0 : null;
    }),
  );

  return joined(lines, join);
}

/* In percent; there is a gap where there were no gets. */
export function hitShare(past: Past, table: string): Line {
  const misses = tableLine(past, table, 'misses', sum);

  return tableLine(past, table, 'hits', sum).map((hits, i) => {
    const gets = (hits ?? 0) + (misses[i] ?? 0);

    return gets > 0 ? (100 * (hits ?? 0)) / gets : null;
  });
}

/* The latest memory of each table in the history of one server. */
export function latestMemory(told: Record<string, Line>): TableBytes {
  return new Map(
    Object.entries(told).flatMap(([column, line]) => {
      const table = column.startsWith(TABLE_MEMORY) && /"(.*)"/.exec(column)?.[1];

      return table ? [[table, line.findLast((v) => v !== null) ?? 0]] : [];
    }),
  );
}
