// SPDX-License-Identifier: MIT
// Defines, adds and drops secondary indexes, and waits for new rules of a table.

import { Conflict, InvalidRequest, KvsError } from './errors.js';
import type { Unique } from './options.js';
import type { Reply } from './reply.js';
import { Request } from './request.js';
import type { Table } from './table.js';
import { now } from './transport.js';
import { escape } from './values.js';

interface Index {
  name: string;
  type?: string;
  path?: string;
  unique?: Unique;
}

type Settings = Record<string, any>;

/** Between the checks of a new index, in ms; it doubles each time. */
const FIRST_PAUSE = 20;
const PAUSE_MAX = 1000;

/** A quoted name may contain a colon, but a bracket follows it. */
const PATHS_AND_TYPES = /^(\$.*):([\w, ]*)$/s;

/** Converts "PATH:TYPE" to an index of the API. */
export function defineIndex(
  name: string,
  definition: string,
  unique?: Unique,
): Index {
  if (definition.startsWith('$')) {
    const [, path = definition, type] = PATHS_AND_TYPES.exec(definition) ?? [];
    return { name, type: type || undefined, path, unique };
  }
  const [path, type = 'string'] = definition.split(':');
  return { name, type, path: path || undefined, unique };
}

export function defineIndexes(
  indexes: Record<string, string> = {},
  unique: Record<string, Unique> = {},
): Index[] {
  const stray = Object.keys(unique).find((name) => !(name in indexes));
  if (stray !== undefined)
    throw new InvalidRequest(
      `unique names '${stray}', which is not in indexes`,
    );
  return Object.entries(indexes).map(([name, definition]) =>
    defineIndex(
      name,
      definition,
      Object.hasOwn(unique, name) ? unique[name] : undefined,
    ),
  );
}

/** Returns the path of an index's items, below its table. */
export function itemsPath(index: string): string {
  if (!index) throw new InvalidRequest('the name of the index is empty');
  return `/indexes/${escape(index)}/items`;
}

export function addIndex(table: Table, index: Index): Promise<void> {
  return change(table, { add_indexes: [index] }, index.name, (found) => {
    if (!found || (found.path || undefined) !== index.path) return false;
    if (found.unique !== index.unique) return false;
    return index.type
      ? found.type === index.type
      : !found.type?.includes('number');
  });
}

export function dropIndex(table: Table, name: string): Promise<void> {
  return change(table, { drop_indexes: [name] }, name, (found) => !found);
}

export async function waitUntilBuilt(
  table: Table,
  name: string,
): Promise<void> {
  const path = `${table.path}${itemsPath(name)}?limit=1&values=false`;
  // Storage servers learn of the index a little later.
  const knownBy = now() + table.timeout;
  for (let pause = FIRST_PAUSE; ; pause = Math.min(PAUSE_MAX, pause * 2)) {
    try {
      await table.call(
        new Request('GET', path, { finalCode: 'index_building' }),
      );
      return;
    } catch (e) {
      const code = e instanceof KvsError ? e.code : '';
      const isNew = code === 'index_not_found' && now() < knownBy;
      if (code !== 'index_building' && !isNew) throw e;
    }
    await table.scope.sleep(pause);
  }
}

/** Resolves to the settings once the stored items have been examined for a new
 * rule, or rejects with the reason why it was refused. A server may still
 * describe the table as it was before the rule, so a refusal that `former` has
 * already counts only after a while, unless `former` shows that the examination
 * has ended. */
export async function waitUntilChecked(
  table: Table,
  hasRule: (settings: Settings) => boolean,
  former?: Settings,
): Promise<Settings> {
  const knownBy = now() + table.timeout;
  const parse = (reply: Reply) => void (reply.value = JSON.parse(reply.text));
  for (let pause = FIRST_PAUSE; ; pause = Math.min(PAUSE_MAX, pause * 2)) {
    const read = new Request('GET', table.path, { parse });
    const settings: Settings = (await table.call(read)).value;
    const refusals = settings.refused_indexes;
    if (settings.unchecked_from === undefined) {
      if (hasRule(settings)) return settings;
      const isNew =
        !former ||
        (former.unchecked_from === undefined && !hasRule(former)) ||
        JSON.stringify(refusals) !== JSON.stringify(former.refused_indexes);
      if (isNew || now() >= knownBy) {
        const reason = refusals?.at(-1)?.reason ?? 'the rule was removed';
        const facts = { code: 'index_refused', status: 409 };
        throw new Conflict(`table ${table.name}: ${reason}`, facts);
      }
    }
    await table.scope.sleep(pause);
  }
}

/** A refusal is no error if the table already is as it should be. That makes
 * the request safe to repeat. */
async function change(
  table: Table,
  body: object,
  name: string,
  isDone: (found?: Index) => boolean,
): Promise<void> {
  const request = new Request('PATCH', table.path, {
    headers: [['Content-Type', 'application/json']],
    body: JSON.stringify(body),
    repeatable: true,
  });
  try {
    await table.call(request);
  } catch (refusal) {
    // The description of the table may still be older than this refusal.
    if (refusal instanceof KvsError && refusal.code === 'index_not_found') {
      return;
    }
    const status = refusal instanceof KvsError ? refusal.status : 0;
    if (status < 400 || status >= 500) throw refusal;
    const read = new Request('GET', table.path, { parse: parseIndexes });
    const reply = await table.call(read).catch(() => undefined);
    if (!reply || !isDone(reply.value.get(name))) throw refusal;
  }
}

function parseIndexes(reply: Reply): void {
  const indexes: Index[] = JSON.parse(reply.text).indexes;
  reply.value = new Map(indexes.map((index) => [index.name, index]));
}
