/* SPDX-License-Identifier: MIT
 *
 * A list of rows is one stop for the Tab key. The arrow keys move between rows. */
const STEPS: Record<string, (at: number, last: number) => number> = {
  ArrowDown: (at, last) => Math.min(at + 1, last),
  ArrowUp: (at) => Math.max(at - 1, 0),
  Home: () => 0,
  End: (_, last) => last,
};

/* For onKeyDown of the element around the rows, which all have `data-row`, or on the map
 * `data-tile`. */
export function moveBetweenRows(e: KeyboardEvent & { currentTarget: HTMLElement }): void {
  const rows = [...e.currentTarget.querySelectorAll<HTMLElement>('[data-row], [data-tile]')];
  const at = rows.indexOf(e.target as HTMLElement);
  const step = STEPS[e.key];

  if (step && at >= 0) {
    e.preventDefault();
    rows[step(at, rows.length - 1)]!.focus();
  }
}
