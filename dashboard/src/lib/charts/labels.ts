/* SPDX-License-Identifier: MIT
 *
 * Places labels beside a row of shapes, such as those of the outages above a chart. */
export const GAP = 4; // pixels

export interface Label {
  text: string;
  downwards: boolean; // below its shape, and not to the right
}

/* shapes: where each one begins, from right to left. Shapes that touch share a label, which names
 * the first of them: "storage-1 down, 1 earlier". A label is never to the left of its shape, where
 * it would suggest an earlier time. */
export function placeLabels(
  shapes: number[],
  size: number,
  names: string[],
  widthOf: (text: string) => number,
  right: number,
): (Label | null)[] {
  const touches = (i: number) => shapes[i - 1]! - shapes[i]! < size + GAP;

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

    return { text, downwards: shape + size + GAP + widthOf(text) > free };
  });
}
