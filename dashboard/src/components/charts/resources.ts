/* SPDX-License-Identifier: MIT */
import { has, lineOf, type Figure, type Line, type Past } from '../../lib/charts/history.ts';
import type { Figures } from './Charts.tsx';

/* The charts of what one server takes from its machine. */
export function resourcesOf(past: Past, server: string): Figures[] {
  const line = (name: string, of: Figure): [string, Line] => [name, lineOf(past, of, server)];
  const redis = line('Redis', 'redis_connections');

  return [
    { title: 'CPU, 100 % is one core', kind: 'percent', lines: [line('the server', 'cpu')] },
    {
      title: 'Connections',
      kind: 'count',
      lines: [line('open', 'connections'), ...(has(redis[1]) ? [redis] : [])],
    },
    { title: 'Disk space', kind: 'bytes', lines: [line('free', 'disk_free')] },
    { title: 'Disk writes', kind: 'flow', lines: [line('journal', 'disk')] },
  ];
}
