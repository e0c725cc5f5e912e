/* SPDX-License-Identifier: MIT
 *
 * The responses of the REST API, limited to what the pages use. Some servers leave out optional
 * members; pages then show the rest. */

export type Role = 'viewer' | 'writer' | 'operator' | 'admin';
export type Severity = 'info' | 'warn' | 'bad';

export interface Session {
  name: string;
  role: Role;
  cluster: string;
  guest?: boolean; // known to the cluster, not to the dashboard's users file
  token?: boolean; // a guest who has signed in with an API token
  grants?: string[]; // as in node.access.grants; the pages take them from /v1/whoami
  download?: string; // the folder of the server, if it runs from an unpacked archive
}

export interface Users {
  file: string;
  writable: boolean;
  reason?: string; // why it is not
  flaw?: string; // the first malformed line
  users: { name: string; role: Role; created: string }[];
}

export interface Token {
  name: string;
  role: Role;
  tables: string; // globs separated by commas; *: all
  deny?: string; // Redis commands, separated by commas
  channels?: string; // patterns of its only Redis channels
  created: string;
  expires_at: number | null;
  rate?: number | null; // requests per second on each server
  token?: string; // only in the response that creates it
}

export interface Tokens {
  required: boolean; // requests need a token
  tokens: Token[];
}

export interface Reason {
  severity: Severity;
  subject?: string;
  code?: string;
  text: string;
  since_at?: number;
  mends_in_ms?: number;
  advice?: string;
  part_of?: string; // the table whose reason covers this partition, too
  waits_for?: string; // the partition that decides the transaction which holds items of the table
}

export interface Suggestion {
  code: string;
  text: string;
  advice?: string;
  command?: string;
}

export interface ZoneOutlook {
  name: string;
  can_be_lost: boolean | null; // null: that depends on servers whose zone is not set
  risks: Suggestion[];
}

export interface RoundTrip {
  from: string;
  to: string;
  ms: number;
}

export interface Cluster {
  status: 'healthy' | 'degraded' | 'unavailable';
  reasons: (Reason | string)[];
  name?: string;
  version: string;
  nodes: { total: number; active: number };
  tables: { total: number };
  partitions: {
    total: number;
    offline: number;
    under_replicated: number;
    under_min_isr: number;
    moving: number;
  };
  jobs_running?: number;
  tolerates?: { server: boolean; zone: boolean }; // all writes would survive the loss of any one
  zones?: ZoneOutlook[];
  round_trips?: RoundTrip[];
  suggestions?: Suggestion[];
}

/* Whether each server responds to the dashboard. One that is missing is not known yet. */
export type Responses = Map<string, boolean>;

export interface Node {
  // Set by the pages while there is no metadata leader. waiting: it runs, but cannot register.
  doubt?: 'unknown' | 'waiting';
  id: string;
  state: 'active' | 'fenced' | 'draining' | 'removed';
  rack: string;
  node_epoch: number;
  registered_at: number;
  endpoints: string[];
  // Why the cluster drains it.
  sidelined?: {
    slow_disk: boolean;
    cut_off: boolean;
    disk_full?: boolean;
    slow_replica?: boolean;
    clock?: boolean;
    flapping?: boolean;
  };
  sync_ms?: number; // how long its disk takes to make a write durable; 0: unknown
  version?: string; // of kvs
  configuration?: string; // version of the served configuration that is in effect
  heard_ms_ago?: number | null;
  heartbeat_at?: number;
  memory_limit_bytes?: number;
  evictable_bytes?: number;
  items?: number;
  bytes?: number;
  reads_per_second?: number;
  writes_per_second?: number;
  memory_bytes?: number;
  lag?: number;
}

export interface Index {
  name: string;
  type: string; // 'string' or 'number' for each member, separated by commas
  path?: string;
  unique?: 'table' | 'partition_key' | undefined;
}

export interface Split {
  partitions: number;
  state: 'copying' | 'switching';
  progress: number; // of the slowest server, from 0 to 1
  servers: { name: string; replicas: number }[]; // that get the new partitions
}

export interface Table {
  id: number;
  name: string;
  partitions: number;
  replication_factor: number;
  min_in_sync_replicas: number;
  leader_zone?: string; // absent or empty: that of the cluster
  acks: 'none' | 'leader' | 'all';
  ttl: string | null;
  ttl_ms?: number | null;
  index: string;
  compression: string;
  max_value_bytes: number;
  max_items: number; // 0: no limit
  max_bytes: number;
  when_full?: 'evict'; // absent: it refuses writes
  durability?: 'interval'; // absent: always
  split_above_bytes?: number;
  slots?: 'off' | 'warn' | 'on';
  hash?: { algorithm?: string; seed: string };
  roots?: number; // the partitions that it had before any split
  serves?: { procedure: string; as: string }; // for Redis: the number of the database, or channels
  split?: Split;
  unclean_recovery: 'manual' | 'balanced' | 'proactive';
  indexes: Index[];
  refused_indexes?: { name: string; reason: string }[]; // a check has the name '(check)'
  check?: string;
  check_id?: number; // while the stored items are tested against the check
  keep_previous?: boolean;
  scan?: object; // while the unique indexes are scanned for duplicates
  duplicates?: { index: string; reason: string }[];
  created_at: number;
}

export interface PartitionState {
  leader: string | null;
  leader_epoch: number;
  partition_epoch: number;
  replicas: string[];
  isr: string[];
  elr: string[];
  adding: string[];
  removing: string[];
}

