/* SPDX-License-Identifier: MIT
 *
 * Saves a table to a file, and creates or replaces a table from such a file. */
import { useState } from 'preact/hooks';
import {
  backUp,
  planReplacement,
  restore,
  restoreBeside,
  RESTORE_MAX,
  type Replacement,
} from '../../api/backup.ts';
import { Problem } from '../../api/http.ts';
import { refresh } from '../../api/poll.ts';
import { rename } from '../../api/tables.ts';
import type { Table } from '../../api/types.ts';
import { bytes } from '../../lib/format.ts';
import { save } from '../../lib/save.ts';
import { Act } from '../Act.tsx';
import { Confirm } from '../Confirm.tsx';
import { Form } from '../Form.tsx';
import { NAME_INPUT } from './RenameForm.tsx';

export const BackupButton = ({ table }: { table: Table }) => (
  <Act
    onAct={async (say) => {
      const file = await backUp(table);
      const name = `${table.name}-${new Date().toISOString().slice(0, 10)}.backup`;

      save(file, name);
      say(`Saved ${name}, ${bytes(file.size)}.`);
    }}
  >
    Back up
  </Act>
);

interface ReplaceProps {
  plan: Replacement;
  onDone: (table: string) => void;
  onKeep: () => void;
}

function Replace({ plan, onDone, onKeep }: ReplaceProps) {
  const { name } = plan.table;
  const [copy, setCopy] = useState<Table>(); // so that a second try only renames it

  async function run(): Promise<void> {
    const made = copy ?? (await restoreBeside(plan));

    setCopy(made);
    await rename(made, name, plan.kept);
    refresh('/v1/');
    onDone(name);
  }

  return (
    <Confirm name="" act="Replace the table" keep="Keep" onAct={run} onKeep={onKeep}>
      <b>{name} already exists. Replace it?</b> It serves while the backup is restored as{' '}
      {plan.copy}, which needs about {bytes(plan.memory)} of memory; caches may evict for that. The
      copy then gets its name. The later writes are given up, but stay in {plan.kept} until you
      delete that.
      {copy && ` ${plan.copy} is complete, and stays if you keep ${name}.`}
    </Confirm>
  );
}

export function RestoreForm({ onDone }: { onDone: (table?: string) => void }) {
  const [plan, setPlan] = useState<Replacement | null>(null);

  async function run(fields: FormData): Promise<void> {
    const file = fields.get('file') as File;

    if (file.size > RESTORE_MAX) {
      throw new Problem({
        code: 'too_large',
        detail: `the file is larger than ${bytes(RESTORE_MAX)}: use kvsctl restore`,
      });
    }
    const name = String(fields.get('name')).trim();
    const found = await planReplacement(file, name);

    setPlan(found);
    if (!found) {
      const made = await restore(file, name);

      refresh('/v1/');
      onDone(made);
    }
  }

  return (
    <>
      <Form
        act="Restore"
        barred={plan !== null}
        onAct={run}
        onClose={onDone}
        onInput={() => setPlan(null)}
      >
        <label>
          <span>Backup of a table</span>
          <input name="file" type="file" required />
        </label>
        <label>
          <span>Name of the table</span>
          <input name="name" placeholder="as in the backup" {...NAME_INPUT} />
        </label>
      </Form>
      {plan && <Replace plan={plan} onDone={onDone} onKeep={() => setPlan(null)} />}
    </>
  );
}
