/* SPDX-License-Identifier: MIT
 *
 * A JSON value as a tree. Members covered by an index link to the items with the same value. */
import { useState } from 'preact/hooks';
import type { Index } from '../../api/types.ts';
import { count, many } from '../../lib/format.ts';
import type { Json } from '../../lib/items/json.ts';
import { beginsWith } from '../../lib/items/members.ts';
import { href } from '../../lib/route.ts';

const SHOWN = 100; // members at once
const OPEN_DEPTH = 3;

interface Props {
  value: Json;
  name?: string;
  path?: string; // JSON pointer
  depth?: number;
  table: string;
  indexes: Index[];
}

const escape = (name: string) => name.replaceAll('~', '~0').replaceAll('/', '~1');

function Leaf({ value, path = '', table, indexes }: Props) {
  const index = indexes.find((i) => beginsWith(i, path));
  const text = typeof value === 'string' ? JSON.stringify(value) : String(value);

  return (
    <>
      <span class={typeof value === 'string' ? 's' : 'n'}>{text}</span>
      {index && value !== null && (
        <a
          href={href('items', { table, by: index.name, eq: String(value) })}
          title="Find items with this value"
        >
          {index.name}
        </a>
      )}
    </>
  );
}

export function Tree(props: Props) {
  const { value, name, path = '', depth = 0 } = props;
  const [open, setOpen] = useState(depth < OPEN_DEPTH);
  const [shown, setShown] = useState(SHOWN);
  const label =
    name === undefined ? null : (
      <>
        <span class="k">{name}</span>:{' '}
      </>
    );

  if (value === null || typeof value !== 'object') {
    return (
      <div>
        {label}
        <Leaf {...props} />
      </div>
    );
  }
  const members = Object.entries(value);

  return (
    <details open={open} onToggle={(e) => setOpen(e.currentTarget.open)}>
      <summary>
        {label}
        <span class="faint">
          {Array.isArray(value) ? 'list' : 'object'} with {many(members.length, 'member')}
        </span>
      </summary>
      {open && (
        <div class="in">
          {members.slice(0, shown).map(([k, v]) => (
            <Tree
              {...props}
              key={k}
              value={v}
              name={k}
              path={`${path}/${escape(k)}`}
              depth={depth + 1}
            />
          ))}
          {members.length > shown && (
            <button class="btn bare" onClick={() => setShown(shown + 10 * SHOWN)}>
              {count(members.length - shown)} more
            </button>
          )}
        </div>
      )}
    </details>
  );
}
