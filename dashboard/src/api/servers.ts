/* SPDX-License-Identifier: MIT
 *
 * The servers and the map. The metadata leader knows which servers are up. Without a leader, the map
 * stays as it was, so each server is asked, and the map is corrected by the responses. */
import { useMemo } from 'preact/hooks';
import { asResponding, nodeAsResponding } from '../lib/cluster/leaderless.ts';
import { call, callJson, type Problem } from './http.ts';
import { usePoll, type Answer } from './poll.ts';
import type { ClusterMap, Node, Quorum, Responses } from './types.ts';

const NONE_YET: Responses = new Map();

/* Only these statuses say that the dashboard has tried to reach a server. */
const isSilence = (problem: Problem) => problem.status === 503 || problem.status === 504;

async function responsesOf(ids: string[]): Promise<Responses> {
  const responses: Responses = new Map();

  await Promise.all(
    ids.map((id) =>
      call('GET', `/v1/nodes/${id}/version`).then(
        () => responses.set(id, true),
        (problem: Problem) => isSilence(problem) && responses.set(id, false),
      ),
    ),
  );
  return responses;
}

/* Returns undefined while there is a leader. */
function useResponses(): Responses | undefined {
  const quorum = usePoll<Quorum>('/v1/quorum').data;
  const isLeaderless = quorum?.leader === null;
  const map = usePoll<ClusterMap>(isLeaderless ? '/v1/metadata' : null).data;
  const nodes = map?.nodes.filter((n) => n.state !== 'removed') ?? [];
  const ids = isLeaderless ? [...new Set([...quorum.members, ...nodes].map((s) => s.id))] : [];
  const { data, at } = usePoll(isLeaderless ? `up ${ids.join(' ')}` : null, 3000, () =>
    responsesOf(ids),
  );
  const since = useMemo(Date.now, [isLeaderless]); // earlier responses may be of another outage

  return isLeaderless ? (data && at > since - 5000 ? data : NONE_YET) : undefined;
}

function useCorrected<T>(path: string, correct: (data: T, responses: Responses) => T): Answer<T> {
  const answer = usePoll<T>(path);
  const responses = useResponses();
  const data = useMemo(
    () => (answer.data && responses ? correct(answer.data, responses) : answer.data),
    [answer.data, responses],
  );

  return { ...answer, data };
}

export const useMap = () => useCorrected<ClusterMap>('/v1/metadata', asResponding);

export const useNodes = () =>
  useCorrected<{ nodes: Node[] }>('/v1/nodes', ({ nodes }, responses) => ({
    nodes: nodes.map((n) => nodeAsResponding(n, responses)),
  }));

/* Only the leader knows the state of the members. While it does not respond, that is unknown. */
export function useQuorum(): Answer<Quorum> {
  const own = useCorrected<Quorum>('/v1/quorum', (quorum, responses) => ({
    ...quorum,
    members: quorum.members.map((m) => ({ ...m, online: responses.get(m.id) ?? null })),
  }));
  const { id, leader, term } = own.data ?? {};
  const { data, error } = usePoll<Quorum>(
    leader && leader !== id ? `/v1/nodes/${leader}/quorum` : null,
  );

  return data && !error && data.leader === leader && data.term === term ? { ...own, data } : own;
}

export interface Removal {
  id: string;
  others: string[]; // the members
}

const removalIn = ({ members }: Quorum, id: string): Removal | null =>
  members.length === 0 || members.some((m) => m.id === id)
    ? null
    : { id, others: members.map((m) => m.id) };

function askMembers(id: string, others: string[]): Promise<Removal | null> {
  const told = others.map(async (other) => {
    const quorum = await callJson<Quorum>('GET', `/v1/nodes/${other}/quorum`);

    return quorum.leader ? removalIn(quorum, id) : Promise.reject(new Error('no leader'));
  });

  return Promise.any(told).catch(() => null);
}

/* Whether the server that this dashboard asks was removed from the quorum. Often nobody has told it,
 * and it only misses its leader. */
export function useRemoval(): Removal | null {
  const own = usePoll<Quorum>('/v1/quorum').data;
  const responses = useResponses();
  const others = (own?.members ?? []).flatMap(({ id }) =>
    id !== own?.id && responses?.get(id) ? [id] : [],
  );
  const asked = usePoll(others.length > 0 ? `members of ${others.join(' ')}` : null, 3000, () =>
    askMembers(own!.id, others),
  );

  return (own?.leader === null && (removalIn(own, own.id) ?? asked.data)) || null;
}