/* The map: what the cluster agreed on. */
export interface ClusterMap {
  version: number;
  members: { id: string; endpoints: string[]; rack?: string }[];
  nodes: Node[];
  tables: Table[];
  partitions: (PartitionState & { table: number; partition: number; awaited?: number })[];
  settings?: { leader_zone?: string };
  responses?: Responses; // set by the pages, like `awaited`: see lib/cluster/leaderless.ts
}

export interface ReplicaStatus {
  node: string;
  role?: 'leader' | 'follower';
  leo?: number;
  hw?: number;
  lag?: number;
  items?: number;
  bytes?: number;
  memory_bytes?: number;
  reads?: number; // since the server started
  state: string;
  building?: { index: string; done: number }[]; // done: items that the index has
  left_out?: { index: string; items: number }[];
}

export interface PartitionStatus extends PartitionState {
  id: number;
  replica_status: ReplicaStatus[];
}

/* What clients have done with a table on one server, since it started. */
export interface Usage {
  node: string;
  requests: number;
  errors: number;
  operations: number; // like requests, but each Redis command counts
  operation_errors: number;
  received_bytes: number;
  sent_bytes: number;
  hits: number;
  misses: number;
  evictions: number;
}

export interface ArchivedTable {
  name: string;
  from?: number;
  until?: number;
  backup_at?: number;
  shares_transactions_with?: string[];
}

export interface Archive {
  server: string;
  to: string;
  late: boolean;
  forked?: boolean; // it has a second history
  encrypted?: boolean;
  keep_ms?: number;
  bytes?: number;
  error?: string; // of the last attempt
  tables: ArchivedTable[];
  deleted_tables?: ArchivedTable[];
}

export interface Quorum {
  leader: string | null;
  term: number;
  id: string;
  state: string;
  last_index: number;
  snapshot_index: number;
  /** Only the leader knows the state of the others. */
  members: {
    id: string;
    address: string;
    role: string;
    online: boolean | null;
    stalled?: boolean; // it responds, but does not store the log
    match_index: number | null;
    version?: string;
  }[];
}

export interface Setting {
  name: string;
  value: string | number;
  default: string | number;
  origin: string;
  unit: string;
  help: string;
  needs_restart: boolean;
}

export type OptionValue = string | number | boolean | string[];

export interface PluginOption {
  name: string;
  type: string;
  value: OptionValue;
  default?: OptionValue;
  origin: string;
  reloadable: boolean;
  help: string;
}

export interface Plugin {
  kind: string;
  name: string;
  version: string;
  abi: string;
  summary: string;
  state: string;
  options: PluginOption[];
}

export interface Event {
  id: number;
  at: number;
  severity: Severity;
  kind?: string; // of the subject: "server", "table" or "setting"
  subject: string;
  text: string;
}

/* A problem that has ended. */
export interface Outage {
  code: string; // of the reason
  subject: string;
  began_at: number;
  began_earlier?: boolean; // nobody saw it begin, so began_at is too late
  ended_at: number;
  partitions?: number; // that refused requests because of it
  table_count?: number;
  tables?: string[]; // some of them
}

export interface Job {
  id: number;
  kind: string;
  state: 'running' | 'done' | 'failed' | 'canceled';
  progress: { total: number; left: number };
  created_at: number;
  replicas?: string[]; // of a move
  node?: string;
  table?: string | null;
  partition?: number;
  partitions?: number; // after a split
  failure?: string;
  finished_at?: number | null;
  waits_for?: { node: string; cause: 'lost' | 'disk_full' | 'memory' };
}

export interface Item {
  key?: string;
  key_base64?: string;
  partition_key?: string;
  partition_key_base64?: string;
  value?: string;
  value_base64?: string;
  json?: unknown; // the selected members, in place of the value
  content_type?: string;
  version: string;
  expires_at?: number | null;
  indexes?: Record<string, (string | number | bigint)[]>;
}

export interface Latencies {
  count: number;
  per_second: number;
  p50_ms: number;
  p90_ms: number;
  p99_ms: number;
  p999_ms: number;
  max_ms: number;
}

export interface LoadSettings {
  table?: string;
  read_percent: number;
  clients: number;
  value_bytes: number;
  keys: number;
  distribution: 'uniform' | 'zipfian' | 'hot';
  duration: string;
  rate: number;
}

export interface LoadTest {
  id: string | number;
  state: 'running' | 'done' | 'stopped' | 'failed';
  detail?: string;
  written?: number; // number of items written so far; absent once the run has begun
  unknown?: number; // further ones that may have been written
  settings: LoadSettings;
  started_at: number;
  elapsed_ms: number;
  duration_ms: number;
  operations: number;
  errors: number;
  per_second: number;
  reads: Latencies;
  writes: Latencies;
  series: {
    at: number;
    reads_per_second: number;
    writes_per_second: number;
    read_p50_ms: number | null;
    read_p99_ms: number | null;
    write_p50_ms: number | null;
    write_p99_ms: number | null;
  }[];
}

export interface MockData {
  id: string | number;
  state: 'running' | 'done' | 'stopped' | 'failed';
  detail?: string;
  kind: 'products' | 'users' | 'orders';
  table: string;
  count: number;
  seed?: number;
  written: number;
  unknown?: number; // rows that failed, but may have been written
  kept?: number; // rows whose keys existed
  per_second: number;
  started_at: number;
  left_ms?: number;
}
