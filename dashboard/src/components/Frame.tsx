/* SPDX-License-Identifier: MIT
 *
 * The frame of every page: navigation, the clock, and the banner that shows how old the values are.
 */
import { effect, useSignal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { session, signOut, warnings } from '../api/http.ts';
import { refresh, usePoll, type Answer } from '../api/poll.ts';
import { useQuorum, useRemoval } from '../api/servers.ts';
import type { Cluster, Quorum, Role, Severity } from '../api/types.ts';
import { mayForCluster } from '../lib/access.ts';
import { downMembers } from '../lib/cluster/map.ts';
import { now, stale } from '../lib/connection.ts';
import { clock, short, span } from '../lib/format.ts';
import { subjectsOf, troubledServers } from '../lib/cluster/health.ts';
import { route } from '../lib/route.ts';
import { theme, toggleTheme } from '../lib/theme.ts';
import { useAction } from '../lib/action.ts';
import { Removed } from './cluster/Removed.tsx';
import { Icon, Mark } from './Icon.tsx';
import { Search } from './Search.tsx';
import { Trouble } from './State.tsx';
import { Warnings } from './Warnings.tsx';
import { Works } from './Works.tsx';

const GROUPS: [string, string][][] = [
  [['overview', 'Overview']],
  [
    ['metadata', 'Metadata servers'],
    ['storage', 'Storage servers'],
    ['tables', 'Tables'],
    ['partitions', 'Partitions'],
    ['jobs', 'Jobs'],
    ['archive', 'Archive'],
    ['encryption', 'Encryption'],
  ],
  [
    ['items', 'Items'],
    ['console', 'Redis console'],
    ['requests', 'Slow requests'],
    ['mockdata', 'Mock data'],
    ['load', 'Load test'],
  ],
  [
    ['configuration', 'Settings'],
    ['plugins', 'Plugins'],
    ['users', 'Users'],
  ],
];

/* Pages that need a role, because they show keys of requests or names of users. */
const NEEDS: Record<string, Role> = { requests: 'operator', users: 'admin' };

const groups = () =>
  GROUPS.map((group) => group.filter(([page]) => mayForCluster(NEEDS[page] ?? 'viewer')));

const TYPING = 'input, textarea, select';

/* "/" and Ctrl-K open the search, except that "/" is an ordinary character in a field. */
function useSearchKeys(open: () => void): void {
  useEffect(() => {
    const press = (e: KeyboardEvent) => {
      const slash = e.key === '/' && !(e.target as Element).matches(TYPING);

      if (slash || ((e.ctrlKey || e.metaKey) && e.key === 'k')) {
        e.preventDefault();
        open();
      }
    };

    addEventListener('keydown', press);
    return () => removeEventListener('keydown', press);
  }, []);
}

/* The number of things on a page that need attention, as the overview counts them. */
function troubles(
  page: string,
  c: Cluster | undefined,
  q: Quorum | undefined,
): { n: number; severity: Severity } {
  const none = { n: 0, severity: 'info' } as const;

  if (page === 'metadata') {
    const { length } = downMembers(q);

    return q?.leader === null
      ? { n: Math.max(1, length), severity: 'bad' }
      : { n: length, severity: 'warn' };
  }
  if (!c) {
    return none;
  }
  if (q?.leader === null && (page === 'storage' || page === 'partitions')) {
    return none; // these counts are from before the leader was lost
  }
  if (page === 'storage') {
    return troubledServers(c);
  }
  if (page === 'partitions') {
    const p = c.partitions;
    const refuse = Math.max(p.offline, p.under_min_isr);
    /* If servers are down, under-replicated partitions are only an effect, and are not counted. */
    const behind = troubledServers(c).n > 0 ? 0 : p.under_replicated - p.moving;

    return refuse > 0 ? { n: refuse, severity: 'bad' } : { n: behind, severity: 'warn' };
  }
  if (page === 'archive') {
    return { n: subjectsOf(c, 'archive_late', 'archive_forked').length, severity: 'warn' };
  }
  return page === 'jobs' ? { ...none, n: c.jobs_running ?? 0 } : none;
}

function Links({ cluster }: { cluster: Cluster | undefined }) {
  const { data } = useQuorum();
  const quorum = cluster && data;

  return (
    <nav aria-label="Pages">
      {groups().map((group) => (
        <ul key={group[0]![0]}>
          {group.map(([page, title]) => {
            const { n, severity } = troubles(page, cluster, quorum);

            return (
              <li key={page}>
                <a href={`#${page}`} aria-current={route.value.page === page ? 'page' : undefined}>
                  {title}
                  {n > 0 && (
                    <small>
                      <Icon
                        name={severity}
                        label={severity === 'info' ? 'running:' : 'need attention:'}
                      />
                      {short(n)}
                    </small>
                  )}
                </a>
              </li>
            );
          })}
        </ul>
      ))}
    </nav>
  );
}

function Live({ answer }: { answer: Answer<Cluster> }) {
  const name = session.value?.cluster || answer.data?.name || 'cluster';
  const word = stale.value
    ? 'last update'
    : answer.data
      ? 'updated'
      : answer.error
        ? 'not responding'
        : 'connecting';

  return (
    <p class="live">
      {name},{' '}
      <span class="clock">
        {word} {answer.data && clock(stale.value || now.value)}
      </span>
    </p>
  );
}

function Banner() {
  const passed = useSignal(0);

  useEffect(() => {
    const timer = setInterval(() => (passed.value = Date.now()), 1000);

    return () => clearInterval(timer);
  }, []);
  if (!stale.value) {
    return null;
  }
  return (
    <div class="banner" role="status">
      <Icon name="warn" />
      <span>
        <b>
          The cluster has not responded for {span(Math.max(passed.value, Date.now()) - stale.value)}
          .
        </b>{' '}
        These values are from {clock(stale.value)}. Retrying.
      </span>
      <button class="btn bare" onClick={() => refresh()}>
        Retry now
      </button>
    </div>
  );
}

effect(() => {
  document.documentElement.dataset.state = stale.value ? 'stale' : 'live';
});

export function Frame({ children }: { children: ComponentChildren }) {
  const answer = usePoll<Cluster>('/v1/cluster');
  const removal = useRemoval();
  const open = useSignal(false);
  const searching = useSignal(false);
  const leaving = useAction();
  const main = useRef<HTMLElement>(null);
  const page = route.value.page;

  useSearchKeys(() => (searching.value = true));
  useEffect(() => {
    stale.value = answer.error && answer.data ? answer.at : 0;
  }, [answer]);
  useEffect(() => {
    open.value = false;
    scrollTo(0, 0);
  }, [page]);
  return (
    <div class="frame">
      <a
        class="skip"
        href={`#${page}`}
        onClick={(e) => {
          e.preventDefault();
          main.current?.focus();
        }}
      >
        Skip to the content
      </a>
      <div class={`side ${open.value ? 'open' : ''}`}>
        <a class="brand" href="#overview">
          <Mark size={24} />
          <b>kvs</b>
        </a>
        <Live answer={answer} />
        <button
          class="btn bare menu"
          aria-expanded={open.value}
          onClick={() => (open.value = !open.value)}
        >
          <Icon name="lines" />
          Menu
        </button>
        <button class="btn find-all" onClick={() => (searching.value = true)}>
          Search <kbd>/</kbd>
        </button>
        <Links cluster={removal ? undefined : answer.data} />
        <div class="foot">
          <button
            class="btn bare"
            title={`${session.value?.name}, ${session.value?.role}`}
            disabled={leaving.busy}
            onClick={() => void leaving.run(signOut)}
          >
            Sign out
          </button>
          <button class="btn bare" onClick={toggleTheme}>
            <Icon name="theme" />
            <span>{theme.value === 'dark' ? 'Dark' : 'Light'}</span>
          </button>
        </div>
        <Trouble error={leaving.error} />
      </div>
      <main ref={main} tabIndex={-1}>
        <Banner />
        <Warnings texts={warnings.value} onClose={() => (warnings.value = [])} />
        <Works />
        <article>{removal ? <Removed {...removal} /> : children}</article>
      </main>
      {searching.value && (
        <Search pages={groups().flat()} onClose={() => (searching.value = false)} />
      )}
    </div>
  );
}
