/* SPDX-License-Identifier: MIT
 *
 * Which tables are Redis databases. The overview needs only this, and not the code for commands. */
import type { Table } from '../../api/types.ts';

/* Its number as a Redis database, or NaN. */
export const databaseOf = (table: Table) => Number(table.serves?.as);

export const isDatabase = (table: Table) => !Number.isNaN(databaseOf(table));
