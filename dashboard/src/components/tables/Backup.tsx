/* SPDX-License-Identifier: MIT
 *
 * Saves a table to a file, and creates or replaces a table from such a file. */
import { useEffect, useRef, useState } from 'preact/hooks';
import { backUp } from '../../api/backup.ts';
import { refresh } from '../../api/poll.ts';
import { planRestore, restore, type Plan } from '../../api/restore.ts';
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

interface AskProps {
  plan: Plan;
  onAct: () => Promise<void>;
  onKeep: () => void;
}

const Ask = ({ plan, onAct, onKeep }: AskProps) => (
  <Confirm
    name=""
    act={plan.keep_as ? 'Replace the table' : 'Restore anyway'}
    keep={plan.keep_as ? 'Keep' : 'Cancel'}
    onAct={onAct}
    onKeep={onKeep}
  >
    {plan.keep_as && (
      <>
        <b>{plan.name} already exists. Replace it?</b> It serves while a copy is restored, which
        needs about {bytes(plan.memory_bytes)} of memory. The copy then gets its name. The later
        writes are given up, but stay in {plan.keep_as} until you delete that.
      </>
    )}
    {plan.warnings?.map((text) => ` Warning: ${text}.`)}
  </Confirm>
);

export function RestoreForm({ onDone }: { onDone: (table?: string) => void }) {
  const [plan, setPlan] = useState<Plan | null>(null);
  const [said, setSaid] = useState('');
  const round = useRef(0); // rises when the user gives up what is under way

  /* Shows the progress of some work, which ends when the user gives it up. */
  function shown<T>(
    words: string,
    work: (told: (share: number) => void) => Promise<T>,
  ): Promise<T> {
    const own = round.current;

    return work((share) => {
      if (round.current !== own) {
        throw new Error('the restore was canceled');
      }
      setSaid(`${words}: ${Math.floor(share * 100)} %. Keep this page open.`);
    }).finally(() => setSaid(''));
  }

  function giveUp(): void {
    round.current++;
    setPlan(null);
  }

  useEffect(() => () => void round.current++, []);

  async function follow(chosen: Plan): Promise<void> {
    await shown('Restoring', (told) => restore(chosen, told));
    refresh('/v1/');
    onDone(chosen.name);
  }

  async function run(fields: FormData): Promise<void> {
    const [file, name] = [fields.get('file') as File, String(fields.get('name')).trim()];
    const found = await shown('Checking the file', (told) => planRestore(file, name, told));

    if (found.keep_as || found.warnings?.length) {
      setPlan(found);
    } else {
      await follow(found);
    }
  }

  return (
    <>
      <Form
        act="Restore"
        barred={plan !== null}
        said={said}
        onAct={run}
        onClose={onDone}
        onInput={giveUp}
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
      {plan && <Ask plan={plan} onAct={() => follow(plan)} onKeep={giveUp} />}
    </>
  );
}
