/* SPDX-License-Identifier: MIT
 *
 * One item: its version and expiry, its partition, its value, and how to get it from a terminal. */
import { useSignal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import { curlOfCollection, isHead, isPart, kindOf } from '../../api/redis/collections.ts';
import {
  curlTo,
  itemBytes,
  itemPath,
  itemText,
  keyBytes,
  loadItem,
  type Found,
  type ItemName,
} from '../../api/items.ts';
import { isDigest } from '../../api/redis/procedure.ts';
import { isDatabase } from '../../lib/redis/databases.ts';
import {
  curlOfLongString,
  isLongString,
  readLongString,
  useLongString,
} from '../../api/redis/strings.ts';
import { usePoll } from '../../api/poll.ts';
import { useNodes } from '../../api/servers.ts';
import type { Item, Table } from '../../api/types.ts';
import { may } from '../../lib/access.ts';
import { now } from '../../lib/connection.ts';
import { bytes, count, span } from '../../lib/format.ts';
import { parseJson } from '../../lib/items/json.ts';
import { hexRows, readable } from '../../lib/items/keys.ts';
import { href } from '../../lib/route.ts';
import { save } from '../../lib/save.ts';
import { Act } from '../Act.tsx';
import { Copy } from '../Copy.tsx';
import { Icon } from '../Icon.tsx';
import { DeleteItem } from './DeleteItem.tsx';
import { ItemForm } from './ItemForm.tsx';
import { PatchForm } from './PatchForm.tsx';
import { ExpireKey, RenameKey } from '../redis/KeyForms.tsx';
import { Members } from '../redis/Members.tsx';
import { Failed, Loaded, Loading } from '../State.tsx';
import { Tree } from './Tree.tsx';

const TEXT_SHOWN = 100_000;
const HEX_ROWS = 512;

interface Props {
  table: Table;
  name: ItemName;
  onChange: () => void; // the item was written or deleted, so the list is outdated
}

function Expiry({ at, ttlMs }: { at: number; ttlMs: number }) {
  const left = Math.max(0, at - now.value);

  return (
    <dd>
      {left === 0 ? 'expired' : span(left)}
      {ttlMs > 0 && (
        <div class="ttl">
          <i style={{ width: `${Math.min(100, (left / ttlMs) * 100)}%` }} />
        </div>
      )}
    </dd>
  );
}

function Facts({ table, found }: { table: Table; found: Found }) {
  const { item, partition } = found;
  const type = item.content_type === 'application/json' ? 'JSON' : (item.content_type ?? 'bytes');
  const kind = kindOf(item);
  const size = useLongString(table, item).data?.size;

  return (
    <dl class="facts">
      <div>
        <dt>{item.expires_at ? 'Expires in' : 'Expires'}</dt>
        {item.expires_at ? (
          <Expiry at={item.expires_at} ttlMs={table.ttl_ms ?? 0} />
        ) : (
          <dd>never</dd>
        )}
      </div>
      <div>
        <dt>Version</dt>
        <dd>{item.version}</dd>
      </div>
      {partition && (
        <div>
          <dt>Partition</dt>
          <dd>
            <a href={href('partitions', { find: `${table.name}/${partition}` })}>
              {table.name}/{partition}
            </a>
          </dd>
        </div>
      )}
      <div>
        <dt>Value</dt>
        <dd>
          {kind
            ? `Redis ${kind.name}`
            : isLongString(item)
              ? `Redis string, ${size === undefined ? '…' : bytes(size)}`
              : `${type}, ${bytes(itemBytes(item).length)}`}
        </dd>
      </div>
    </dl>
  );
}

/* The value, if it is a JSON object or array. */
function documentOf({ item }: Found) {
  const text = itemText(item);

  return text !== null && /^\s*[[{]/.test(text) ? parseJson(text) : undefined;
}

function Value({ table, found }: { table: Table; found: Found }) {
  const text = itemText(found.item);
  const json = documentOf(found);

  if (json !== undefined) {
    return (
      <div class="tree">
        <Tree value={json} table={table.name} indexes={table.indexes} />
      </div>
    );
  }
  if (text !== null) {
    return (
      <pre class="value" tabIndex={0}>
        {text.slice(0, TEXT_SHOWN)}
        {text.length > TEXT_SHOWN && `\n… ${count(text.length - TEXT_SHOWN)} more characters`}
      </pre>
    );
  }
  const value = itemBytes(found.item);

  return (
    <pre class="value" tabIndex={0}>
      {hexRows(value, HEX_ROWS).join('\n')}
      {value.length > HEX_ROWS * 16 && `\n… ${bytes(value.length - HEX_ROWS * 16)} more`}
    </pre>
  );
}

/* Only the beginning of a string in pieces is loaded. */
function LongValue({ table, item }: { table: Table; item: Item }) {
  return (
    <Loaded answer={useLongString(table, item)}>
      {({ text, start, size }) => {
        const shown = text === null ? Math.min(start.length, HEX_ROWS * 16) : start.length;

        return (
          <pre class="value" tabIndex={0}>
            {text ?? hexRows(start, HEX_ROWS).join('\n')}
            {size > shown && `\n… ${bytes(size - shown)} more`}
          </pre>
        );
      }}
    </Loaded>
  );
}

export function ItemDetail({ table, name, onChange }: Props) {
  const answer = usePoll<Found>(itemPath(table.name, name), 5000, () => loadItem(table.name, name));
  const nodes = useNodes();
  const mode = useSignal<'' | 'edit' | 'patch' | 'delete' | 'rename' | 'expire'>('');
  const label = readable(keyBytes(name));
  const found = answer.data;

  useEffect(() => {
    if (!found && mode.value === 'delete') {
      mode.value = ''; // so that the item is shown if it is written again
    }
  }, [found]);
  if (mode.value === 'edit') {
    return (
      <>
        <h2 class="mono">{label}</h2>
        <ItemForm
          table={table}
          item={found?.item}
          onDone={(saved) => {
            mode.value = '';
            if (saved) {
              onChange();
            }
          }}
        >
          {found && <Value table={table} found={found} />}
        </ItemForm>
      </>
    );
  }
  if (!found) {
    if (answer.error?.status === 404) {
      return (
        <>
          <h2 class="mono">{label}</h2>
          <p class="quiet">There is no such item. It may have been deleted or have expired.</p>
        </>
      );
    }
    return answer.error ? <Failed error={answer.error} /> : <Loading />;
  }
  const endpoint = nodes.data?.nodes
    .find((n) => n.state === 'active')
    ?.endpoints.find((e) => e.startsWith('http'));
  const kind = kindOf(found.item);
  const mayChange = may('writer', table.name) && !isPart(found.item); // a key changes as a whole
  const isKey = mayChange && isDatabase(table) && !isDigest(name);
  const isLong = isLongString(found.item);
  const isDocument = !isHead(found.item) && !isDigest(name) && documentOf(found) !== undefined;
  const close = () => (mode.value = '');
  const contents = kind ? (
    <Members table={table} name={name} kind={kind} onChange={onChange} />
  ) : isLong ? (
    <LongValue table={table} item={found.item} />
  ) : (
    <Value table={table} found={found} />
  );
  const curl = !endpoint
    ? ''
    : kind
      ? curlOfCollection(endpoint, table, name, kind)
      : isLong
        ? curlOfLongString(endpoint, table, name)
        : curlTo(endpoint, itemPath(table.name, name));

  return (
    <>
      <h2 class="mono">
        {label} <Copy text={label} label="Copy the key" small />
      </h2>
      <Facts table={table} found={found} />
      {mode.value === 'delete' && (
        <DeleteItem table={table} found={found} onClose={close} onChange={onChange}>
          {contents}
        </DeleteItem>
      )}
      {mode.value === 'patch' && (
        <>
          <PatchForm table={table} name={name} onClose={close} onChange={onChange} />
          <Value table={table} found={found} />
        </>
      )}
      {mode.value === 'rename' && (
        <RenameKey table={table} name={name} onClose={close} onChange={onChange} />
      )}
      {mode.value === 'expire' && (
        <ExpireKey table={table} name={name} onClose={close} onChange={onChange} />
      )}
      {mode.value === '' && (
        <>
          <div class="acts">
            {mayChange && !isHead(found.item) && (
              <button class="btn" onClick={() => (mode.value = 'edit')}>
                <Icon name="edit" />
                Edit
              </button>
            )}
            {mayChange && isDocument && (
              <button class="btn" onClick={() => (mode.value = 'patch')}>
                Patch
              </button>
            )}
            {isKey && (
              <>
                <button class="btn" onClick={() => (mode.value = 'rename')}>
                  Rename
                </button>
                <button class="btn" onClick={() => (mode.value = 'expire')}>
                  Set expiry
                </button>
              </>
            )}
            {curl && <Copy text={curl} label="Copy as curl" />}
            {(isLong || !isHead(found.item)) && (
              <Act
                onAct={async () =>
                  save(
                    isLong
                      ? await readLongString(table, name)
                      : new Blob([itemBytes(found.item).slice()]),
                    label.replace(/[^\w.-]+/g, '_'),
                  )
                }
              >
                Download
              </Act>
            )}
            {mayChange && (
              <button class="btn danger" onClick={() => (mode.value = 'delete')}>
                <Icon name="bin" />
                Delete
              </button>
            )}
          </div>
          {contents}
          {curl && <pre>{curl}</pre>}
        </>
      )}
    </>
  );
}
