/* SPDX-License-Identifier: MIT
 *
 * The metadata servers: whether they agree, and which one leads. */
import { callJson } from '../api/http.ts';
import { useQuorum } from '../api/servers.ts';
import type { Quorum } from '../api/types.ts';
import { Act } from '../components/Act.tsx';
import { FinishRemoval, useHalfRemoved } from '../components/cluster/FinishRemoval.tsx';
import { Head } from '../components/Head.tsx';
import { Health } from '../components/Icon.tsx';
import { Loaded } from '../components/State.tsx';
import { mayForCluster } from '../lib/access.ts';
import { downMembers } from '../lib/cluster/map.ts';
import { count, listed, many } from '../lib/format.ts';

type Member = Quorum['members'][number];

function roleOf(m: Member, q: Quorum): string {
  if (m.online === false) {
    return 'Down';
  }
  if (m.stalled) {
    return 'Stalled';
  }
  if (q.leader === null) {
    return m.online || m.id === q.id ? 'Looking for a leader' : 'Unknown';
  }
  if (m.online === null) {
    return 'Unknown';
  }
  return m.role === 'voter' ? 'Follower' : 'Standby';
}

/* Without a leader, some cells are empty: only the leader knows the state of the other servers. */
function Row({ member: m, quorum: q }: { member: Member; quorum: Quorum }) {
  const leads = m.id === q.leader;
  const down = m.online === false && !leads;
  const behind = m.match_index === null ? null : Math.max(0, q.last_index - m.match_index);

  return (
    <tr>
      <td>
        <b>{m.id}</b>
        <small>{m.address}</small>
      </td>
      <td>
        <Health
          severity={down || m.stalled ? 'warn' : roleOf(m, q) === 'Unknown' ? 'unknown' : 'info'}
        />{' '}
        {leads ? <b>Leader</b> : roleOf(m, q)}
      </td>
      <td class="num" data-l="Term">
        {down || m.online === null || (q.leader === null && m.id !== q.id) ? '' : q.term}
      </td>
      <td class="num" data-l="Last entry">
        {m.match_index === null ? '' : count(leads ? q.last_index : m.match_index)}
      </td>
      <td class={`num ${behind && behind > 1000 ? 'warn' : ''}`} data-l="Entries behind">
        {leads || behind === null ? '' : count(behind)}
      </td>
      <td class="num" data-l="Version">
        {m.version}
      </td>
    </tr>
  );
}

function summary(q: Quorum): string {
  const down = downMembers(q).length;
  const unknown = q.members.filter((m) => m.online === null).map((m) => m.id);

  if (q.leader === null) {
    return `No leader${down > 0 ? `: ${down} of ${many(q.members.length, 'server')} ${down === 1 ? 'is' : 'are'} down` : ''}. Until a majority of these servers reach each other, no server takes over for a failed one, and tables and settings cannot be changed.`;
  }
  if (unknown.length > 0) {
    return `${q.leader} is the leader, but has not responded yet. The state of ${listed(unknown)} is unknown.`;
  }
  return down > 0
    ? `${q.leader} is the leader. ${down} of ${many(q.members.length, 'server')} ${down === 1 ? 'is' : 'are'} down.`
    : q.members.length === 1
      ? 'A single server.'
      : `All ${q.members.length} servers are up. ${q.leader} is the leader, term ${q.term}.`;
}

export function Metadata() {
  const answer = useQuorum();
  const q = answer.data;
  const halfRemoved = useHalfRemoved();

  return (
    <>
      <Head title="Metadata servers" text={q && summary(q)}>
        {q?.leader &&
          q.members.filter((m) => m.role === 'voter').length > 1 &&
          mayForCluster('admin') && (
            <Act onAct={() => callJson('POST', '/v1/quorum/transfer', { json: {} })}>
              Transfer leadership
            </Act>
          )}
      </Head>
      <Loaded answer={answer}>
        {(quorum) => (
          <table>
            <thead>
              <tr>
                <th>Server</th>
                <th>Role</th>
                <th class="num">Term</th>
                <th class="num">Last entry</th>
                <th class="num">Entries behind</th>
                <th class="num">Version</th>
              </tr>
            </thead>
            <tbody>
              {quorum.members.map((m) => (
                <Row key={m.id} member={m} quorum={quorum} />
              ))}
            </tbody>
          </table>
        )}
      </Loaded>
      {halfRemoved?.map((id) => (
        <FinishRemoval key={id} id={id} />
      ))}
    </>
  );
}
