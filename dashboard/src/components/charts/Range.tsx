/* SPDX-License-Identifier: MIT */
import type { Past } from '../../lib/charts/history.ts';
import { now } from '../../lib/connection.ts';
import { firstOf, moment } from '../../lib/format.ts';
import { rangeAddress, rangeNow, SPANS } from '../../lib/charts/range.ts';
import { go } from '../../lib/route.ts';
import { Segments } from '../Segments.tsx';

/* The time range of the charts. It is part of the address, so a link shows the same range. */
export function RangeChoice({ past }: { past: Past }) {
  const range = rangeNow();
  const { ms } = SPANS[range.span]!;
  const to = range.until || now.value;
  const later = to + ms / 2;
  const silent = [...past.servers].flatMap(([id, told]) => (told ? [] : [id]));

  return (
    <div class="range">
      <Segments
        label="Time range"
        name="span"
        value={range.span}
        options={Object.entries(SPANS).map(([span, { label }]) => [span, label])}
        onChange={(span) => go(rangeAddress({ ...range, span }))}
      />
      <a class="btn" href={rangeAddress({ ...range, until: to - ms / 2 })}>
        Earlier
      </a>
      {range.until > 0 && (
        <>
          <a class="btn" href={rangeAddress({ ...range, until: later < now.value ? later : 0 })}>
            Later
          </a>
          <a class="btn" href={rangeAddress({ ...range, until: 0 })}>
            Now
          </a>
          <span class="quiet">
            {moment(to - ms, now.value)} to {moment(to, now.value)}
          </span>
        </>
      )}
      <span class="quiet">
        {past.began && `History begins at ${moment(past.began, now.value)}. `}
        {silent.length > 0 && `No history has arrived from ${firstOf(silent, 3)}.`}
      </span>
    </div>
  );
}
