/* SPDX-License-Identifier: MIT
 *
 * Chooses items by key or by an index. In an ordered table, a key also finds the keys that
 * begin with it. A Redis database also takes a pattern. The values of other tables can be filtered. */
import { useEffect, useState } from 'preact/hooks';
import { isDatabase } from '../../lib/redis/databases.ts';
import { scanAgain } from '../../api/scan.ts';
import type { Table } from '../../api/types.ts';
import { isSorted } from '../../lib/items/indexes.ts';
import { percent, readable, typed, unpercent } from '../../lib/items/keys.ts';
import { isCompound, membersOf, type Member } from '../../lib/items/members.ts';
import { EQUALS, searchOf } from '../../lib/items/question.ts';
import { encode, go, hrefRaw, parse, route, text } from '../../lib/route.ts';
import { TableChoice } from '../tables/TableChoice.tsx';

const BYTES = ['prefix', 'key', 'pkey', ...EQUALS, 'from', 'to'] as const; // \x7f is a byte
const TEXTS = ['where', 'select', 'sum'] as const; // they have escapes of their own

type Name = (typeof BYTES)[number];
type Fields = Record<Name | (typeof TEXTS)[number], string>;

const BOUNDS: Partial<Fields> = { from: 'From', to: 'Below', prefix: 'Begins with' };

function fieldsOf(raw: Readonly<Record<string, string>>): Fields {
  const all: Record<string, string | undefined> = { ...raw, prefix: raw['match'] ?? raw['prefix'] };

  return Object.fromEntries([
    ...BYTES.map((n) => [n, readable(unpercent(all[n] ?? ''))]),
    ...TEXTS.map((n) => [n, text({ page: '', raw }, n)]),
  ]) as Fields;
}

export function Query({ tables, table }: { tables: Table[]; table: Table }) {
  const raw = route.value.raw;
  const [by, setBy] = useState(raw['by'] ?? '');
  const [order, setOrder] = useState(raw['order'] ?? '');
  const [fields, setFields] = useState(fieldsOf(raw));

  /* What is being typed stays while the user opens items or turns pages. */
  useEffect(() => {
    setBy(raw['by'] ?? '');
    setOrder(raw['order'] ?? '');
    setFields(fieldsOf(raw));
  }, [searchOf(raw), raw['select'], raw['sum']]);
  useEffect(() => {
    const { key, pkey } = fieldsOf(raw);

    setFields((typedSoFar) => ({ ...typedSoFar, key, pkey }));
  }, [raw['key'], raw['pkey']]);

  /* The members that have a value are fixed, and the bounds apply to the one after them. */
  const members = membersOf(table.indexes.find((i) => i.name === by) ?? { type: 'string' });
  const gap = members.findIndex((_, i) => fields[EQUALS[i]!] === '');
  const fixed = gap < 0 ? members.length : gap;
  const bounded = members[fixed];
  const bounds: Name[] = !bounded
    ? []
    : bounded.type === 'string'
      ? ['from', 'to', 'prefix']
      : ['from', 'to'];
  const labelOf = (member: Member, word: string) =>
    members.length > 1 ? `${member.path} ${word.toLowerCase()}` : word;
  const filters = by !== '' || (isSorted(table) && !isDatabase(table));

  const input = (
    name: keyof Fields,
    label: string,
    className = '',
    placeholder = '',
    disabled = false,
  ) => (
    <label key={name} class={className}>
      <span>{label}</span>
      <input
        disabled={disabled}
        class="mono"
        spellcheck={false}
        autocapitalize="none"
        autocomplete="off"
        placeholder={placeholder}
        value={fields[name]}
        onInput={(e) => setFields({ ...fields, [name]: e.currentTarget.value })}
      />
    </label>
  );

  function find(chosen: string, counts: boolean): void {
    if (chosen !== table.name) {
      go(hrefRaw('items', { table: chosen })); // the user typed another table and pressed Enter
      return;
    }
    const keys: Name[] = isSorted(table) ? ['prefix'] : ['key', 'pkey'];
    const used = by ? [...EQUALS.slice(0, fixed), ...bounds] : keys;
    const prefix = !by && isDatabase(table) ? fields.prefix.replace(/\*$/, '') : fields.prefix;
    const values =
      !by && isDatabase(table) && /[*?[]/.test(prefix)
        ? [['match', percent(typed(fields.prefix))]]
        : used.map((n) => [n, percent(typed({ ...fields, prefix }[n]))]);

    const address = hrefRaw('items', {
      table: table.name,
      view: raw['view'],
      by,
      ...Object.fromEntries(values),
      ...(filters && {
        order,
        where: encode(fields.where.trim()),
        select: encode(fields.select.trim()),
        count: counts ? '1' : '',
        sum: counts ? encode(fields.sum.trim()) : '',
      }),
    });

    if (searchOf(parse(address).raw) === searchOf(raw)) {
      scanAgain();
    }
    go(address);
  }

  return (
    <form
      class="query"
      onSubmit={(e) => {
        e.preventDefault();
        find(
          String(new FormData(e.currentTarget).get('table')),
          e.submitter?.getAttribute('name') === 'count',
        );
      }}
    >
      <TableChoice
        tables={tables}
        value={table.name}
        onChange={(name) => go(hrefRaw('items', { table: name }))}
      />
      {table.indexes.length > 0 && (
        <label>
          <span>Find by</span>
          <select
            value={by}
            onChange={(e) => {
              setBy(e.currentTarget.value);
              setFields({
                ...fieldsOf({}),
                where: fields.where,
                select: fields.select,
                sum: fields.sum,
              });
            }}
          >
            <option value="">key</option>
            {table.indexes.map((i) => (
              <option key={i.name} value={i.name}>
                {i.name} ({isCompound(i) ? 'compound' : i.type})
              </option>
            ))}
          </select>
        </label>
      )}
      {by ? (
        <>
          {members.map((m, i) => input(EQUALS[i]!, labelOf(m, 'Equals'), 'member', '', i > fixed))}
          {bounds.map((name) => input(name, labelOf(bounded!, BOUNDS[name]!), 'member'))}
        </>
      ) : isDatabase(table) ? (
        input('prefix', 'Key, prefix or pattern', 'grow', 'user:*:cart')
      ) : isSorted(table) ? (
        input('prefix', 'Key or prefix', 'grow')
      ) : (
        <>
          {input('key', 'Key', 'grow')}
          {input('pkey', 'Partition key', 'bound', 'same as the key')}
        </>
      )}
      {filters && (
        <label>
          <span>Order</span>
          <select value={order} onChange={(e) => setOrder(e.currentTarget.value)}>
            <option value="">ascending</option>
            <option value="desc">descending</option>
          </select>
        </label>
      )}
      {filters ? (
        <div class="filters">
          {input('where', 'Filter', 'grow', '@.status == "open" && @.total > 10')}
          {input('select', 'Members to show', 'some', 'all, or $.title,$.status')}
          {input('sum', 'Member to sum', 'member', '$.total')}
          <div class="acts">
            <button class="btn main">Find</button>
            <button class="btn" name="count">
              Count
            </button>
          </div>
        </div>
      ) : (
        <button class="btn main">Find</button>
      )}
    </form>
  );
}
