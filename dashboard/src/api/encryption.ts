/* SPDX-License-Identifier: MIT
 *
 * What each server has under which key. Keys belong to a server, so each one is asked. */
import { listed } from '../lib/format.ts';
import { callJson } from './http.ts';
import type { ClusterMap } from './types.ts';

/* A key is named by its id; null means "not encrypted". */
export interface Encryption {
  done: boolean;
  keys: string[]; // the first one encrypts
  usage: { key: string | null; bytes: number; history_bytes: number }[];
  archive_keys: (string | null)[];
  archive_unknown: boolean;
  set_aside: string[];
  to_rewrite: { files: number };
  history: { files: number };
  error?: string;
  reload_error?: string;
}

export interface ServerKeys {
  id: string;
  status: Encryption | null; // null: the server did not respond
}

export async function loadKeys(): Promise<ServerKeys[]> {
  const map = await callJson<ClusterMap>('GET', '/v1/metadata');
  const nodes = map.nodes.filter((n) => n.state !== 'removed');
  const ids = [...new Set([...map.members, ...nodes].map((s) => s.id))].sort();
  const down = new Set(nodes.filter((n) => n.state === 'fenced').map((n) => n.id));

  return Promise.all(
    ids.map(async (id) => ({
      id,
      status: down.has(id)
        ? null
        : await callJson<Encryption>('GET', `/v1/nodes/${id}/encryption`).catch(() => null),
    })),
  );
}

export const isOff = (servers: ServerKeys[]) =>
  servers.some((s) => s.status) && servers.every((s) => !s.status?.keys.length);

/* The state of the whole cluster. A server that does not respond may have anything. */
export function summary(servers: ServerKeys[]): string {
  const ids = (test: (status: Encryption) => boolean) =>
    servers.filter((s) => s.status && test(s.status)).map((s) => s.id);
  const silent = servers.filter((s) => !s.status).map((s) => s.id);
  const keyless = ids((s) => s.keys.length === 0);
  const behind = ids((s) => s.keys.length > 0 && !s.done);

  return (
    [
      keyless.length > 0 && `There is no key on ${listed(keyless)}.`,
      behind.length > 0 && `Some files on ${listed(behind)} are not under the current key.`,
      silent.length > 0 && `There is no response from ${listed(silent)}.`,
    ]
      .filter(Boolean)
      .join(' ') || 'All data directories are encrypted with the current keys.'
  );
}
