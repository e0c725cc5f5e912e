/* SPDX-License-Identifier: MIT
 *
 * Exports or deletes all items that the current query finds. */
import { useSignal } from '@preact/signals';
import { useEffect, useRef } from 'preact/hooks';
import {
  deleteAll,
  deletionsOf,
  exportItems,
  ITEMS_MAX,
  type Format,
  type Tally,
} from '../../api/bulk.ts';
import { refresh } from '../../api/poll.ts';
import { scanAgain } from '../../api/scan.ts';
import type { Table } from '../../api/types.ts';
import { useAction } from '../../lib/action.ts';
import { verb } from '../../lib/cluster/health.ts';
import { count, many, manyFirst } from '../../lib/format.ts';
import { testsExistence } from '../../lib/items/filter.ts';
import { route, text } from '../../lib/route.ts';
import { save } from '../../lib/save.ts';
import { useWorker, type Say } from '../../lib/work.ts';
import { Confirm } from '../Confirm.tsx';
import { Form } from '../Form.tsx';
import { Segments } from '../Segments.tsx';
import { Trouble } from '../State.tsx';

interface Props {
  table: Table;
  onDone: () => void;
}

function Filter() {
  const where = text(route.value, 'where');

  return where ? (
    <>
      {' '}
      Only items that pass the filter <code>{where}</code> are included.
    </>
  ) : null;
}

export function ExportForm({ table, onDone }: Props) {
  const format = useSignal<Format>('ndjson');
  const worker = useWorker();

  async function run(say: Say): Promise<string> {
    const kind = format.value;
    let n = 0;
    const { file, whole } = await exportItems(table, route.value.raw, kind, (soFar) => {
      n = soFar;
      say(`${many(n, 'item')} …`);
    });

    save(file, `${table.name}.${kind}`);
    return whole
      ? `${many(n, 'item')} saved.`
      : `Only the first ${count(ITEMS_MAX)} items were saved. For all of them use kvsctl export.`;
  }

  return (
    <Form
      act="Export"
      said={worker.said}
      onAct={async () => void (await worker.run(`The export of ${table.name}`, run, true))}
      onClose={onDone}
      onCancel={worker.cancel}
    >
      <h2>Export these items</h2>
      <p class="quiet">
        The file has the whole value of each item.
        <Filter />
      </p>
      <Segments
        label="Format"
        name="format"
        value={format.value}
        options={[
          ['ndjson', 'NDJSON'],
          ['csv', 'CSV'],
        ]}
        onChange={(to) => (format.value = to)}
      />
    </Form>
  );
}

function tallyText({ deleted, gone, changed }: Tally): string {
  const some = (n: number, fate: string) =>
    n > 0 ? ` ${manyFirst(n, 'item')} ${verb(n, 'was', 'were')} ${fate}.` : '';

  return `${many(deleted, 'item')} deleted.${some(gone, 'already gone')}${some(changed, 'changed in the meantime and not deleted')}`;
}

/* Counts the items first, because the user confirms by typing that number. */
export function DeleteForm({ table, onDone }: Props) {
  const found = useSignal<Awaited<ReturnType<typeof deletionsOf>> | null>(null);
  const told = useSignal('');
  const counting = useAction();
  const worker = useWorker();
  const tally = useRef<Tally>(null);
  const soFarText = useSignal(''); // after an interruption
  const soFar = useSignal(0);
  const n = found.value?.deletions.length ?? 0;
  const whole = found.value?.whole;

  async function run(): Promise<string> {
    tally.current ??= { deleted: 0, gone: 0, changed: 0, open: [...found.value!.deletions] };
    try {
      await deleteAll(table.name, tally.current);
      told.value = tallyText(tally.current);
      return told.value;
    } finally {
      soFarText.value = tallyText(tally.current);
      refresh(`/v1/tables/${table.name}/`);
      scanAgain();
    }
  }

  useEffect(() => {
    let closed = false;

    void counting.run(async () => {
      if (testsExistence(text(route.value, 'where'))) {
        throw new Error(
          'A filter such as @.spam passes every item that has this field, even if it is false or ' +
            'null. Compare the field, as in @.spam == true. To delete whatever has it, write !(!@.spam).',
        );
      }
      found.value = await deletionsOf(table.name, route.value.raw, (items) => {
        if (closed) {
          throw new Error('the form was closed');
        }
        soFar.value = items;
      }).catch((e: unknown) => (closed ? null : Promise.reject(e)));
    });
    return () => void (closed = true);
  }, []);
  if (told.value || n === 0) {
    return (
      <>
        {!counting.error && (
          <p role="status">
            {told.value ||
              (found.value ? 'No item was found.' : `Counting: ${count(soFar.value)} so far …`)}
          </p>
        )}
        <Trouble error={counting.error} />
        <div class="acts">
          <button class="btn" onClick={onDone}>
            Close
          </button>
        </div>
      </>
    );
  }
  return (
    <Confirm
      name={count(n)}
      act={`Delete ${many(n, 'item')}`}
      keep="Keep"
      onKeep={onDone}
      onAct={async () => void (await worker.run(`The deletion in ${table.name}`, run))}
    >
      <b>
        Delete {whole ? 'all' : 'the first'} {many(n, 'item')} found in {table.name}?
      </b>{' '}
      This cannot be undone.
      <Filter />
      {!whole && ' More items match; they are not deleted.'}
      {soFarText.value && ` So far: ${soFarText.value} Confirm again to continue.`}
    </Confirm>
  );
}
