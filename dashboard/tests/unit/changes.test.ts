import { expect, test } from 'vitest';
import { follow, type Follower } from '../../src/api/changes.ts';
import { Problem } from '../../src/api/http.ts';

type Answer = { changes: unknown[]; next: string } | Problem;

/* Plays these answers, then ends. Returns what was asked, and how often the page was refreshed. */
async function play(answers: Answer[], more: Partial<Follower> = {}) {
  const asked: string[] = [];
  const pauses: number[] = [];
  const doubts: number[] = [];
  let refreshed = 0;

  await follow('notes', {
    ask: (path) => {
      const answer = answers[asked.length]!;

      asked.push(path.replace('/v1/tables/notes/changes?values=false', ''));
      return answer instanceof Problem ? Promise.reject(answer) : Promise.resolve(answer);
    },
    pause: (ms) => {
      pauses.push(ms);
      return Promise.resolve();
    },
    hidden: () => false,
    ended: () => asked.length >= answers.length,
    onChange: () => refreshed++,
    onDoubt: (until) => doubts.push(until),
    ...more,
  });
  return { asked, pauses, doubts, refreshed };
}

test('waits behind its cursor, and refreshes when something changed', async () => {
  const { asked, refreshed } = await play([
    { changes: [], next: 'a' },
    { changes: [], next: 'b' },
    { changes: [{}, {}], next: 'c' },
    { changes: [], next: 'd' },
  ]);

  expect(asked).toEqual(['', '&wait=10s&after=a', '&wait=10s&after=b', '&wait=10s&after=c']);
  expect(refreshed).toBe(1);
});

test('begins again after a failure, later', async () => {
  const gone = new Problem({ status: 410, code: 'changes_gone' });
  const { asked, pauses, doubts } = await play([
    { changes: [], next: 'a' },
    gone,
    { changes: [], next: 'b' },
  ]);

  expect(asked).toEqual(['', '&wait=10s&after=a', '']);
  expect(pauses).toEqual([10_000]);
  expect(doubts).toEqual([Infinity, expect.toSatisfy((until) => until > 0 && until < Infinity)]);
});

test('keeps its cursor while the network is cut, and then skips the backlog', async () => {
  const { asked, doubts, refreshed } = await play([
    { changes: [], next: 'a' },
    new Problem({ code: 'no_answer' }),
    { changes: [{}], next: 'b' },
    { changes: [], next: 'z' },
    { changes: [], next: 'z' },
  ]);

  expect(asked).toEqual(['', '&wait=10s&after=a', '&after=a', '', '&wait=10s&after=z']);
  expect([doubts, refreshed]).toEqual([[Infinity, 0], 1]);
});

test('ends with the table, and with servers that know no changes', async () => {
  const { asked } = await play([
    new Problem({ status: 404, code: 'not_found' }),
    { changes: [], next: 'a' },
  ]);

  expect(asked).toEqual(['']);
});
