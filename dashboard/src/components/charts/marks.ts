/* SPDX-License-Identifier: MIT
 *
 * Marks outages in a chart: a shaded time, with a shape and a label where it begins. */
import type { Severity } from '../../api/types.ts';
import { placeLabels } from '../../lib/charts/labels.ts';
import type { Incident } from '../../lib/cluster/outages.ts';

export interface Mark {
  from: number; // Unix seconds
  to: number;
  severity: Severity;
  label: string;
  failed?: [from: number, to: number]; // when requests failed
}

const TRIANGLE = new Path2D('M8 1.5 15 14H1z');
const OCTAGON = new Path2D('M5 1h6l4 4v6l-4 4H5l-4-4V5z');
const SHAPE = 10; // pixels
const ROW = 13;

/* Newest first, like the incidents. */
export const marksOf = (incidents: Incident[]): Mark[] =>
  incidents.map(({ from, to, severity, failed, short }) => ({
    from: from / 1000,
    to: to / 1000,
    severity,
    failed: failed && [failed[0] / 1000, failed[1] / 1000],
    label: short,
  }));

/* Where the lines of a chart are on its canvas, in pixels. */
export interface Plane {
  c: CanvasRenderingContext2D;
  left: number;
  top: number;
  width: number;
  height: number;
  x: (time: number) => number;
  y: (share: number) => number; // of the axis, from 0 to 1
}

/* pointed: the beginning of the outage under the pointer. */
export function drawMarks(
  { c, left, top, width, height, x }: Plane,
  marks: Mark[],
  pointed: number | null,
  token: (name: string) => string,
): void {
  const right = left + width;
  const shown = marks.filter((m) => x(m.to) >= left && x(m.from) <= right);
  const shapes = shown.map((m) => Math.min(Math.max(left, x(m.from)), right - SHAPE));
  const labels = placeLabels(
    shapes,
    SHAPE,
    shown.map((m) => m.label),
    (text) => c.measureText(text).width,
    right,
  );

  const shade = (from: number, to: number) => {
    const begin = Math.max(left, x(from));

    c.fillRect(begin, top, Math.max(1, Math.min(right, x(to)) - begin), height);
  };

  shown.forEach(({ from, to, severity, failed }, i) => {
    const kind = severity === 'bad' ? 'bad' : 'warn';
    const label = labels[i];
    const tone = from === pointed ? 'mark' : 'soft';

    c.globalAlpha = from === pointed ? 0.4 : 1; // lines stay visible
    c.fillStyle = token(`--warn-${tone}`);
    shade(from, to);
    if (failed) {
      c.fillStyle = token(`--bad-${tone}`);
      shade(...failed);
    }
    c.globalAlpha = 1;
    c.fillStyle = token('--ink-2');
    if (label) {
      c.fillText(label.text, label.x, top - SHAPE / 2 - 2 - (label.isAbove ? ROW : 0));
    }
    c.fillStyle = token(`--${kind}-mark`);
    c.save();
    c.translate(shapes[i]!, top - SHAPE - 2);
    c.scale(SHAPE / 16, SHAPE / 16);
    c.fill(kind === 'bad' ? OCTAGON : TRIANGLE);
    c.restore();
  });
}
