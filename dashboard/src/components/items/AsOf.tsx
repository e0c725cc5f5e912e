/* SPDX-License-Identifier: MIT
 *
 * Stands beside a result that does not update itself, because it may read a whole table. */
import { changedAt, doubtUntil } from '../../api/changes.ts';
import { scanAgain } from '../../api/scan.ts';
import { clock } from '../../lib/format.ts';

/* `at` is when the reading began. */
export function AsOf({ table, at }: { table: string; at: number }) {
  const isOld = (changedAt.value[table] ?? 0) > at;
  const mayBeOld = isOld || (doubtUntil.value[table] ?? 0) > at;

  return (
    <span class={`as-of ${mayBeOld ? 'warn' : 'quiet'}`}>
      As of {clock(at)}. {mayBeOld && `The table ${isOld ? 'has' : 'may have'} changed since.`}{' '}
      <button class="btn small bare" onClick={scanAgain}>
        Update
      </button>
    </span>
  );
}
