/* SPDX-License-Identifier: MIT
 *
 * Plugins and their options on all servers, side by side, so that differences are visible. */
import { callJson } from './http.ts';
import { firstOf, listed } from '../lib/format.ts';
import type { ClusterMap, OptionValue, Plugin, PluginOption } from './types.ts';

export interface Server {
  id: string;
  part: 'metadata' | 'storage' | 'both';
  plugins: Plugin[] | null; // null: the server did not respond
  options?: PluginOption[]; // of the server itself, not of its plugins
}

interface Told {
  node: PluginOption[];
  plugins: Plugin[];
}

/* Loads the plugins of all servers. */
export async function loadServers(): Promise<Server[]> {
  const map = await callJson<ClusterMap>('GET', '/v1/metadata');
  const members = new Set(map.members.map((m) => m.id));
  const nodes = new Set(map.nodes.map((n) => n.id));
  const ids = [...new Set([...members, ...nodes])].sort();
  const partOf = (id: string) =>
    !nodes.has(id) ? 'metadata' : members.has(id) ? 'both' : 'storage';
  /* Servers that are down are not asked, because waiting for them would delay the others. */
  const down = new Set(map.nodes.filter((n) => n.state === 'fenced').map((n) => n.id));

  return Promise.all(
    ids.map(async (id): Promise<Server> => {
      if (down.has(id)) {
        return { id, part: partOf(id), plugins: null };
      }
      try {
        const path = `/v1/nodes/${id}/plugins`;
        const { node, plugins } = await callJson<Told>('GET', path);

        return { id, part: partOf(id), plugins, options: node };
      } catch {
        return { id, part: partOf(id), plugins: null };
      }
    }),
  );
}

const NAMES_MAX = 3;

/* The servers of the same kinds as these that have responded, but are not among them. */
function othersOf(ids: string[], servers: Server[]): string[] {
  const parts = new Set(servers.filter((s) => ids.includes(s.id)).map((s) => s.part));

  return servers
    .filter((s) => s.plugins && parts.has(s.part) && !ids.includes(s.id))
    .map((s) => s.id);
}

/* "all 6 servers", "3 storage servers", "3 servers, not on kvs-4", or their names. */
export function serversText(ids: string[], servers: Server[]): string {
  if (ids.length < 3) {
    return ids.join(', ');
  }
  if (ids.length === servers.length) {
    return `all ${ids.length} servers`;
  }
  const parts = new Set(servers.filter((s) => ids.includes(s.id)).map((s) => s.part));
  const others = othersOf(ids, servers);

  if (others.length >= ids.length) {
    return firstOf(ids, NAMES_MAX, 'server');
  }
  const not = others.length > 0 ? `, not on ${firstOf(others, NAMES_MAX, 'server')}` : '';

  return `${ids.length} ${parts.size === 1 && !parts.has('both') ? [...parts][0] + ' ' : ''}servers${not}`;
}

/* The sentence about servers that did not respond, or "". They may be up, and still catching up. */
export function silent(servers: Server[]): string {
  const ids = servers.filter((s) => !s.plugins).map((s) => s.id);

  return ids.length > 0 ? ` There is no response from ${listed(ids)}.` : '';
}

export const optionText = (value: OptionValue = '') =>
  (Array.isArray(value) ? value.join(', ') : String(value)) || 'none';

/* A value of an option, and the servers that have it. */
export interface Spread {
  value: string;
  servers: string[];
}

export interface OptionRow {
  name: string; // kind.plugin.option
  spread: Spread[];
  origins: string[];
  option: PluginOption;
}

export function spreadOf(values: [server: string, value: string][]): Spread[] {
  const by = new Map<string, string[]>();

  for (const [server, value] of values) {
    by.set(value, [...(by.get(value) ?? []), server]);
  }
  return [...by]
    .map(([value, servers]) => ({ value, servers }))
    .sort((a, b) => b.servers.length - a.servers.length);
}

/* Options that are meant to differ between servers. */
const OWN = /(^|[._])(listen|advertise|address|members|join|id|rack|zone|data_dir)$/;

export const differs = (row: OptionRow) => row.spread.length > 1 && !OWN.test(row.name);

export function optionRows(servers: Server[]): OptionRow[] {
  const rows = new Map<
    string,
    { option: PluginOption; values: [string, string][]; origins: Set<string> }
  >();

  const add = (server: string, owner: string, options: PluginOption[]) => {
    for (const option of options) {
      const name = `${owner}.${option.name}`;
      const row = rows.get(name) ?? { option, values: [], origins: new Set<string>() };

      row.values.push([server, optionText(option.value)]);
      row.origins.add(option.origin);
      rows.set(name, row);
    }
  };

  for (const server of servers) {
    add(server.id, 'node', server.options ?? []);
    server.plugins?.forEach((p) => add(server.id, `${p.kind}.${p.name}`, p.options));
  }
  return [...rows]
    .map(([name, r]) => ({
      name,
      option: r.option,
      origins: [...r.origins],
      spread: spreadOf(r.values),
    }))
    .sort((a, b) => (a.name < b.name ? -1 : 1));
}

/* The sentence that names the servers whose values are not the most common ones, or "". */
export function oddText(spreads: Spread[][]): string {
  const ids = [...new Set(spreads.flatMap((all) => all.slice(1).flatMap((s) => s.servers)))].sort();

  return ids.length > 0 ? ` Look at ${firstOf(ids, NAMES_MAX, 'server')}.` : '';
}

/* The sentences about plugins that most servers of a kind have, and others lack; or "". */
export function lackingText(servers: Server[]): string {
  const lacking = new Map<string, string[]>(); // by the names of the servers

  for (const { plugin, servers: ids } of pluginRows(servers)) {
    const others = othersOf(ids, servers);
    const names = firstOf(others, NAMES_MAX, 'server');

    if (others.length > 0 && others.length < ids.length) {
      lacking.set(names, [...(lacking.get(names) ?? []), `${plugin.kind}-${plugin.name}`]);
    }
  }
  return [...lacking]
    .map(([names, plugins]) => ` Missing on ${names}: ${listed(plugins)}.`)
    .join('');
}

export interface PluginRow {
  plugin: Plugin;
  versions: Spread[];
  servers: string[];
  changed: string[]; // names of options that were set
}

export function pluginRows(servers: Server[]): PluginRow[] {
  const rows = new Map<
    string,
    { plugin: Plugin; versions: [string, string][]; changed: Set<string> }
  >();

  for (const server of servers) {
    for (const plugin of server.plugins ?? []) {
      const key = `${plugin.kind} ${plugin.name}`;
      const row = rows.get(key) ?? { plugin, versions: [], changed: new Set<string>() };

      row.versions.push([server.id, plugin.version]);
      plugin.options.filter((o) => o.origin !== 'default').forEach((o) => row.changed.add(o.name));
      rows.set(key, row);
    }
  }
  return [...rows.values()]
    .map((r) => ({
      plugin: r.plugin,
      versions: spreadOf(r.versions),
      servers: r.versions.map(([server]) => server),
      changed: [...r.changed].sort(),
    }))
    .sort((a, b) => (a.plugin.kind + a.plugin.name < b.plugin.kind + b.plugin.name ? -1 : 1));
}
