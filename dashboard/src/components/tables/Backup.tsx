/* SPDX-License-Identifier: MIT
 *
 * Saves a table to a file, and creates or replaces a table from such a file. */
import { useRef, useState } from 'preact/hooks';
import { backUp } from '../../api/backup.ts';
import { warnings } from '../../api/http.ts';
import { refresh } from '../../api/poll.ts';
import { duplicatesOf, LOSE_RETRIES, planRestore, restore, type Plan } from '../../api/restore.ts';
import type { Table } from '../../api/types.ts';
import { useDraft } from '../../lib/draft.ts';
import { bytes } from '../../lib/format.ts';
import { save } from '../../lib/save.ts';
import { useWorker, type Say } from '../../lib/work.ts';
import { Act } from '../Act.tsx';
import { Confirm } from '../Confirm.tsx';
import { Form } from '../Form.tsx';
import { Kept } from '../Kept.tsx';
import { NAME_INPUT } from './RenameForm.tsx';

export function BackupButton({ table }: { table: Table }) {
  const worker = useWorker();

  async function run(): Promise<string> {
    const file = await backUp(table);
    const name = `${table.name}-${new Date().toISOString().slice(0, 10)}.backup`;

    save(file, name);
    return `Saved ${name}, ${bytes(file.size)}.`;
  }

  return (
    <>
      <Act onAct={async () => void (await worker.run(`The backup of ${table.name}`, run))}>
        Back up
      </Act>
      {worker.said && <span role="status">{worker.said}</span>}
    </>
  );
}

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

const percent = (say: Say, words: string) => (share: number) =>
  say(`${words}: ${Math.floor(share * 100)} %. Keep this page open.`);

/* Returns what has been achieved. */
async function follow(plan: Plan, say: Say): Promise<string> {
  await restore(plan, percent(say, 'Restoring'));
  refresh('/v1/');
  const duplicates = await duplicatesOf(plan.name, () =>
    say('All items are restored. Scanning the unique indexes for duplicates …'),
  );

  if (duplicates.length > 0) {
    warnings.value = [
      `${plan.name} has all its items, but some break a unique index. The page of the table names them`,
    ];
  }
  refresh('/v1/');
  return `The table ${plan.name} is restored.`;
}

export function RestoreForm({ onDone }: { onDone: (table?: string) => void }) {
  const [plan, setPlan] = useState<Plan | null>(null);
  const worker = useWorker();
  const form = useRef<HTMLFormElement>(null);
  const draft = useDraft('restore', form);
  const complete = (chosen: Plan, say: Say) =>
    follow(chosen, say).then((said) => (draft.end(), said));

  async function confirmed(chosen: Plan): Promise<void> {
    if (await worker.run(`The restore of ${chosen.name}`, (say) => complete(chosen, say), true)) {
      onDone(chosen.name);
    }
  }

  async function run(fields: FormData): Promise<void> {
    const [file, name] = [fields.get('file') as File, String(fields.get('name')).trim()];
    let restored: string | undefined;
    const task = async (say: Say) => {
      const checked = await planRestore(file, name, percent(say, 'Checking the file'));
      const found = { ...checked, losesRetries: fields.has('lose') };

      if (found.keep_as || found.warnings?.length) {
        setPlan(found);
        return `Nothing is restored yet, because you have to confirm that in the form.`;
      }
      restored = found.name;
      return complete(found, say);
    };

    if ((await worker.run(`The restore of ${name || file.name}`, task, true)) && restored) {
      onDone(restored);
    }
  }

  return (
    <>
      <Form
        act="Restore"
        barred={plan !== null}
        said={worker.said}
        onAct={run}
        onClose={onDone}
        form={form}
        onInput={() => {
          setPlan(null);
          draft.keep();
        }}
        onCancel={worker.cancel}
      >
        <Kept draft={draft} onDone={onDone} />
        <label>
          <span>Backup of a table</span>
          <input name="file" type="file" required disabled={Boolean(worker.cancel)} />
        </label>
        <label>
          <span>Name of the table</span>
          <input
            name="name"
            placeholder="as in the backup"
            disabled={Boolean(worker.cancel)}
            {...NAME_INPUT}
          />
        </label>
        <label>
          <input name="lose" type="checkbox" disabled={Boolean(worker.cancel)} />
          {LOSE_RETRIES}. A retry of such a write is then applied again
        </label>
      </Form>
      {plan && (
        <Ask
          plan={plan}
          onAct={() => confirmed(plan)}
          onKeep={() => (worker.cancel ? worker.cancel() : setPlan(null))}
        />
      )}
    </>
  );
}
