/* SPDX-License-Identifier: MIT
 *
 * What the pages say about a zone: whether it can be lost, and how far away the others are. */
import type { Cluster, Suggestion, ZoneOutlook } from '../../api/types.ts';
import { latency } from '../format.ts';

const TRIPS_MAX = 4; // for each zone; the longest are shown

export function outlookText({ can_be_lost }: ZoneOutlook): string {
  if (can_be_lost === null) {
    return 'It is not known whether the cluster would keep serving without this zone.';
  }
  return `The cluster would ${can_be_lost ? '' : 'not '}keep serving without this zone.`;
}

/* "Round trip: 101 ms to b, 84.2 ms to c", or '' if none has been measured. */
export function tripsText({ round_trips = [] }: Cluster, zone: string): string {
  const trips = round_trips
    .filter(({ from, to }) => from === zone || to === zone)
    .map(({ from, to, ms }) => ({ other: from === zone ? to : from, ms }))
    .sort((a, b) => b.ms - a.ms);
  const texts = trips
    .slice(0, TRIPS_MAX)
    .sort((a, b) => a.other.localeCompare(b.other, 'en', { numeric: true }))
    .map(({ other, ms }) => `${latency(ms)} to ${other}`);

  if (texts.length === 0) {
    return '';
  }
  return `${trips.length > TRIPS_MAX ? 'Longest round trips' : 'Round trip'}: ${texts.join(', ')}`;
}

/* The risks of the zones replace the suggestions with the same codes, which say less. Risks with
 * the same next step become one. */
export function nextSteps({ zones = [], suggestions = [] }: Cluster): Suggestion[] {
  const byStep = new Map<string | undefined, Suggestion>();

  for (const risk of zones.flatMap((zone) => zone.risks)) {
    const step = risk.command ?? risk.advice;
    const same = byStep.get(step);

    byStep.set(step, same ? { ...same, text: `${same.text}; ${risk.text}` } : risk);
  }
  const risks = [...byStep.values()];

  return [...risks, ...suggestions.filter((s) => !risks.some((r) => r.code === s.code))];
}
