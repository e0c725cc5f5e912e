/* SPDX-License-Identifier: MIT
 *
 * The settings of a table as the texts of a form, and as members of a request. */
import type { Table } from '../../api/types.ts';
import { apiDuration, optionalSizeOf, sizeOf, textOf } from '../fields.ts';
import { count, exactBytes } from '../format.ts';

const LARGEST_VALUE = 1024 ** 2; // the default for a new table

/* The fields have the names of the members. Without a table, they are those of a new one. */
export const settingsOf = (table?: Table) => ({
  replication_factor: String(table?.replication_factor ?? ''),
  min_in_sync_replicas: String(table?.min_in_sync_replicas ?? ''),
  leader_zone: table?.leader_zone ?? '',
  acks: table?.acks ?? 'all',
  durability: table?.durability ?? 'always',
  unclean_recovery: table?.unclean_recovery ?? 'manual',
  ttl: table?.ttl_ms ? (table.ttl ?? '') : '',
  slots: table?.slots ?? 'off',
  max_value_bytes: exactBytes(table?.max_value_bytes ?? LARGEST_VALUE),
  max_items: table?.max_items ? count(table.max_items) : '',
  max_bytes: table?.max_bytes ? exactBytes(table.max_bytes) : '',
  when_full: table?.when_full ?? 'refuse',
  check: table?.check ?? '',
  keep_previous: String(table?.keep_previous ?? false),
});

export type SettingName = keyof ReturnType<typeof settingsOf>;

export const SETTING_LABELS: Record<SettingName, string> = {
  replication_factor: 'Replicas',
  min_in_sync_replicas: 'Replicas that must be in sync for writes',
  leader_zone: 'Zone of the leaders',
  acks: 'Writes wait for',
  durability: 'Durability',
  unclean_recovery: 'If no replica is in sync',
  ttl: 'Items expire after',
  slots: 'Redis slots',
  max_value_bytes: 'Maximum size of a value',
  max_items: 'Maximum number of items',
  max_bytes: 'Maximum size of all items',
  when_full: 'When full',
  check: 'Check for new values',
  keep_previous: 'Removed items in the change feed',
};

export const SETTING_NAMES = Object.keys(SETTING_LABELS) as SettingName[];

function memberOf(fields: FormData, name: SettingName): string | number | boolean | undefined {
  switch (name) {
    case 'replication_factor':
    case 'min_in_sync_replicas':
      return optionalSizeOf(fields, name, SETTING_LABELS[name]);
    case 'max_value_bytes':
      return sizeOf(fields, name, 'the largest value');
    case 'max_items':
      return optionalSizeOf(fields, name, 'the number of items') ?? 0;
    case 'max_bytes':
      return optionalSizeOf(fields, name, 'the size of the table') ?? 0;
    case 'ttl':
      return apiDuration(textOf(fields, name)) || 'none';
    case 'keep_previous':
      return textOf(fields, name) === 'true';
    default:
      return textOf(fields, name);
  }
}

export const requestOf = (fields: FormData, names: SettingName[]) =>
  Object.fromEntries(names.map((name) => [name, memberOf(fields, name)]));
