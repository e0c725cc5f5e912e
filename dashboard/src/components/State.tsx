/* SPDX-License-Identifier: MIT
 *
 * What a page shows when it has no data: loading, empty, error. */
import type { ComponentChildren } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { Problem } from '../api/http.ts';
import { refresh, type Answer } from '../api/poll.ts';
import { stale } from '../lib/connection.ts';
import { clock, sentence } from '../lib/format.ts';
import { inLabels } from '../lib/terms.ts';
import { Icon } from './Icon.tsx';

const GHOSTS_AFTER_MS = 200;

/* Grey bars that appear only if loading takes long enough to notice. */
export function Loading() {
  const [shown, setShown] = useState(false);

  useEffect(() => {
    const timer = setTimeout(() => setShown(true), GHOSTS_AFTER_MS);

    return () => clearTimeout(timer);
  }, []);
  return (
    <div aria-busy="true">
      {shown &&
        Array.from({ length: 10 }, (_, i) => (
          <div class="ghost" key={i}>
            <i />
            <i />
            <i />
          </div>
        ))}
    </div>
  );
}

export function Empty({
  title,
  children,
  act,
}: {
  title: string;
  children?: ComponentChildren;
  act?: ComponentChildren;
}) {
  return (
    <div class="blank">
      <h2>{title}</h2>
      {children && <p>{children}</p>}
      {act && <div class="acts">{act}</div>}
    </div>
  );
}

/* By the code of the problem: what still works, and where to look. */
const ADVICE: Record<string, { title: string; text: string; page?: string; act?: string }> = {
  no_leader: {
    title: 'There is no leader right now',
    text: 'Another server takes over within seconds, unless too many are down. The overview says which servers are missing.',
    page: '#overview',
    act: 'Show the overview',
  },
  no_answer: {
    title: 'The dashboard server is not responding',
    text: 'Clients do not need it to reach the cluster. Check that the dashboard is running and that this machine is online.',
  },
  peer_unreachable: {
    title: 'The cluster is not responding',
    text: 'The dashboard is running, but cannot reach any server of the cluster.',
  },
  node_unreachable: {
    title: 'No storage server is responding',
    text: 'You can read and write items again when one is back.',
    page: '#storage',
    act: 'Show storage servers',
  },
  index_building: {
    title: 'The index is being built',
    text: 'Existing items are still being added. Results appear here when it is complete.',
  },
  index_not_found: {
    title: 'There is no such index',
    text: 'The table has no index with this name. It may have been removed.',
  },
  forbidden: {
    title: 'Your role does not allow this',
    text: 'Ask an administrator for another role.',
  },
};

export function Failed({ error, onRetry = refresh }: { error: Problem; onRetry?: () => void }) {
  const advice = ADVICE[error.code];

  return (
    <div class="blank" role="alert">
      <h2>
        <Icon name="bad" /> {advice?.title ?? 'This could not be loaded'}
      </h2>
      <p>{advice?.text ?? error.message}</p>
      <div class="acts">
        <button class="btn" onClick={() => onRetry()}>
          Try again
        </button>
        {advice?.page && (
          <a class="btn" href={advice.page}>
            {advice.act}
          </a>
        )}
      </div>
      <Small error={error} />
    </div>
  );
}

function Small({ error }: { error: Problem }) {
  const parts = [error.status || '', error.code, error.request && `request ${error.request}`];

  return <p class="faint">{parts.filter(Boolean).join(' · ')}</p>;
}

/* Messages that replace those of the server, by code. */
const REFUSALS: Record<string, { text: string; page?: string; act?: string }> = {
  already_exists: { text: 'This name already exists. Choose another one.' },
  invalid_backup: {
    text: 'This file is not a complete backup of a table. Nothing was restored.',
  },
  last_replica: {
    text: 'This server has the last complete replica of a partition. Start it, or elect another leader for that partition first. If there is no other replica, delete the table and restore it from a backup.',
    page: '#partitions?show=offline',
    act: 'Show partitions without a leader',
  },
  not_enough_nodes: {
    text: 'There are too few storage servers for the replicas. Start another one first.',
  },
  not_enough_replicas: {
    text: 'Too few replicas are in sync. This works again when the servers that are down are back.',
    page: '#storage',
    act: 'Show storage servers',
  },
  memory_limit: {
    text: 'A storage server has reached its memory limit. Delete items, add a server, or raise memory_limit.',
    page: '#storage',
    act: 'Show storage servers',
  },
  no_space: {
    text: 'The disk of a storage server is full. Free up some space, or delete items.',
    page: '#storage',
    act: 'Show storage servers',
  },
  table_full: {
    text: 'The table has reached its limit. Delete items, or raise the limit of the table.',
  },
};

interface TroubleProps {
  error: Problem | undefined;
  text?: string; // replaces the message of the server
  children?: ComponentChildren; // what can be done about it
}

/* The error of an action, next to the button that started it. */
export function Trouble({ error, text, children }: TroubleProps) {
  if (!error) {
    return null;
  }
  const known = REFUSALS[error.code];

  return (
    <div class="trouble" role="alert">
      <Icon name="bad" />
      <div>
        <p>
          {text ?? known?.text ?? sentence(inLabels(error.message))}
          {error.outcome === 'unknown' &&
            ' The change may or may not have happened: check before you try again.'}
        </p>
        {(children || known?.page) && (
          <div class="acts">
            {children}
            {known?.page && (
              <a class="btn" href={known.page}>
                {known.act}
              </a>
            )}
          </div>
        )}
        <Small error={error} />
      </div>
    </div>
  );
}

/* Shows the children once there is data, and until then what is missing and why. If the whole
 * cluster does not respond, the frame says that the data is old. */
export function Loaded<T>({
  answer,
  children,
}: {
  answer: Answer<T>;
  children: (data: T) => ComponentChildren;
}) {
  if (answer.data !== undefined) {
    return (
      <>
        {answer.error && !stale.value && (
          <p class="harm">
            <Icon name="warn" label="Warning:" /> These values are from {clock(answer.at)}, and
            could not be updated.
          </p>
        )}
        {children(answer.data)}
      </>
    );
  }
  return answer.error ? <Failed error={answer.error} /> : <Loading />;
}
