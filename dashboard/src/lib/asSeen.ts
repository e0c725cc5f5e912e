/* SPDX-License-Identifier: MIT
 *
 * An action applies to what the user saw when they chose it. Pages follow live data, so a form
 * keeps what it has opened with. Where the API has a condition, such as the version of an item,
 * the form sends that. Elsewhere it reads the present state just before it writes, and compares. */
import { useState } from 'preact/hooks';
import { Problem } from '../api/http.ts';
import { refresh } from '../api/poll.ts';

/* Texts as the page shows them, by their labels. */
export type Facts = Record<string, string>;

/* The value at the time when the component appeared. */
export const useFirst = <T>(value: T): T => useState(value)[0];

/* Refuses the action unless each fact that was seen still holds. */
export function requireSame(seen: Facts, now: Facts): void {
  const changes = Object.keys(seen)
    .filter((label) => seen[label] !== (now[label] ?? ''))
    .map((label) => `${label} is now “${now[label] || 'none'}”, not “${seen[label] || 'none'}”.`);

  if (changes.length > 0) {
    refresh();
    throw new Problem({
      status: 409,
      code: 'outdated',
      detail: `Nothing was done, because something has changed in the meantime. ${changes.join(' ')}`,
    });
  }
}

/* Returns `requireSame` for a form. The refusal shows the user the changes, so the same form may be
 * sent again after that. */
export function useAsSeen(): typeof requireSame {
  const told = useFirst<Facts>({});

  return (seen, now) => {
    const labels = Object.keys(seen);
    const known = Object.fromEntries(labels.map((label) => [label, told[label] ?? seen[label]!]));

    labels.forEach((label) => (told[label] = now[label] ?? ''));
    requireSame(known, now);
  };
}
