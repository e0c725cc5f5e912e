/* SPDX-License-Identifier: MIT
 *
 * Replaces names of members in messages of the API with the labels that the pages use. */
const LABELS: Record<string, string> = {
  min_in_sync_replicas: 'Replicas that must be in sync for writes',
  replication_factor: 'Replicas',
  leader_zone: 'Zone of the leaders',
  partitions: 'Partitions',
  max_value_bytes: 'Maximum size of a value',
  max_items: 'Maximum number of items',
  max_bytes: 'Maximum size of all items',
  when_full: 'When full',
  durability: 'Durability',
  ttl: 'Expires after',
  expires: 'Expires after',
  partition_key: 'Partition key',
  path: 'Path',
  where: 'Filter',
  select: 'Members to show',
  clients: 'Clients',
  duration: 'Duration',
  keys: 'Keys',
  value_bytes: 'Value size',
  rate: 'Target rate',
  keep_as: 'If a table has that name, keep it as',
  count: 'Rows',
};
/* A name without quotes is replaced only if it cannot be an ordinary word. */
const NAME = /'([a-z_]+)'|\b(ttl|[a-z]+_[a-z_]+)\b/g;

export const inLabels = (text: string) =>
  text.replace(NAME, (name, quoted: string | undefined, bare: string | undefined) => {
    const label = LABELS[quoted ?? bare!];

    return label ? `“${label}”` : name;
  });
