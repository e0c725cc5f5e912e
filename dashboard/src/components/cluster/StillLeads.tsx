/* SPDX-License-Identifier: MIT */
import { useMap } from '../../api/servers.ts';
import { firstOf, many } from '../../lib/format.ts';
import { Icon } from '../Icon.tsx';

const NAMES_MAX = 3;

/* A drain is done when no leadership can be moved any more, which may leave some. */
export function StillLeads({ id }: { id: string | undefined }) {
  const map = useMap().data;
  const led = map?.partitions.filter((p) => p.leader === id && p.isr.length === 1) ?? [];
  const names = map?.tables.filter((t) => led.some((p) => p.table === t.id)).map((t) => t.name);
  const isDrained = map?.nodes.some((n) => n.id === id && n.state === 'draining');

  return isDrained && names?.length ? (
    <p class="harm">
      <Icon name="warn" label="Warning:" /> {id} still leads {many(led.length, 'partition')} that no
      other server can take over. Stopping it takes {firstOf(names, NAMES_MAX, 'table')} offline.
    </p>
  ) : null;
}
