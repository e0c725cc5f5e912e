/* SPDX-License-Identifier: MIT
 *
 * The input of the console. Tab completes commands and keys; the arrow keys go through the history,
 * which lasts as long as the browser's tab. It is a text area, because a plain input would join
 * pasted lines into one command. */
import { useRef, useState } from 'preact/hooks';
import { session } from '../../api/http.ts';
import { itemName, type Page } from '../../api/items.ts';
import { usePoll } from '../../api/poll.ts';
import { useFocus } from '../../lib/focus.ts';
import { percent, unpercent } from '../../lib/items/keys.ts';
import { keyPosition, nameOf, SYNTAX } from '../../lib/redis/commands.ts';
import { wordOf, wordsOf } from '../../lib/redis/line.ts';
import { textOf } from '../../lib/redis/resp.ts';

const HISTORY_MAX = 200;
const OFFERS_MAX = 8;
const ROWS_MAX = 10;
const HAS_SECRET = /^\s*(auth|hello)\b/i;

const historyName = () => `console ${session.value?.name}`;
const history = () => JSON.parse(sessionStorage.getItem(historyName()) ?? '[]') as string[];

function remember(line: string): void {
  const lines = [line, ...history().filter((l) => l !== line)].slice(0, HISTORY_MAX);

  if (!HAS_SECRET.test(line)) {
    sessionStorage.setItem(historyName(), JSON.stringify(lines));
  }
}

/* What the last word could become. */
function useOffers(table: string, line: string): string[] {
  const words = /[^\s"']$/.test(line) ? (wordsOf(line) ?? []) : [];
  const last = words.at(-1);
  const isKey = last && words.length > 1 && keyPosition(words) === words.length - 1;
  const query = isKey && `limit=${OFFERS_MAX}&values=false&prefix=${percent(last)}`;
  const keys = usePoll<Page>(query ? `/v1/tables/${table}/items?${query}` : null, 0).data?.items;
  const offers =
    words.length === 1
      ? [...SYNTAX.keys()].filter((name) => name.startsWith(nameOf(words))).sort()
      : (keys ?? []).map((item) => wordOf(unpercent(itemName(item).key)));

  return offers.length === 1 && offers[0] === textOf(last) ? [] : offers.slice(0, OFFERS_MAX);
}

interface Props {
  table: string;
  onEnter: (lines: string[]) => void;
}

export function Prompt({ table, onEnter }: Props) {
  const form = useRef<HTMLFormElement>(null);
  const [draft, setDraft] = useState('');
  const [back, setBack] = useState(-1); // how far back in the history; -1: at the draft
  const [quiet, setQuiet] = useState(false); // nothing is offered until the user types again
  const [at, setAt] = useState(0);
  const line = back < 0 ? draft : (history()[back] ?? '');
  const rows = line.split('\n');
  const offers = useOffers(table, quiet || back >= 0 || rows.length > 1 ? '' : line);
  const name = nameOf([line.trim().split(/\s/)[0]!]);
  const type = (text: string) => {
    setDraft(text);
    setBack(-1);
    setAt(0);
    setQuiet(false);
  };
  const take = (offer: string) => type(`${line.replace(/\S+$/, '')}${offer} `);

  function press(e: KeyboardEvent): void {
    const step = { ArrowDown: 1, ArrowUp: -1 }[e.key];

    if (e.key === 'Enter' && !e.shiftKey && !e.isComposing) {
      form.current!.requestSubmit();
    } else if (step && offers.length > 0) {
      setAt((at + step + offers.length) % offers.length);
    } else if (step && rows.length === 1) {
      setBack(Math.max(-1, Math.min(history().length - 1, back - step)));
    } else if (e.key === 'Tab' && !e.shiftKey && offers[at]) {
      take(offers[at]);
    } else if (e.key === 'Escape') {
      setQuiet(true);
    } else {
      return;
    }
    e.preventDefault();
  }

  useFocus(form);
  return (
    <form
      ref={form}
      class="prompt"
      onSubmit={(e) => {
        const lines = rows.map((row) => row.trim()).filter(Boolean);

        e.preventDefault();
        lines.slice(-HISTORY_MAX).forEach(remember);
        type('');
        onEnter(lines);
      }}
    >
      <span aria-hidden="true">{table}&gt;</span>
      <textarea
        rows={Math.min(rows.length, ROWS_MAX)}
        wrap="off"
        aria-autocomplete="list"
        aria-label="Command"
        aria-controls="offers"
        aria-activedescendant={offers[at] && `offer-${at}`}
        autocomplete="off"
        autocapitalize="none"
        spellcheck={false}
        enterkeyhint="send"
        value={line}
        onInput={(e) => type(e.currentTarget.value)}
        onKeyDown={press}
      />
      <button class="btn main">Run</button>
      <ul id="offers" role="listbox" aria-label="Completions" hidden={offers.length === 0}>
        {offers.map((offer, i) => (
          <li
            key={offer}
            id={`offer-${i}`}
            role="option"
            aria-selected={i === at}
            onMouseDown={(e) => e.preventDefault()} // the input keeps the focus
            onClick={() => take(offer)}
          >
            {offer} {!/\s/.test(line.trim()) && <span class="faint">{SYNTAX.get(offer)}</span>}
          </li>
        ))}
      </ul>
      {offers.length === 0 && (
        <p class="faint">{SYNTAX.has(name) && `${name} ${SYNTAX.get(name)}`}</p>
      )}
    </form>
  );
}
