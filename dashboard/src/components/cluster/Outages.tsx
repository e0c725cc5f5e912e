/* SPDX-License-Identifier: MIT
 *
 * Past outages, the latest first. */
import { useSignal } from '@preact/signals';
import { now } from '../../lib/connection.ts';
import { moment, period, span } from '../../lib/format.ts';
import type { Cause, Incident } from '../../lib/cluster/outages.ts';
import { around, rangeNow, SPANS } from '../../lib/charts/range.ts';
import { pointed } from '../charts/Chart.tsx';
import { Icon } from '../Icon.tsx';

const SHOWN = 3;
const DAY = 86_400_000;

const When = ({ names, text, from, to, beganEarlier }: Cause) => (
  <p>
    <b>
      {names} {text}
    </b>{' '}
    {beganEarlier
      ? `at an unknown time. That outage ended at ${moment(to, now.value)}.`
      : `for ${span(to - from).replace(' ', '\u00a0')}, ${period(from, to, now.value)}.`}
  </p>
);

function Row({ incident: { from, to, severity, causes, effects } }: { incident: Incident }) {
  return (
    <li onPointerEnter={() => (pointed.value = from / 1000)}>
      <Icon name={severity} />
      <div>
        {causes.map((c) => (
          <When key={`${c.names} ${c.from}`} {...c} />
        ))}
        <p>
          {effects.join(' ')}
          {causes.length === 0 && ` ${period(from, to, now.value)}.`}
        </p>
      </div>
      <a href={around(from, now.value)}>Show charts</a>
    </li>
  );
}

/* Lists the outages in the time range of the charts, or in the day before its end if that is longer. */
export function Outages({ incidents }: { incidents: Incident[] }) {
  const all = useSignal(false);
  const range = rangeNow();
  const end = range.until || now.value;
  const recent = incidents.filter(
    (i) => i.from < end && i.to > end - Math.max(DAY, SPANS[range.span]!.ms),
  );

  if (recent.length === 0) {
    return null;
  }
  return (
    <section class="past">
      <h2>{range.until ? 'Outages up to the end of this time range' : 'Past outages'}</h2>
      <ul class="reasons" onPointerLeave={() => (pointed.value = null)}>
        {recent.slice(0, all.value ? undefined : SHOWN).map((i) => (
          <Row key={i.from} incident={i} />
        ))}
      </ul>
      {recent.length > SHOWN && !all.value && (
        <button class="btn bare" onClick={() => (all.value = true)}>
          Show {recent.length - SHOWN} more
        </button>
      )}
    </section>
  );
}
