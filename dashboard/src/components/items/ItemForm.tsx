/* SPDX-License-Identifier: MIT
 *
 * Writes an item. A new one is written only if its key is unused, an existing one only if it has
 * not been changed in the meantime. */
import { useSignal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import {
  itemBytes,
  itemName,
  itemText,
  putItem,
  typeOf,
  type ItemName,
  type Put,
} from '../../api/items.ts';
import { Problem } from '../../api/http.ts';
import { refresh } from '../../api/poll.ts';
import type { Item, Table } from '../../api/types.ts';
import { useAction } from '../../lib/action.ts';
import { useFirst } from '../../lib/asSeen.ts';
import { useDraft } from '../../lib/draft.ts';
import { apiDuration } from '../../lib/fields.ts';
import { compact, faultOf, placeOf, pretty } from '../../lib/items/json.ts';
import { decode, percent, typed } from '../../lib/items/keys.ts';
import { breaksOf, CR_MARK, fromField, toField, type Breaks } from '../../lib/items/lines.ts';
import { isDatabase } from '../../lib/redis/databases.ts';
import { Form } from '../Form.tsx';
import { Icon } from '../Icon.tsx';
import { Kept } from '../Kept.tsx';
import { Segments } from '../Segments.tsx';
import { Trouble } from '../State.tsx';
import { ChangedSince } from './ChangedSince.tsx';

interface Props {
  table: Table;
  item?: Item; // as it is now, if it exists
  children?: ComponentChildren; // its present value
  onDone: (name?: ItemName) => void;
}

const LONG = 10_000;

const hexOf = (bytes: Uint8Array) =>
  [...bytes].map((b) => b.toString(16).padStart(2, '0')).join(' ');

function fromHex(text: string): Uint8Array {
  const digits = text.replace(/\s/g, '');

  if (!/^([0-9a-fA-F]{2})*$/.test(digits)) {
    throw new Problem({
      code: 'value',
      detail: 'the value must be pairs of hexadecimal digits, such as "00 ff 7a"',
    });
  }
  return Uint8Array.from(digits.match(/../g) ?? [], (d) => parseInt(d, 16));
}

/* The remaining time until the item expires. */
function lifeOf(item: Item | undefined): string {
  if (!item) {
    return '';
  }
  return item.expires_at
    ? `${Math.max(1, Math.ceil((item.expires_at - Date.now()) / 1000))}s`
    : 'none';
}

/* The content type if it was chosen explicitly. If it was detected from the value, it is detected
 * again. */
const typeGiven = (item: Item | undefined) =>
  item && item.content_type !== typeOf(itemBytes(item)) ? item.content_type : '';

const looksLikeJson = (text: string) => /^\s*[[{]/.test(text);

/* Returns null if the value has to be edited in hexadecimal. */
function editableText(item: Item | undefined): string | null {
  const text = item ? itemText(item) : '';

  return text !== null && breaksOf(text) ? text : null;
}

function conflictText(opened: Item | undefined, present: Item | undefined): string {
  if (!opened) {
    return 'This key already exists.';
  }
  return present
    ? 'Nothing was saved, because somebody has changed the item. Its value is shown below. Take over what you want to keep of it.'
    : 'Nothing was saved, because the item no longer exists. To create it again, clear “Only if the version is still …”.';
}

export function ItemForm({ table, item: present, children, onDone }: Props) {
  const item = useFirst(present);
  const known = item && itemName(item);
  const form = useRef<HTMLFormElement>(null);
  const area = useRef<HTMLTextAreaElement>(null);
  const draft = useDraft(`${table.name} ${known?.key ?? ''} ${known?.partitionKey ?? ''}`, form);
  const [text] = useState(() => editableText(item));
  const [type] = useState(() => typeGiven(item));
  const [shown] = useState(() =>
    text === null ? hexOf(itemBytes(item!)) : toField(pretty(text), breaksOf(text)!),
  );
  const breaks = useSignal(draft.whole('breaks', breaksOf(text ?? '')!) as Breaks);
  const as = useSignal<'text' | 'hex'>(
    draft.whole('as', text === null ? 'hex' : 'text') as 'text' | 'hex',
  );
  const file = useSignal<File | null>(null); // if set, its bytes replace the typed value
  const fault = useSignal<string | null>(null); // where the value stops being JSON
  const action = useAction();
  const byHand = table.indexes.filter((i) => !i.path);
  const version = draft.whole('version', item?.version);
  const typedBefore = draft.whole('value', shown);
  const taken = action.error?.code === 'precondition_failed';

  useLayoutEffect(() => {
    /* The text is set here, because as a child of the field it would be a part of the label. */
    area.current!.value = typedBefore;
  }, []);
  const field = (name: string) => String(new FormData(form.current!).get(name) ?? '');
  const nameNow = (): ItemName =>
    known ?? {
      key: percent(typed(field('key'))),
      partitionKey: percent(typed(field('partition_key'))),
    };

  /* Checks a value that should be JSON, because indexes do not find an item with invalid JSON.
   * Selects the error and returns false if there is one. */
  function checkJson(value: string): boolean {
    const given = field('type');
    const at = (given ? /json/.test(given) : looksLikeJson(value)) ? faultOf(value) : null;

    fault.value = at === null ? null : placeOf(value, at);
    if (at !== null) {
      area.current!.focus();
      area.current!.setSelectionRange(at, at + 1);
    }
    return at === null;
  }

  /* A value that has a line break stays one value, unless it is edited. */
  function indexValues(index: string): string[] {
    const linesOf = (all: string) => all.split(/\r\n?|\n/).filter(Boolean);
    const [before, now] = [item?.indexes?.[index] ?? [], linesOf(field(`index-${index}`))];

    return linesOf(before.join('\n')).join('\n') === now.join('\n') ? before.map(String) : now;
  }

  /* Unless the user has changed the field, the item expires when it would have anyway. */
  function expiry(): Pick<Put, 'ttl' | 'expiresAt'> {
    const kept = draft.isChanged('ttl') ? undefined : (present ?? item);

    return kept
      ? { ttl: 'none', expiresAt: kept.expires_at ?? undefined }
      : { ttl: apiDuration(field('ttl').trim()) };
  }

  async function save(asText: boolean, over = version): Promise<void> {
    const typedValue = area.current!.value;
    const isIndented = text !== null && pretty(text) !== text;
    const written = isIndented ? compact(typedValue) : fromField(typedValue, breaks.value);
    const isChecked = !file.value && as.value === 'text' && !asText && (!item || written !== text);

    if (
      isChecked &&
      !checkJson(fromField(typedValue, breaks.value === 'marked' ? 'marked' : 'lf'))
    ) {
      return;
    }
    await putItem(table.name, nameNow(), {
      value: file.value
        ? new Uint8Array(await file.value.arrayBuffer())
        : as.value === 'hex'
          ? fromHex(typedValue)
          : new TextEncoder().encode(written),
      contentType: asText ? 'text/plain' : field('type') || (file.value?.type ?? ''),
      ...expiry(),
      version: field('same') ? over : '',
      create: !item,
      indexes: Object.fromEntries(byHand.map((i) => [i.name, indexValues(i.name)])),
    }).catch((error: unknown) => {
      refresh(`/v1/tables/${table.name}/`); // shows what has changed
      throw error;
    });
    draft.end();
    onDone(nameNow());
  }

  function change(to: 'text' | 'hex'): void {
    const { value } = area.current!;
    const changed =
      to === 'hex'
        ? hexOf(new TextEncoder().encode(fromField(value, breaks.value)))
        : decode(fromHex(value));
    const found = changed === null ? null : breaksOf(changed);

    if (found === null) {
      throw new Problem({ code: 'value', detail: 'these bytes cannot be edited as text' });
    }
    area.current!.value = toField(changed!, found);
    breaks.value = found;
    as.value = to;
    setTimeout(() => form.current && draft.keep());
  }

  return (
    <Form
      act="Save"
      form={form}
      action={action}
      onAct={() => save(false)}
      onClose={onDone}
      onInput={() => {
        fault.value = null;
        draft.keep();
      }}
      trouble={(error) => (
        <Trouble error={error} text={taken ? conflictText(item, present) : undefined}>
          {taken && !item && (
            <button type="button" class="btn" onClick={() => onDone(nameNow())}>
              Open it
            </button>
          )}
        </Trouble>
      )}
      after={
        item &&
        present &&
        present.version !== version && (
          <ChangedSince since="you opened it">
            {children}
            <div class="acts">
              <button
                type="button"
                class="btn"
                disabled={action.busy}
                onClick={() => void action.run(() => save(false, present.version))}
              >
                Replace version {present.version}
              </button>
              <button
                type="button"
                class="btn"
                onClick={() => {
                  draft.end();
                  onDone();
                }}
              >
                Discard my changes
              </button>
            </div>
          </ChangedSince>
        )
      }
    >
      <Kept draft={draft} onDone={onDone} />
      {!item && <h2>New item</h2>}
      {!item && (
        <div class="pair">
          <label>
            <span>Key (\x7f is a byte in hexadecimal)</span>
            <input
              name="key"
              class="mono"
              required
              spellcheck={false}
              autocomplete="off"
              defaultValue={draft.whole('key')}
            />
          </label>
          {!isDatabase(table) && (
            <label>
              <span>Partition key</span>
              <input
                name="partition_key"
                class="mono"
                placeholder="same as the key"
                spellcheck={false}
                autocomplete="off"
                defaultValue={draft.whole('partition_key')}
              />
            </label>
          )}
        </div>
      )}
      <label>
        <span>Value</span>
        <textarea
          ref={area}
          name="value"
          class={shown.length > 10 * LONG ? 'long' : ''}
          rows={Math.min(20, Math.max(8, shown.slice(0, LONG).split('\n').length + 1))}
          spellcheck={false}
        />
      </label>
      {breaks.value === 'marked' && <p class="quiet">{CR_MARK} stands for a carriage return.</p>}
      <label>
        <span>{file.value ? 'The file replaces the value above' : 'Or upload a file'}</span>
        <input
          type="file"
          name="file"
          onChange={(e) => (file.value = e.currentTarget.files?.[0] ?? null)}
        />
      </label>
      {fault.value && (
        <div class="trouble" role="alert">
          <Icon name="bad" />
          <div>
            <p>
              This is not valid JSON: see {fault.value}. If you save it like this, indexes will not
              find the item.
            </p>
            <div class="acts">
              <button type="button" class="btn" onClick={() => void action.run(() => save(true))}>
                Save as text
              </button>
            </div>
          </div>
        </div>
      )}
      <input type="hidden" name="as" value={as.value} />
      <input type="hidden" name="breaks" value={breaks.value} />
      {(text === null || !item) && (
        <Segments
          label="Format of the value"
          name="format"
          value={as.value}
          options={[
            ['text', 'Text'],
            ['hex', 'Hexadecimal'],
          ]}
          onChange={(to) => void action.run(async () => change(to))}
        />
      )}
      <div class="pair">
        <label>
          <span>Expires after</span>
          <input
            name="ttl"
            defaultValue={draft.of('ttl', lifeOf(item))}
            placeholder={table.ttl_ms ? `table default: ${table.ttl}` : 'never'}
          />
        </label>
        <label>
          <span>Content type</span>
          <input
            name="type"
            defaultValue={draft.whole('type', type)}
            placeholder="detected from the value"
          />
        </label>
      </div>
      {byHand.map((i) => (
        <label key={i.name}>
          <span>Values for the index {i.name}, one per line</span>
          <textarea
            name={`index-${i.name}`}
            rows={2}
            defaultValue={draft.whole(
              `index-${i.name}`,
              (item?.indexes?.[i.name] ?? []).join('\n'),
            )}
          />
        </label>
      ))}
      {item && (
        <label>
          <input type="checkbox" name="same" defaultChecked={draft.whole('same', 'on') !== ''} />
          Only if the version is still {version}
          <input type="hidden" name="version" value={version} />
          {!present && (
            <span class="warn" role="status">
              Since you opened it, this item was deleted or has expired.
            </span>
          )}
        </label>
      )}
    </Form>
  );
}
