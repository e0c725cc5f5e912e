/* SPDX-License-Identifier: MIT */
import { expect, test } from 'vitest';
import type { Cluster } from '../../src/api/types.ts';
import { nextSteps, outlookText, tripsText } from '../../src/lib/cluster/zones.ts';

const cluster = (more: Partial<Cluster>) => more as Cluster;

test('a zone has the round trips to the others, whichever of the two is named first', () => {
  const three = cluster({
    round_trips: [
      { from: 'a', to: 'b', ms: 101.3 },
      { from: 'a', to: 'c', ms: 0.42 },
      { from: 'b', to: 'c', ms: 84.2 },
    ],
  });

  expect(tripsText(three, 'b')).toBe('Round trip: 101 ms to a, 84.2 ms to c');
  expect(tripsText(three, 'c')).toBe('Round trip: 0.42 ms to a, 84.2 ms to b');
  expect(tripsText(three, 'd')).toBe('');
  expect(tripsText(cluster({}), 'a')).toBe('');
});

test('of many round trips, only the longest are shown', () => {
  const trips = [...'bcdef'].map((to, i) => ({ from: 'a', to, ms: i + 1 }));

  expect(tripsText(cluster({ round_trips: trips }), 'a')).toBe(
    'Longest round trips: 2 ms to c, 3 ms to d, 4 ms to e, 5 ms to f',
  );
});

test('an outlook that is not known is no promise', () => {
  const text = (can_be_lost: boolean | null) => outlookText({ name: 'a', can_be_lost, risks: [] });

  expect(text(true)).toContain('would keep serving');
  expect(text(false)).toContain('would not keep serving');
  expect(text(null)).toContain('not known');
});

test('a risk of a zone is not repeated by a suggestion', () => {
  const risk = { code: 'voters_share_zone', text: 'of the zone' };
  const other = { code: 'two_members', text: 'other' };
  const suggestions = [{ ...risk, text: 'general' }, other];
  const zones = [{ name: 'a', can_be_lost: false, risks: [risk] }];

  expect(nextSteps(cluster({ zones, suggestions }))).toEqual([risk, other]);
  expect(nextSteps(cluster({ suggestions }))).toEqual(suggestions);
});

test('risks with the same next step name it once', () => {
  const zones = ['a', 'b'].map((name) => ({
    name,
    can_be_lost: false,
    risks: [{ code: 'replicas_share_zone', text: name, command: 'kvsctl nodes balance' }],
  }));

  expect(nextSteps(cluster({ zones })).map((s) => s.text)).toEqual(['a; b']);
});
