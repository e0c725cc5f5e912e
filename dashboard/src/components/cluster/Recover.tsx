/* SPDX-License-Identifier: MIT
 *
 * Actions for one partition: moving its replicas, and electing one that is out of sync. */
import { useSignal } from '@preact/signals';
import { useState } from 'preact/hooks';
import { callJson } from '../../api/http.ts';
import type { Partitions } from '../../api/partitions.ts';
import { refresh } from '../../api/poll.ts';
import { useMap } from '../../api/servers.ts';
import type { Node, ReplicaStatus } from '../../api/types.ts';
import { may } from '../../lib/access.ts';
import { useAsSeen, useFirst } from '../../lib/asSeen.ts';
import type { Partition } from '../../lib/cluster/map.ts';
import { count, listed } from '../../lib/format.ts';
import { Confirm } from '../Confirm.tsx';
import { Form } from '../Form.tsx';

interface Props {
  partition: Partition;
  replicas: ReplicaStatus[];
}

const path = (p: Partition, what: string) => `/v1/tables/${p.table}/partitions/${p.index}/${what}`;

const NOTES = { active: '', draining: ', draining', fenced: ', down', removed: ', removed' };

function Move({ p, nodes, onDone }: { p: Partition; nodes: Node[]; onDone: () => void }) {
  const [chosen, setChosen] = useState(p.replicas);
  const seen = useFirst(p.replicas);
  const asSeen = useAsSeen();
  const twice = new Set(chosen).size < chosen.length;
  const same = chosen.join() === p.replicas.join();

  return (
    <Form
      act="Move"
      barred={twice || same}
      close="Cancel"
      onAct={async () => {
        const { partitions } = await callJson<Partitions>(
          'GET',
          `/v1/tables/${p.table}/partitions`,
        );
        const facts = (ids: string[] = []) => ({ 'The list of replicas': ids.join(', ') });

        asSeen(facts(seen), facts(partitions.find(({ id }) => id === p.index)?.replicas));
        await callJson('POST', path(p, 'reassign'), { json: { replicas: chosen } });
        refresh('/v1/');
        onDone();
      }}
      onClose={onDone}
    >
      <div class="places">
        {chosen.map((id, i) => (
          <label key={i}>
            <span>{i === 0 ? 'Preferred leader' : `Replica ${i + 1}`}</span>
            <select
              value={id}
              onChange={(e) => {
                const to = e.currentTarget.value;

                setChosen(chosen.map((other, at) => (at === i ? to : other)));
              }}
            >
              {nodes
                .filter((n) => n.state === 'active' || p.replicas.includes(n.id))
                .map((n) => (
                  <option key={n.id} value={n.id}>
                    {n.id}
                    {n.rack && `, zone ${n.rack}`}
                    {NOTES[n.state]}
                  </option>
                ))}
            </select>
          </label>
        ))}
      </div>
      <p class="quiet">
        {twice
          ? 'Each replica must be on a different server.'
          : 'New replicas catch up before old ones are removed. The partition stays available.'}
      </p>
    </Form>
  );
}

/* Elects a replica that is out of sync. Even the one with the most records may lack writes that
 * only the lost servers had. */
function Elect({ p, able, onDone }: { p: Partition; able: ReplicaStatus[]; onDone: () => void }) {
  const best = able.reduce((a, b) => ((b.leo ?? 0) > (a.leo ?? 0) ? b : a));
  const [node, setNode] = useState(best.node);
  const whole = p.elr.length > 0 ? listed(p.elr) : 'servers that are down';

  return (
    <Confirm
      name={p.name}
      act={`Elect ${node}`}
      keep="Wait"
      onKeep={onDone}
      onAct={async () => {
        await callJson('POST', path(p, 'elect-unclean'), {
          json: { node, accept_data_loss: true },
        });
        refresh('/v1/');
        onDone();
      }}
    >
      <b>Elect an out-of-sync replica as leader?</b> Writes that exist only on {whole} will be lost
      permanently. If you can start a server that has them, do that instead.
      {able.map((r) => (
        <label key={r.node}>
          <input
            type="radio"
            name="node"
            checked={r.node === node}
            onChange={() => setNode(r.node)}
          />{' '}
          {r.node}, {count(r.leo ?? 0)} records
        </label>
      ))}
    </Confirm>
  );
}

export function Recover({ partition: p, replicas }: Props) {
  const map = useMap().data;
  const nodes = map?.nodes ?? [];
  const mode = useSignal<'' | 'move' | 'elect'>('');
  const done = () => (mode.value = '');
  const able = replicas.filter((r) => r.leo !== undefined);

  /* Both changes need a metadata leader. */
  if (!may('operator', p.table) || map?.responses) {
    return null;
  }
  if (mode.value === 'move') {
    return <Move p={p} nodes={nodes} onDone={done} />;
  }
  if (mode.value === 'elect') {
    return <Elect p={p} able={able} onDone={done} />;
  }
  return (
    <div class="acts">
      {p.adding.length > 0 ? (
        <a class="btn" href="#jobs">
          Being moved: show jobs
        </a>
      ) : (
        p.leader && (
          <button class="btn bare small" onClick={() => (mode.value = 'move')}>
            Move replicas
          </button>
        )
      )}
      {p.leader === null && able.length > 0 && may('admin', p.table) && (
        <button class="btn danger" onClick={() => (mode.value = 'elect')}>
          Elect an out-of-sync replica
        </button>
      )}
    </div>
  );
}
