/* SPDX-License-Identifier: MIT
 *
 * Actions that are not allowed are not shown. The server checks again. */
import { session } from '../api/http.ts';
import type { Role } from '../api/types.ts';

const RANK: Record<Role, number> = { viewer: 0, writer: 1, operator: 2, admin: 3 };

export function may(needed: Role): boolean {
  return RANK[session.value?.role ?? 'viewer'] >= RANK[needed];
}

/* For load tests and mock data, which the dashboard keeps itself. */
export const mayManage = (needed: Role): boolean =>
  may(needed) && (!session.value?.guest || session.value.token === true);
