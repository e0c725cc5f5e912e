/* SPDX-License-Identifier: MIT
 *
 * A chart with one or two lines: the first is solid in the accent colour, the second dashed. The
 * legend shows the values at the pointer, in all charts of a page at once. Style sheets do not
 * apply to a canvas, so the colours are read from them whenever the theme changes or the data
 * becomes old. */
import { signal } from '@preact/signals';
import { useEffect, useRef, useState } from 'preact/hooks';
import { stale } from '../../lib/connection.ts';
import { bytes, count, latency, many, moment, perSecond, short } from '../../lib/format.ts';
import type { Line } from '../../lib/charts/history.ts';
import { lasting } from '../../lib/loadtest.ts';
import {
  latencyAxis,
  linear,
  nearest,
  shareAxis,
  sizeTicks,
  ticks,
  timeTicks,
  type Axis,
} from '../../lib/charts/scale.ts';
import { theme } from '../../lib/theme.ts';
import { drawMarks, type Mark, type Plane } from './marks.ts';

export type Kind = 'count' | 'rate' | 'ms' | 'percent' | 'share' | 'lag' | 'bytes' | 'flow';

export interface Series {
  name: string;
  values: Line;
}

interface Props {
  title: string;
  kind: Kind;
  times: number[]; // Unix seconds; with `elapsed` seconds since the start
  series: Series[]; // at most two
  marks?: Mark[];
  since?: number; // Unix milliseconds; the legend shows no older values
  elapsed?: boolean;
}

/* Margins around the lines, in pixels. */
const LEFT = 62;
const TOP = 14;
const TOP_WITH_MARKS = 27; // their labels have two rows
const RIGHT = 2;
const BOTTOM = 22;
const EDGE = 16; // time labels closer to an edge would be cut off
const APART = 90; // minimum distance between time labels
const BASE = 0.015; // share of the height below zero, so that the axis does not hide a line of zeros
const DAYS = 2 * 86_400; // from this many seconds on, labels are days instead of hours

/* The outage under the pointer, by its beginning in Unix seconds. */
export const pointed = signal<number | null>(null);
/* The time under the pointer, for all charts with the same kind of times. */
const cursor = signal<{ elapsed: boolean; at: number } | null>(null);

interface Format {
  value: (v: number) => string;
  tick: (v: number) => string;
  axis: (values: number[]) => Axis;
  none?: string; // what a gap means
}

const fitted = (round: (max: number) => number[]) => (values: number[]) =>
  linear(round(Math.max(3, ...values)));
const percent = (v: number) => `${+v.toFixed(v < 10 ? 1 : 0)} %`;
const size = (v: number) => bytes(Math.round(v));
const flow = (v: number) => `${size(v)}/s`;

const FORMATS: Record<Kind, Format> = {
  count: { value: count, tick: short, axis: fitted(ticks) },
  rate: { value: perSecond, tick: (v) => `${short(v)}/s`, axis: fitted(ticks) },
  ms: { value: latency, tick: latency, axis: latencyAxis, none: 'none' },
  percent: { value: percent, tick: percent, axis: fitted(ticks) },
  share: { value: percent, tick: percent, axis: shareAxis },
  lag: { value: (v) => many(Math.round(v), 'record'), tick: short, axis: fitted(ticks) },
  bytes: { value: size, tick: size, axis: fitted(sizeTicks) },
  flow: { value: flow, tick: flow, axis: fitted(sizeTicks) },
};

const token = (name: string) =>
  getComputedStyle(document.documentElement).getPropertyValue(name).trim();

const text = (s: number, all: number, elapsed?: boolean) =>
  elapsed
    ? lasting(s)
    : all > DAYS
      ? new Date(s * 1000).toLocaleDateString('en-US', { month: 'short', day: 'numeric' })
      : new Date(s * 1000).toTimeString().slice(0, 5);

const axisOf = (kind: Kind, series: Series[]): Axis =>
  FORMATS[kind].axis(series.flatMap((s) => s.values.filter((v) => v !== null)));

/* Clears the canvas, adapts it to its current size, and returns its coordinates. */
function planeOf(canvas: HTMLCanvasElement, { times, marks = [] }: Props): Plane {
  const top = marks.some((m) => m.to >= times[0]!) ? TOP_WITH_MARKS : TOP;
  const c = canvas.getContext('2d')!;
  const [low, high] = [times[0] ?? 0, times.at(-1) ?? 0];
  const width = canvas.clientWidth - LEFT - RIGHT;
  const height = canvas.clientHeight - top - BOTTOM;

  canvas.width = canvas.clientWidth * devicePixelRatio;
  canvas.height = canvas.clientHeight * devicePixelRatio;
  c.scale(devicePixelRatio, devicePixelRatio);
  c.font = `11px ${token('--sans')}`;
  c.textBaseline = 'middle';
  return {
    ...{ c, left: LEFT, top, width, height },
    x: (time) => LEFT + (width * (time - low)) / (high - low || 1),
    y: (share) => top + (height * (1 - share)) / (1 + BASE),
  };
}

function rule(c: CanvasRenderingContext2D, colour: string, from: number[], to: number[]): void {
  c.strokeStyle = token(colour);
  c.lineWidth = 1;
  c.beginPath();
  c.moveTo(from[0]!, from[1]!);
  c.lineTo(to[0]!, to[1]!);
  c.stroke();
}

