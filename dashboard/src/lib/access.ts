/* SPDX-License-Identifier: MIT
 *
 * Actions that are not allowed are not shown. The server checks again. */
import { session } from '../api/http.ts';
import type { Role, Table } from '../api/types.ts';

const RANK: Record<Role, number> = { viewer: 0, writer: 1, operator: 2, admin: 3 };

const WILDCARDS: Record<string, string> = { '*': '.*', '?': '.', ',': '|', '[': '.' };

/* A set of characters in brackets is taken for any character. */
function covers(globs: string, table: string): boolean {
  const pattern = globs.replace(/\[.+?\]+|\W/g, (c) => WILDCARDS[c[0]!] ?? `\\${c}`);

  return new RegExp(`^(${pattern})$`).test(table);
}

/* Whether a grant gives the role for this table, or without a name, for any. Grants with the
 * restriction `barring` do not count; '=' stands for all restrictions. */
export function may(needed: Role, table?: string, barring?: 'deny=' | '='): boolean {
  const { role = 'viewer', grants = [`${role} *`] } = session.value ?? {};

  return grants.some((grant) => {
    const [given, globs, ...rest] = grant.match(/[^+ ]\S*/g)!.slice(0, 4);

    return (
      RANK[given as Role] >= RANK[needed] &&
      (table === undefined || covers(globs!, table)) &&
      !(barring && rest.join().includes(barring))
    );
  });
}

/* For what concerns a table as a whole. In a Redis database, that would evade deny=. */
export const mayForWhole = (needed: Role, table: Table): boolean =>
  may(needed, table.name, table.serves && 'deny=');

/* For changes of what belongs to no table, such as servers, jobs, settings and tokens. Only the
 * pattern * covers an empty name. Every user may look at such things. */
export const mayForCluster = (needed: Role): boolean => needed === 'viewer' || may(needed, '');

/* For what gives a table the name or the items of another one, which would evade deny=. */
export const mayReplace = (): boolean => may('operator', undefined, 'deny=');

/* For load tests and mock data, which the dashboard keeps itself. */
export const mayManage = (needed: Role): boolean =>
  may(needed) && (!session.value?.guest || session.value.token === true);
