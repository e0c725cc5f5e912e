/* SPDX-License-Identifier: MIT
 *
 * Actions that are not allowed are not shown. The server checks again. */
import { session } from '../api/http.ts';
import type { Role } from '../api/types.ts';

const RANK: Record<Role, number> = { viewer: 0, writer: 1, operator: 2, admin: 3 };

/* For what concerns a table that the user can see. */
export function may(needed: Role): boolean {
  return RANK[session.value?.role ?? 'viewer'] >= RANK[needed];
}

/* For what belongs to no table, such as servers, jobs, settings and tokens. A user who is limited to
 * some tables may only look at that, and only like a viewer. */
export const mayForCluster = (needed: Role): boolean =>
  may(needed) && (needed === 'viewer' || !session.value?.isLimited);

/* For what gives a table the name or the items of another one, which would evade deny=. */
export const mayReplace = (): boolean => may('operator') && !session.value?.isDenied;

/* For load tests and mock data, which the dashboard keeps itself. */
export const mayManage = (needed: Role): boolean =>
  may(needed) && (!session.value?.guest || session.value.token === true);
