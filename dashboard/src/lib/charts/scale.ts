/* SPDX-License-Identifier: MIT
 *
 * Positions of values on an axis. */

/* Places a number of missing records, from 0 to 10 M, on an axis from 0 to 1: linear up to 1 k,
 * then one step for each power of ten. */
export function behind(records: number): number {
  return records < 1000 ? records / 5000 : Math.min(1, 0.2 + 0.2 * Math.log10(records / 1000));
}

export interface Axis {
  marks: number[];
  at: (value: number) => number; // from 0 to 1
}

export const linear = (marks: number[]): Axis => ({ marks, at: (v) => v / marks.at(-1)! });

/* For percentages of a whole. A cache may briefly exceed its limit; its line stays at the top. */
export function shareAxis(values: number[]): Axis {
  const round = ticks(Math.max(3, ...values));
  const { marks, at } = linear(round.at(-1)! > 100 ? [50, 100] : round);

  return { marks, at: (v) => Math.min(1, at(v)) };
}

const LINEAR_RATIO_MAX = 100;

/* Latencies that are far apart get a logarithmic axis, so that small values stay readable next to a
 * pause of seconds. */
export function latencyAxis(values: number[]): Axis {
  const measured = values.filter((ms) => ms > 0);
  const [least, most] = [Math.min(...measured), Math.max(...measured)];

  if (measured.length === 0 || most <= least * LINEAR_RATIO_MAX) {
    return linear(ticks(measured.length === 0 ? 3 : Math.max(most, 0.03)));
  }
  const [low, high] = [Math.floor(Math.log10(least)), Math.ceil(Math.log10(most))];
  const step = Math.ceil((high - low) / 4);

  return {
    marks: Array.from(
      { length: Math.ceil((high - low) / step) },
      (_, i) => 10 ** (high - i * step),
    ),
    at: (ms) => Math.max(0, (Math.log10(ms) - low) / (high - low)),
  };
}

/* Like `ticks`, for sizes: round numbers of KiB, MiB and so on. */
export function sizeTicks(max: number): number[] {
  const unit = 1024 ** Math.max(0, Math.floor(Math.log(Math.max(max / 3, 1)) / Math.log(1024)));

  return ticks(max / unit).map((t) => t * unit);
}

/* Up to three round ticks, the last at or above max. */
export function ticks(max: number): number[] {
  const third = Math.max(max, 1e-9) / 3;
  const power = 10 ** Math.floor(Math.log10(third));
  const step = [1, 1.5, 2, 2.5, 3, 4, 5, 6, 8, 10]
    .filter((s) => power >= 10 || Number.isInteger(s)) // there is no half connection
    .map((s) => s * power)
    .find((s) => s >= third * 0.9999)!;

  return [step, 2 * step, 3 * step].map((t) => +t.toPrecision(6));
}

const STEPS = [60, 120, 300, 600, 1200, 1800, 3600, 7200, 14_400, 21_600, 86_400, 432_000];
const ELAPSED = [1, 5, 15, 30, 60, 300, 900, 3600];

/* Round times, at least `apart` seconds from each other: in local time, or since a start. */
export function timeTicks(times: number[], apart: number, elapsed?: boolean): number[] {
  const steps = elapsed ? ELAPSED : STEPS;
  const step = steps.find((s) => s >= apart) ?? steps.at(-1)!;
  const [low, high] = [times[0] ?? 0, times.at(-1) ?? 0];
  const zone = elapsed ? 0 : new Date(high * 1000).getTimezoneOffset() * 60;
  const first = Math.ceil((low - zone) / step) * step + zone;

  return Array.from(
    { length: Math.max(0, Math.floor((high - first) / step) + 1) },
    (_, i) => first + i * step,
  );
}

/* The index of the time closest to `at`; null: there are no times. */
export const nearest = (times: number[], at: number): number | null =>
  times.length === 0
    ? null
    : times.reduce((best, t, i) => (Math.abs(t - at) < Math.abs(times[best]! - at) ? i : best), 0);
