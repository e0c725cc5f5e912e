/* SPDX-License-Identifier: MIT
 *
 * The last step of the removal of a server that has both roles. */
import { useSignal } from '@preact/signals';
import { callJson } from '../../api/http.ts';
import { refresh, usePoll } from '../../api/poll.ts';
import { useMap } from '../../api/servers.ts';
import type { Job, Quorum } from '../../api/types.ts';
import { mayForCluster } from '../../lib/access.ts';
import { Confirm } from '../Confirm.tsx';
import { Icon } from '../Icon.tsx';

/* The servers that hold no items any more, but are still members of the metadata quorum. Returns
 * undefined while that is not known. */
export function useHalfRemoved(): string[] | undefined {
  const quorum = usePoll<Quorum>('/v1/quorum').data;
  const jobs = usePoll<{ jobs: Job[] }>('/v1/jobs').data?.jobs;
  const nodes = useMap().data?.nodes;

  if (!quorum || !jobs || !nodes) {
    return undefined;
  }
  return quorum.members
    .map((m) => m.id)
    .filter((id) => jobs.some((j) => j.kind === 'remove' && j.node === id && j.state === 'done'))
    .filter((id) => !nodes.some((n) => n.id === id && n.state !== 'removed'));
}

export function FinishRemoval({ id }: { id: string }) {
  const asks = useSignal(false);

  return (
    <section>
      <p class="harm">
        <Icon name="warn" label="Warning:" /> <b>{id} is still a metadata server.</b> It holds no
        items any more, but if you stop it now, the quorum counts it as a failed member.
      </p>
      {asks.value ? (
        <Confirm
          name={id}
          act="Remove it from the quorum"
          keep="Keep"
          onKeep={() => (asks.value = false)}
          onAct={async () => {
            await callJson('DELETE', `/v1/quorum/members/${id}`);
            refresh('/v1/');
          }}
        >
          <b>Remove {id} from the metadata quorum?</b> The quorum needs three other servers to
          survive the failure of one.
        </Confirm>
      ) : (
        mayForCluster('admin') && (
          <button class="btn" onClick={() => (asks.value = true)}>
            Finish the removal
          </button>
        )
      )}
    </section>
  );
}
