/* SPDX-License-Identifier: MIT
 *
 * Takes the place of every page on a server that no longer hears from the cluster. */
import type { Removal } from '../../api/servers.ts';
import { listed } from '../../lib/format.ts';
import { Empty } from '../State.tsx';

export const Removed = ({ id, others }: Removal) => (
  <Empty title={`${id} is not part of the cluster`}>
    This dashboard asks that server, which has been removed, so you can stop its process. To see the
    cluster, use the dashboard of {listed(others, 'or')}.
  </Empty>
);
