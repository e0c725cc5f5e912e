/* SPDX-License-Identifier: MIT
 *
 * The map on the overview with a hundred servers. grow.test.ts has it with real ones. */
import { expect, test } from 'vitest';
import { startKvsd } from './harness.ts';
import { LOST, mockHundred } from './hundred.ts';
import { testLooks } from './look.ts';
import { Stage } from './stage.ts';

const stage = new Stage(() => startKvsd('standalone-1', 'standalone.yaml'));

test('a hundred servers can be told apart, and what is wrong or moving stands out', async () => {
  const { page, errors } = await stage.open('viewer', 'users');
  const tile = (id: string) => page.locator(`[data-tile="${id}"]`);

  await mockHundred(page);
  await page.goto(stage.address('overview'));
  await page
    .locator('.legend')
    .getByRole('link', { name: /^sessions/ })
    .waitFor();
  await page.getByText('9 of 24 replicas moved').waitFor();
  await tile('metadata-2').waitFor();
  await tile('storage-53').getByText('split: +12').waitFor();
  expect(await page.locator('.tile [role=progressbar][aria-valuenow="40"]').count()).toBe(48);
  expect(await page.getByRole('group', { name: 'eu-west-1a' }).getByRole('link').count()).toBe(35);
  expect(await page.locator('.tile:not([data-health=info])').allInnerTexts()).toEqual([
    `${LOST}\nDown for 12 min`,
  ]);
  expect(await tile('storage-98').innerText()).toContain('3 arriving');
  expect(await tile('metadata-2').innerText()).toContain('metadata leader');
  expect(
    await tile('storage-100')
      .locator('b')
      .evaluate((e) => e.scrollWidth - e.clientWidth),
  ).toBe(0);
  expect((await page.locator('.zones').boundingBox())!.height).toBeLessThan(950);
  expect(await page.getByText('Plan a balance').count()).toBe(0);

  await tile('storage-1').focus();
  await page.keyboard.press('ArrowDown');
  await page.keyboard.press('Enter');
  await page.waitForURL(/storage\?server=storage-4$/);
  expect(errors).toEqual([]);
});

testLooks(
  'a hundred servers',
  stage,
  [['overview?hundred=1', '.map:has(.legend a) .tile .progress >> nth=0']],
  mockHundred,
);
