/* SPDX-License-Identifier: MIT
 *
 * What can be wrong with the looks of any page: somebody cannot use it, or something sticks out. With
 * SCREENSHOTS=folder the pictures are kept. */
import { AxeBuilder } from '@axe-core/playwright';
import type { RunOptions } from 'axe-core';
import type { Page } from 'playwright-core';
import { expect, test } from 'vitest';
import { KILLS_LEADERS } from './failover.ts';
import { GIVEN, type Servers } from './harness.ts';
import type { Stage } from './stage.ts';

const LOOKS = [
  ['light', 1440],
  ['dark', 1440],
  ['light', 1024],
  ['dark', 1024],
  ['light', 390],
  ['dark', 390],
] as const;

export const PICTURES = process.env['SCREENSHOTS'];

/* What belongs to serious findings; all rules take four times as long. */
const RULES: RunOptions = { runOnly: ['wcag2a', 'wcag2aa'], resultTypes: ['violations'] };

/* Text that sticks out of its place, so that it covers something else, and numbers that are cut. */
const cutTexts = (page: Page) =>
  page.evaluate(() =>
    [...document.querySelectorAll<HTMLElement>('main *')]
      .filter((e) => {
        const { display, overflow } = getComputedStyle(e);
        const out = overflow === 'visible' || e.classList.contains('num');
        const told = [...e.childNodes].some(
          (n) => n.nodeType === Node.TEXT_NODE && n.nodeValue?.trim(),
        );

        return told && out && display !== 'inline' && e.scrollWidth > e.clientWidth + 1;
      })
      .map((e) => e.textContent),
  );

/* Fields and buttons of forms that reach beyond what is shown, or are too narrow to be used. */
export const cutFields = (page: Page) =>
  page.evaluate(() => {
    const NARROWEST = 56;
    const ARROW_AND_PADDING = 36;
    const pen = document.createElement('canvas').getContext('2d')!;

    function isCut(field: HTMLElement): boolean {
      const { left, right, width } = field.getBoundingClientRect();
      let edge = document.documentElement.clientWidth;

      for (let e = field.parentElement; e; e = e.parentElement) {
        if (getComputedStyle(e).overflowX !== 'visible') {
          edge = Math.min(edge, e.getBoundingClientRect().right);
        }
      }
      if (left < 0 || right > edge + 1) {
        return true;
      }
      if (field instanceof HTMLSelectElement) {
        pen.font = getComputedStyle(field).font;
        return (
          pen.measureText(field.selectedOptions[0]?.text ?? '').width + ARROW_AND_PADDING > width
        );
      }
      return !field.matches('button, [type=radio], [type=checkbox]') && width < NARROWEST;
    }

    return [
      ...document.querySelectorAll<HTMLInputElement>('form :is(input, select, textarea, button)'),
    ]
      .filter((field) => field.checkVisibility() && isCut(field))
      .map((field) => field.name || (field.labels?.[0] ?? field).textContent);
  });

/* there: what the page shows once it has all its answers. */
async function lookAt(page: Page, there: string): Promise<string[]> {
  const address = new URL(page.url()).hash;

  await page.locator(there).waitFor();
  await page.locator('[aria-busy=true]').waitFor({ state: 'detached' });
  const { theme, width, over, detailOver } = await page.evaluate(() => ({
    theme: document.documentElement.dataset['theme'],
    width: innerWidth,
    over: document.documentElement.scrollWidth - document.documentElement.clientWidth,
    detailOver: [...document.querySelectorAll('.detail')].some(
      (e) => e.scrollWidth > e.clientWidth,
    ),
  }));

  if (PICTURES) {
    const name = address.replace(/^#|&.*|%../g, '').replace(/\W+/g, '-');

    await page.mouse.move(0, 0); // nothing is pointed at
    await page.screenshot({ path: `${PICTURES}/${name}-${theme}-${width}.png` });
  }
  const { violations } = await new AxeBuilder({ page }).options(RULES).analyze();

  return [
    ...violations
      .filter((v) => v.impact === 'serious' || v.impact === 'critical')
      .map((v) => `${address}: ${v.id}: ${v.nodes.map((n) => n.html).join(' ')}`),
    ...(await cutTexts(page)).map((text) => `${address}: no room for ${text}`),
    ...(await cutFields(page)).map((name) => `${address}: the field ${name} is cut off`),
    ...(over > 0 ? [`${address}: ${over} pixels wider than the window`] : []),
    ...(detailOver ? [`${address}: the details scroll sideways`] : []),
  ];
}

/* Tests pages in every look. pages: addresses, and what is there once a page has all its answers. */
export function testLooks(
  name: string,
  stage: Stage<Servers>,
  pages: readonly (readonly [string, string])[],
  prepare?: (page: Page) => Promise<void>,
): void {
  test.each(GIVEN || KILLS_LEADERS ? LOOKS.slice(0, 1) : LOOKS)(
    `${name} in %s at %i pixels`,
    async (colorScheme, width) => {
      const { page, errors } = await stage.open('admin', 'plugins', {
        colorScheme,
        viewport: { width, height: 860 },
      });
      const found: string[] = [];

      await prepare?.(page);
      for (const [address, there] of pages) {
        await page.goto(stage.address(address));
        found.push(...(await lookAt(page, there)));
      }
      expect(found).toEqual([]);
      expect(errors).toEqual([]);
    },
  );
}
