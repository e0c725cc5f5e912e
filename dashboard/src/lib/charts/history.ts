/* SPDX-License-Identifier: MIT
 *
 * The lines of the charts, made from the history that each server keeps of its metrics: values at
 * the same times, null where a server was down. */
export type Line = (number | null)[];

export interface Past {
  from: number; // Unix milliseconds of the first point
  step: number;
  count: number;
  began?: number; // where the history begins, if that is within the range
  servers: Map<string, Record<string, Line> | null>; // metrics by name; null: the server is down
}

export type Join = (values: number[]) => number;

export const sum: Join = (v) => v.reduce((a, b) => a + b, 0);
export const highest: Join = (v) => Math.max(...v);
export const mean: Join = (v) => sum(v) / v.length;
export const has = (line: Line) => line.some((v) => v !== null);

export const UP = 'process_resident_memory_bytes'; // every server that is up reports it
type Kind = 'read' | 'write';

/* Methods declare whether they read or write data. A Redis command counts like such a request. */
const requests = (kind: Kind, figure: string) => [
  `kvs_data_seconds{kind="${kind}"}:${figure}`,
  `kvs_command_seconds{kind="${kind}"}:${figure}`,
];
/* Servers count requests that fail apart from the others, which alone are throughput and latency. */
const failures = (kind: Kind) => [
  `kvs_data_failed_total{kind="${kind}"}:rate`,
  `kvs_commands_failed_total{kind="${kind}"}:rate`,
];

/* The history that release 0.11.0 has stored has only the columns of single methods. */
const METHODS = {
  read: ['get', 'list', 'query', 'read'],
  write: ['put', 'patch', 'delete', 'batch'],
};
const FORMER = new Map(
  (['read', 'write'] as const).flatMap((kind) => {
    const columns = (metric: string, figure: string) =>
      METHODS[kind].map((m) => `${metric}{method="items.${m}"}:${figure}`);

    return [
      ...['rate', 'p50', 'p99'].map(
        (figure) => [requests(kind, figure)[0]!, columns('kvs_request_seconds', figure)] as const,
      ),
      [failures(kind)[0]!, columns('kvs_request_failed_seconds', 'rate')] as const,
    ];
  }),
);
const CONNECTIONS = ['rest', 'grpc', 'redis'].map((name) => `kvs_${name}_connections`);

/* How each figure is calculated from the metrics of a server. `quiet`: its value if the server is
 * up but has no such metric. */
const FIGURES = {
  reads: { metrics: requests('read', 'rate'), join: sum, quiet: 0 },
  writes: { metrics: requests('write', 'rate'), join: sum, quiet: 0 },
  failed_reads: { metrics: failures('read'), join: sum, quiet: 0 },
  failed_writes: { metrics: failures('write'), join: sum, quiet: 0 },
  /* Of all servers together, as reported by the metadata leader. */
  all_reads: { metrics: ['kvs_metadata_reads_per_second'], join: highest },
  all_writes: { metrics: ['kvs_metadata_writes_per_second'], join: highest },
  read_p50: { metrics: requests('read', 'p50'), join: highest, scale: 1000 },
  read_p99: { metrics: requests('read', 'p99'), join: highest, scale: 1000 },
  write_p50: { metrics: requests('write', 'p50'), join: highest, scale: 1000 },
  write_p99: { metrics: requests('write', 'p99'), join: highest, scale: 1000 },
  memory: { metrics: ['kvs_storage_memory_bytes'], join: sum },
  limit: { metrics: ['kvs_storage_memory_limit_bytes'], join: sum },
  lag: { metrics: ['kvs_storage_lag_records'], join: sum },
  sync_p99: { metrics: ['kvs_wal_fsync_seconds:p99'], join: highest, scale: 1000 },
  cpu: { metrics: ['process_cpu_seconds_total:rate'], join: sum, scale: 100 },
  disk: { metrics: ['kvs_wal_write_bytes_total:rate'], join: sum, quiet: 0 },
  disk_free: { metrics: ['kvs_disk_free_bytes'], join: sum },
  connections: { metrics: CONNECTIONS, join: sum },
  redis_connections: { metrics: ['kvs_redis_connections'], join: sum },
} satisfies Record<string, { metrics: string[]; join: Join; scale?: number; quiet?: number }>;

