/* SPDX-License-Identifier: MIT */
import { useEffect, useRef } from 'preact/hooks';
import type { Index } from '../../api/types.ts';
import { membersOf } from '../../lib/items/members.ts';
import { Icon } from '../Icon.tsx';

function IndexFields({
  index: x,
  onChange,
  onRemove,
}: {
  index: Index;
  onChange: (change: Partial<Index>) => void;
  onRemove: () => void;
}) {
  const name = useRef<HTMLInputElement>(null);
  const members = membersOf(x);
  const setType = (at: number, type: string) =>
    onChange({ type: members.map((m, i) => (i === at ? type : m.type)).join(',') });
  const setPath = (path: string) =>
    onChange({
      path,
      type: membersOf({ ...x, path })
        .map((m) => m.type)
        .join(','),
    });

  useEffect(() => {
    if (!x.name) {
      name.current?.focus(); // just added
    }
  }, []);
  return (
    <div class="index">
      <label>
        <span>Name</span>
        <input
          ref={name}
          required
          value={x.name}
          onInput={(e) => onChange({ name: e.currentTarget.value })}
        />
      </label>
      <label class="path">
        <span>Path</span>
        <input
          class="mono"
          placeholder="$.customer"
          spellcheck={false}
          value={x.path ?? ''}
          onInput={(e) => setPath(e.currentTarget.value)}
        />
      </label>
      {members.map((m, i) => (
        <label key={i} class="type">
          <span>{members.length > 1 ? `Type of ${m.path}` : 'Type'}</span>
          <select value={m.type} onChange={(e) => setType(i, e.currentTarget.value)}>
            <option value="string">string</option>
            <option value="number">number</option>
          </select>
        </label>
      ))}
      <label class="unique">
        <span>Unique</span>
        <select
          value={x.unique ?? ''}
          onChange={(e) =>
            onChange({ unique: (e.currentTarget.value || undefined) as Index['unique'] })
          }
        >
          <option value="">no</option>
          <option value="table">in the table</option>
          <option value="partition_key">in each partition key</option>
        </select>
      </label>
      <button
        type="button"
        class="btn bare"
        aria-label={`Remove the index ${x.name}`}
        onClick={onRemove}
      >
        <Icon name="bin" />
      </button>
    </div>
  );
}

export function Indexes({
  indexes,
  onChange,
}: {
  indexes: Index[];
  onChange: (list: Index[]) => void;
}) {
  return (
    <fieldset class="indexes">
      <legend>Secondary indexes find items by members of their JSON value</legend>
      {indexes.length > 0 && (
        <p class="quiet">
          A path names up to four members, such as <code>$.owner,$.created</code>. For all elements
          of an array, write <code>$.tags[*]</code>. Without a path, clients set the values.
        </p>
      )}
      {indexes.map((x, i) => (
        <IndexFields
          key={i}
          index={x}
          onChange={(change) =>
            onChange(indexes.map((y, at) => (at === i ? { ...y, ...change } : y)))
          }
          onRemove={() => onChange(indexes.filter((_, at) => at !== i))}
        />
      ))}
      <button
        type="button"
        class="btn"
        onClick={() => onChange([...indexes, { name: '', type: 'string', path: '' }])}
      >
        Add an index
      </button>
    </fieldset>
  );
}
