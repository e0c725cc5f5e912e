/* SPDX-License-Identifier: MIT
 *
 * Chooses the number of partitions for a split. The overview shows its plan, and starts it. */
import type { Table } from '../../api/types.ts';
import { many } from '../../lib/format.ts';
import { go, href } from '../../lib/route.ts';
import { Form } from '../Form.tsx';

const FACTORS = [2, 3, 4, 5, 6, 7, 8];
const PARTITIONS_MAX = 256;

export const splitCounts = (table: Table): number[] =>
  FACTORS.map((factor) => factor * table.partitions).filter((n) => n <= PARTITIONS_MAX);

export function SplitForm({ table, onDone }: { table: Table; onDone: () => void }) {
  return (
    <Form
      kind="confirm"
      act="Show the plan"
      onClose={onDone}
      onAct={async (fields) => {
        const partitions = String(fields.get('partitions'));

        go(href('overview', { plan: 'split', table: table.name, partitions }));
      }}
    >
      <label>
        <span>Split {many(table.partitions, 'partition')} into</span>
        <select name="partitions">
          {splitCounts(table).map((n) => (
            <option key={n}>{n}</option>
          ))}
        </select>
      </label>
    </Form>
  );
}
