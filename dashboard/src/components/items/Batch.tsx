/* SPDX-License-Identifier: MIT
 *
 * Many operations in one request, and the result of each. */
import { useSignal } from '@preact/signals';
import { useRef } from 'preact/hooks';
import { operationsOf } from '../../api/batch.ts';
import { runBatch, type Result as Status } from '../../api/patience.ts';
import { refresh } from '../../api/poll.ts';
import { itemBytes, itemText } from '../../api/items.ts';
import { scanAgain } from '../../api/scan.ts';
import type { Item, Table } from '../../api/types.ts';
import { may } from '../../lib/access.ts';
import { useDraft } from '../../lib/draft.ts';
import { count, many } from '../../lib/format.ts';
import { stringifyExact } from '../../lib/items/json.ts';
import { hexRows } from '../../lib/items/keys.ts';
import { useWorker } from '../../lib/work.ts';
import { Form } from '../Form.tsx';
import { Icon } from '../Icon.tsx';

const EXAMPLE = `{"op":"put","key":"a","value":"1","content_type":"text/plain"}
{"op":"touch","key":"b","ttl":"1h"}
{"op":"patch","key":"c","merge":{"status":"closed"}}
{"op":"delete","key":"d","where":"@.draft == true"}`;
const GETS = `{"op":"get","key":"a"}
{"op":"get","key":"b","select":"$.title"}`;

interface Result extends Status {
  version?: string;
  item?: Item; // of a get
  json?: unknown; // what a patch has selected
}

const VALUE_SHOWN = 2000;

function valueOf({ item, json }: Result): string | undefined {
  const selected = item ? item.json : json;

  if (selected !== undefined) {
    return stringifyExact(selected);
  }
  return item && (itemText(item) ?? hexRows(itemBytes(item), VALUE_SHOWN / 16).join('\n'));
}

function Outcome({ result }: { result: Result }) {
  const { status, version, problem } = result;
  const value = valueOf(result);

  return (
    <>
      <Icon name={status >= 400 ? 'bad' : 'good'} /> {status}{' '}
      {problem?.detail ?? (version && `version ${version}`)}
      {value !== undefined && <pre>{value.slice(0, VALUE_SHOWN)}</pre>}
    </>
  );
}

const SHOWN = 200;

function summaryOf(results: Result[]): string {
  const { length } = results.filter((result) => result.status >= 400);

  return `${many(results.length, 'operation')}, ${length === 0 ? 'all succeeded' : `${count(length)} failed`}.`;
}

/* Shows all results, or only those that failed if there are many. */
function Outcomes({ results }: { results: Result[] }) {
  const all = results.map((result, i) => ({ result, line: i + 1 }));
  const failed = all.filter(({ result }) => result.status >= 400);

  return (
    <div role="status">
      <p>{summaryOf(results)}</p>
      <ol class="results">
        {(all.length > SHOWN ? failed : all).slice(0, SHOWN).map(({ result, line }) => (
          <li key={line} value={line}>
            <Outcome result={result} />
          </li>
        ))}
      </ol>
    </div>
  );
}

export function Batch({ table, onDone }: { table: Table; onDone: () => void }) {
  const form = useRef<HTMLFormElement>(null);
  const draft = useDraft(`${table.name} batch`, form);
  const text = useSignal(draft.of('operations'));
  const worker = useWorker();
  const results = useSignal<Result[]>([]);
  const writes = may('writer', table.name);

  async function run(isAtomic: boolean): Promise<string> {
    results.value = [];
    results.value = await runBatch<Result>(
      `/v1/tables/${table.name}/${writes ? 'batch' : 'batch/read'}?atomic=${isAtomic}`,
      operationsOf(text.value),
    );
    refresh(`/v1/tables/${table.name}/`);
    scanAgain();
    return summaryOf(results.value);
  }

  return (
    <Form
      act="Run"
      form={form}
      onAct={async (fields) =>
        void (await worker.run(`The batch for ${table.name}`, () => run(fields.has('atomic'))))
      }
      onClose={onDone}
      onInput={draft.keep}
      after={results.value.length > 0 && <Outcomes results={results.value} />}
    >
      <h2>Batch</h2>
      <label>
        <span>
          Operations, one per line:{' '}
          {writes ? 'put, patch, delete, get, touch, add, check' : 'get, check'}
        </span>
        <textarea
          name="operations"
          rows={10}
          spellcheck={false}
          placeholder={writes ? EXAMPLE : GETS}
          required
          value={text.value}
          onInput={(e) => (text.value = e.currentTarget.value)}
        />
      </label>
      <label>
        <input type="checkbox" name="atomic" />
        All or nothing (a transaction)
      </label>
    </Form>
  );
}
