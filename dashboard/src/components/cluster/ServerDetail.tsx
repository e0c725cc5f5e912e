/* SPDX-License-Identifier: MIT
 *
 * One storage server: its charts, and the actions of administrators. */
import { useSignal } from '@preact/signals';
import { useMemo } from 'preact/hooks';
import { useOutages } from '../../api/outages.ts';
import { useHistory } from '../../api/history.ts';
import { callJson } from '../../api/http.ts';
import { refresh, usePoll } from '../../api/poll.ts';
import { saveServer, savingText } from '../../api/snapshot.ts';
import { useMap } from '../../api/servers.ts';
import type { Job, Node } from '../../api/types.ts';
import { mayForCluster } from '../../lib/access.ts';
import { listed, moment } from '../../lib/format.ts';
import { lineOf, type Figure, type Line, type Past } from '../../lib/charts/history.ts';
import { Act } from '../Act.tsx';
import { Charts, type Figures } from '../charts/Charts.tsx';
import { Confirm } from '../Confirm.tsx';
import { CancelJob, JobProgress } from './Jobs.tsx';
import { StillLeads } from './StillLeads.tsx';
import { incidentsOf } from '../../lib/cluster/outages.ts';
import { marksOf } from '../charts/marks.ts';
import { resourcesOf } from '../charts/resources.ts';

interface Api {
  paths: Record<string, unknown>;
}

function figuresOf(past: Past, id: string): Figures[] {
  const line = (name: string, figure: Figure): [string, Line] => [name, lineOf(past, figure, id)];

  return [
    {
      title: 'Requests per second',
      kind: 'rate',
      lines: [line('reads', 'reads'), line('writes', 'writes')],
    },
    {
      title: 'Write latency',
      kind: 'ms',
      lines: [line('p99', 'write_p99'), line('p50', 'write_p50')],
    },
    {
      title: 'Read latency',
      kind: 'ms',
      lines: [line('p99', 'read_p99'), line('p50', 'read_p50')],
    },
    { title: 'Replication lag', kind: 'lag', lines: [line('all replicas', 'lag')] },
    { title: 'Memory', kind: 'bytes', lines: [line('used', 'memory')] },
    ...resourcesOf(past, id),
    { title: 'Disk sync latency', kind: 'ms', lines: [line('p99', 'sync_p99')] },
  ];
}

function JobLine({ job }: { job: Job }) {
  return (
    <div class="job">
      <div class="head">
        <p>
          {job.kind === 'remove' ? 'Being removed' : 'Being drained'}: <JobProgress job={job} />
        </p>
        <CancelJob job={job} />
      </div>
    </div>
  );
}

/* What to do about a server that is down. */
const Lost = ({ id, isMember }: { id: string; isMember: boolean }) => (
  <p class="lost">
    <b>{id} is down.</b> If its machine works, start the server again: it catches up automatically.
    If it is lost permanently, add a new server with another id, then remove this one: its replicas
    are rebuilt from those on other servers.
    {isMember && (
      <>
        {' '}
        It is also a metadata server, so finish with <code>kvsctl quorum remove {id}</code>.
      </>
    )}
  </p>
);

interface ActionsProps {
  node: Node;
  leaves: boolean; // the server is being removed, so only that job can be cancelled
  onRemove: () => void;
}

function Actions({ node, leaves, onRemove }: ActionsProps) {
  const saves = usePoll<Api>('/openapi.json', 0).data?.paths['/v1/nodes/{id}/snapshot'];
  const up = node.state !== 'fenced';
  const draining = node.state === 'draining' && !node.sidelined;

  return (
    <div class="acts">
      {up && saves !== undefined && mayForCluster('operator') && (
        <Act
          title="Makes the next start of this server faster. To copy data elsewhere, use kvsctl backup."
          onAct={async (say) => {
            for await (const saving of saveServer(node.id)) {
              if (!say(savingText(saving))) {
                break;
              }
            }
          }}
        >
          Snapshot now
        </Act>
      )}
      {up && !leaves && mayForCluster('operator') && (
        <Act
          title={
            draining
              ? 'Lets this server lead partitions again'
              : 'Moves the leaderships of this server to others, for maintenance'
          }
          onAct={() => callJson('POST', `/v1/nodes/${node.id}/${draining ? 'undrain' : 'drain'}`)}
        >
          {draining ? 'Return to service' : 'Drain'}
        </Act>
      )}
      {!leaves && mayForCluster('admin') && (
        <button class="btn danger" onClick={onRemove}>
          Remove
        </button>
      )}
    </div>
  );
}

export function ServerDetail({ node }: { node: Node }) {
  const removing = useSignal(false);
  const version = usePoll<{ version: string }>(`/v1/nodes/${node.id}/version`, 0).data?.version;
  const jobs = usePoll<{ jobs: Job[] }>('/v1/jobs');
  const running = (jobs.data?.jobs ?? []).filter(
    (j) => j.node === node.id && j.state === 'running',
  );
  const map = useMap().data;
  const isMember = map?.members.some((m) => m.id === node.id) ?? false;
  const past = useHistory(undefined, node.id).data;
  const outages = useOutages(map, past);
  const marks = useMemo(() => marksOf(incidentsOf(outages)), [outages]);
  const figures = useMemo(() => (past ? figuresOf(past, node.id) : []), [past]);

  return (
    <section>
      <div class="head">
        <p>
          {version && `Version ${version}. `}
          {node.configuration && `Configuration ${node.configuration.slice(0, 8)}. `}
          Registered {moment(node.registered_at)}, epoch {node.node_epoch}. Listens on{' '}
          {listed(node.endpoints)}.
        </p>
        <Actions
          node={node}
          leaves={running.some((j) => j.kind === 'remove')}
          onRemove={() => (removing.value = true)}
        />
      </div>
      {node.state === 'fenced' && !removing.value && <Lost id={node.id} isMember={isMember} />}
      {removing.value && (
        <Confirm
          name={node.id}
          act="Remove the server"
          keep="Keep"
          onKeep={() => (removing.value = false)}
          onAct={async () => {
            await callJson('DELETE', `/v1/nodes/${node.id}`);
            removing.value = false;
            refresh('/v1/');
          }}
        >
          <b>Remove {node.id}?</b> Its replicas are moved to other servers first
          {isMember
            ? '. It is also a metadata server, so this page then offers a last step.'
            : ', then it leaves the cluster.'}
        </Confirm>
      )}
      <StillLeads id={node.id} />
      {running.map((j) => (
        <JobLine key={j.id} job={j} />
      ))}
      {past && <Charts past={past} figures={figures} marks={marks} />}
      {!past && node.state === 'fenced' && (
        <p class="quiet">
          This server stores the data of its charts itself. They appear again when it is back.
        </p>
      )}
    </section>
  );
}
