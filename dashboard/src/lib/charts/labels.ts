/* SPDX-License-Identifier: MIT
 *
 * Places labels beside a row of shapes, such as those of the outages above a chart. */
const GAP = 4; // pixels

export interface Label {
  text: string;
  x: number; // where it begins
  isAbove: boolean; // in the row above the shapes, and not beside its own
}

/* shapes: where each one begins, from right to left. Shapes that touch share a label, which names
 * the first of them: "storage-1 down, 1 earlier". A label is to the right of its shape, or else above
 * it. One that has no room there either is left out, because it would cover the lines. */
export function placeLabels(
  shapes: number[],
  size: number,
  names: string[],
  widthOf: (text: string) => number,
  right: number,
): (Label | null)[] {
  const touches = (i: number) => shapes[i - 1]! - shapes[i]! < size + GAP;
  let freeAbove = right;

  return shapes.map((shape, i) => {
    if (touches(i)) {
      return null;
    }
    let last = i;

    while (touches(last + 1)) {
      last++;
    }
    const text = last > i ? `${names[i]}, ${last - i} earlier` : names[i]!;
    const free = i === 0 ? right : shapes[i - 1]! - GAP;
    const width = widthOf(text);
    const x = Math.min(shape, freeAbove - width);

    if (shape + size + GAP + width <= free) {
      return { text, x: shape + size + GAP, isAbove: false };
    }
    if (x < 0 || x + width < shape + size) {
      return null;
    }
    freeAbove = x - 2 * GAP;
    return { text, x, isAbove: true };
  });
}
