/* SPDX-License-Identifier: MIT
 *
 * Recent events as users see them: similar ones are combined. Outages are shown separately
 * (outages.ts). */
import type { Event } from '../../api/types.ts';
import { firstOf } from '../format.ts';

export interface Story extends Event {
  also: string[]; // other subjects with the same event at about the same time
}

const NAMES_MAX = 3;
const KINDS: Record<string, string> = { table: 'Table', setting: 'Setting' };
const PLURAL: Record<string, string> = { was: 'were', has: 'have', is: 'are' };

const pluralOf = (text: string): string =>
  text.replace(/^\w+/, (verb) => PLURAL[verb] ?? verb).replace(/\bits\b/, 'their');

/* "Tables orders and users" "were created" */
export function toldOf({ kind = '', subject, also, text }: Story): [who: string, what: string] {
  const label = KINDS[kind];
  const names = firstOf([subject, ...also].sort(), NAMES_MAX);

  return also.length === 0
    ? [label ? `${label} ${names}` : names, text]
    : [label ? `${label}s ${names}` : names, pluralOf(text)];
}

const OF_OUTAGES = /^(has stopped sending|is (back|active)$|has (no |a |new )?leaders? for )/;
const LOAD_TEST = /^load-test-[0-9a-f]{8}$/;
const SAME_TIME_MS = 60_000;

/* Newest first, without what load tests do to their own tables. Events that follow each other
 * closely are combined, for example the creation of a thousand tables. */
export function storiesOf(events: Event[]): Story[] {
  const stories: Story[] = [];
  const open = new Map<string, { story: Story; subjects: Set<string>; oldest: number }>();
  const told = events
    .filter((e) => !OF_OUTAGES.test(e.text) && !LOAD_TEST.test(e.subject))
    .sort((a, b) => b.at - a.at || b.id - a.id);

  for (const e of told) {
    const key = `${e.kind} ${e.severity} ${e.text}`;
    const same = open.get(key);

    if (same && same.oldest - e.at < SAME_TIME_MS) {
      same.oldest = e.at;
      if (!same.subjects.has(e.subject)) {
        same.subjects.add(e.subject);
        same.story.also.push(e.subject);
      }
    } else {
      const story = { ...e, also: [] };

      open.set(key, { story, subjects: new Set([e.subject]), oldest: e.at });
      stories.push(story);
    }
  }
  return stories;
}