export type Figure = keyof typeof FIGURES;

/* The beginnings of the names of the metrics to request. */
export const METRICS = `kvs_data_,kvs_request_seconds{method="items.,kvs_request_failed_seconds{method="items.,kvs_command,kvs_storage_,kvs_wal_fsync_seconds:p99,process_,kvs_metadata_,kvs_wal_write_bytes,kvs_disk_free,${CONNECTIONS}`;

export const timesOf = ({ from, step, count }: Past) =>
  Array.from({ length: count }, (_, i) => (from + i * step) / 1000);

/* One figure of one server. */
export function lineOf(past: Past, figure: Figure, server: string): Line {
  const told = past.servers.get(server) ?? {};
  const {
    metrics,
    join,
    scale = 1,
    quiet = null,
  } = FIGURES[figure] as (typeof FIGURES)['reads'] & {
    scale?: number;
  };

  return Array.from({ length: past.count }, (_, i) => {
    const values = metrics.flatMap(
      (m) => told[m]?.[i] ?? (FORMER.get(m) ?? []).flatMap((f) => told[f]?.[i] ?? []),
    );

    if (values.length > 0) {
      return join(values) * scale;
    }
    return (told[UP]?.[i] ?? null) === null ? null : quiet;
  });
}

/* Combines lines. Missing values are ignored. */
export function joined(lines: Line[], join: Join): Line {
  return (lines[0] ?? []).map((_, i) => {
    const values = lines.flatMap((l) => l[i] ?? []);

    return values.length === 0 ? null : join(values);
  });
}

export const linesOf = (past: Past, figure: Figure): Line[] =>
  [...past.servers.keys()].map((server) => lineOf(past, figure, server));

/* Requests of the cluster, including those to servers that have since been lost together with their
 * history. Where the metadata servers have not counted them, it is the sum over the servers that
 * respond. */
export const requestsOf = (past: Past, what: 'reads' | 'writes'): Line =>
  joined([...linesOf(past, `all_${what}`), joined(linesOf(past, what), sum)], highest);

const SHORT_MS = 10_000; // a restart is not an outage

export interface Gap {
  server: string;
  from: number; // Unix milliseconds
  to: number;
}

/* The times when servers that respond now were down. */
export function gapsOf(past: Past): Gap[] {
  return [...past.servers].flatMap(([server, told]) => {
    const gaps: Gap[] = [];
    let last = -1; // index of the last step at which the server was up

    told?.[UP]?.forEach((v, i) => {
      if (v !== null) {
        if (last >= 0 && (i - last - 1) * past.step > SHORT_MS) {
          gaps.push({
            server,
            from: past.from + (last + 1) * past.step,
            to: past.from + i * past.step,
          });
        }
        last = i;
      }
    });
    return gaps;
  });
}

const LEAST_MS = 60_000;

/* Removes the time before the first value, so that the charts of a new cluster are filled. */
export function trimmed(past: Past): Past {
  const lines = [...past.servers.values()].flatMap((told) => (told?.[UP] ? [told[UP]] : []));
  const first = Math.min(
    past.count,
    ...lines.map((l) => l.findIndex((v) => v !== null)).filter((i) => i >= 0),
  );
  const cut = Math.max(0, Math.min(first, past.count - Math.ceil(LEAST_MS / past.step)));
  const servers = new Map(
    [...past.servers].map(([id, told]) => [
      id,
      told && Object.fromEntries(Object.entries(told).map(([m, line]) => [m, line.slice(cut)])),
    ]),
  );

  return {
    from: past.from + cut * past.step,
    step: past.step,
    count: past.count - cut,
    ...(first > 1 && first < past.count ? { began: past.from + first * past.step } : {}),
    servers,
  };
}
