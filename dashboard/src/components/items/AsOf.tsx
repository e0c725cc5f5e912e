/* SPDX-License-Identifier: MIT
 *
 * Stands beside a result that does not update itself, because it may read a whole table. */
import { changedAt } from '../../api/changes.ts';
import { scanAgain } from '../../api/scan.ts';
import { clock } from '../../lib/format.ts';

/* `at` is when the reading began. */
export function AsOf({ table, at }: { table: string; at: number }) {
  const isOld = (changedAt.value[table] ?? 0) > at;

  return (
    <span class={`as-of ${isOld ? 'warn' : 'quiet'}`}>
      As of {clock(at)}. {isOld && 'The table has changed since.'}{' '}
      <button class="btn small bare" onClick={scanAgain}>
        Update
      </button>
    </span>
  );
}