function drawAxes({ c, x, y, ...p }: Plane, { kind, series, times, elapsed }: Props): void {
  const right = p.left + p.width;
  const bottom = p.top + p.height;
  const all = (times.at(-1) ?? 0) - (times[0] ?? 0);
  const { marks, at } = axisOf(kind, series);

  c.fillStyle = token('--ink-3');
  for (const v of marks) {
    rule(c, '--line', [p.left, y(at(v))], [right, y(at(v))]);
    c.fillText(FORMATS[kind].tick(v), 0, y(at(v)));
  }
  rule(c, '--line-strong', [p.left, bottom], [right, bottom]);
  c.textAlign = 'center';
  for (const t of timeTicks(times, (all * APART) / p.width, elapsed)) {
    if (x(t) > p.left + EDGE && x(t) < right - EDGE) {
      c.fillText(text(t, all, elapsed), x(t), bottom + BOTTOM / 2);
    }
  }
  c.textAlign = 'left';
}

const dot = (c: CanvasRenderingContext2D, x: number, y: number, size: number) => {
  c.beginPath();
  c.arc(x, y, size / 2, 0, 7);
  c.fill();
};

/* A gap in the values is a gap in the line, except in a long load test, which reports its rate only
 * every few seconds. A value between two gaps is drawn as a dot. */
function drawLine(
  { c, x, y }: Plane,
  { times, elapsed }: Props,
  places: Line, // on the axis
  index: number | null,
): void {
  const gap = (i: number) => (places[i] ?? null) === null;
  const alone = places.filter((v) => v !== null).length === 1;
  let last = -1;

  c.beginPath();
  places.forEach((v, i) => {
    if (v !== null) {
      c[last === i - 1 || (elapsed && last >= 0) ? 'lineTo' : 'moveTo'](x(times[i]!), y(v));
      last = i;
    }
  });
  c.stroke();
  c.setLineDash([]);
  places.forEach((v, i) => {
    if (v !== null && (i === index || (gap(i - 1) && gap(i + 1)))) {
      dot(c, x(times[i]!), y(v), i === index || alone ? 5 : 3);
    }
  });
}

/* Tints the area below a line. */
function drawArea({ c, x, y }: Plane, times: number[], places: Line): void {
  c.beginPath();
  places.forEach((v, i) => {
    const next = places[i + 1] ?? null;

    if (v !== null && next !== null) {
      c.moveTo(x(times[i]!), y(0));
      c.lineTo(x(times[i]!), y(v));
      c.lineTo(x(times[i + 1]!), y(next));
      c.lineTo(x(times[i + 1]!), y(0));
    }
  });
  c.globalAlpha = 0.09;
  c.fill();
  c.globalAlpha = 1;
}

function draw(canvas: HTMLCanvasElement, props: Props, index: number | null): void {
  const plane = planeOf(canvas, props);
  const { c, x, top, height } = plane;
  const { at } = axisOf(props.kind, props.series);

  drawMarks(plane, props.marks ?? [], pointed.value, token);
  drawAxes(plane, props);
  if (index !== null) {
    const here = x(props.times[index]!);

    rule(c, '--ink-3', [here, top], [here, top + height]);
  }
  props.series.forEach(({ values }, i) => {
    const places = values.map((v) => (v === null ? v : at(v)));

    c.strokeStyle = c.fillStyle = token(i ? '--ink-3' : '--accent');
    c.lineWidth = i ? 1.25 : 1.75;
    if (i === 0 && !props.elapsed) {
      drawArea(plane, props.times, places);
    }
    c.setLineDash(i ? [4, 3] : []);
    drawLine(plane, props, places, index);
  });
}

/* Returns the latest value of a line. Looks only at the last two steps, because the last one may
 * have no value yet. In a load test, which reports its rate only every few seconds, looks at all
 * steps. Returns undefined if there is no step after `since`. */
function lastOf(line: Line, { times, elapsed, since = 0 }: Props): number | null | undefined {
  const recent = line.filter(
    (_, i) => elapsed || (i >= line.length - 2 && times[i]! * 1000 >= since),
  );

  return recent.findLast((v) => v !== null) ?? recent[0];
}

export function Chart(props: Props) {
  const { title, kind, times, series, marks, elapsed = false } = props;
  const canvas = useRef<HTMLCanvasElement>(null);
  const [room, resize] = useState('');
  const index = cursor.value?.elapsed === elapsed ? nearest(times, cursor.value.at) : null;

  useEffect(() => {
    const node = canvas.current!;
    const observer = new ResizeObserver(() => resize(`${node.clientWidth} ${node.clientHeight}`));

    observer.observe(node);
    return () => observer.disconnect();
  }, []);
  useEffect(
    () => draw(canvas.current!, props, index),
    [room, times, series, marks, index, theme.value, stale.value, pointed.value],
  );

  const point = (e: PointerEvent) => {
    const { clientWidth } = canvas.current!;
    const share = (e.offsetX - LEFT) / (clientWidth - LEFT - RIGHT);
    const [low, high] = [times[0] ?? 0, times.at(-1) ?? 0];

    cursor.value = { elapsed, at: low + share * (high - low) };
  };
  const value = (s: Series) => {
    const v = index === null ? lastOf(s.values, props) : (s.values[index] ?? null);

    return v === null
      ? (FORMATS[kind].none ?? 'no data')
      : v === undefined
        ? ''
        : FORMATS[kind].value(v);
  };

  return (
    <figure class="chart">
      <figcaption>
        <b>
          {title}
          {index !== null && !elapsed && <time>{moment((times[index] ?? 0) * 1000)}</time>}
        </b>
        {series.map((s, i) => (
          <span class="key" key={s.name}>
            <i class={i ? 'b' : ''} />
            {s.name}
            {elapsed && index === null && ', latest'} <output>{value(s)}</output>
          </span>
        ))}
      </figcaption>
      <div class="plot">
        <canvas ref={canvas} onPointerMove={point} onPointerLeave={() => (cursor.value = null)} />
      </div>
    </figure>
  );
}
