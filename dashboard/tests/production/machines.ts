/* SPDX-License-Identifier: MIT
 *
 * The machines of tests/production. */
import { execSync } from 'node:child_process';
import type { Page } from 'playwright-core';
import { expect } from 'vitest';
import type { PluginOption } from '../../src/api/types.ts';

export const sh = (command: string) =>
  execSync(command, { encoding: 'utf8', shell: 'bash', stdio: 'pipe' });

export const systemctl = (verb: string, id: string) =>
  sh(
    id === 'standalone-1'
      ? `ssh kvs-1 systemctl ${verb} kvs@standalone`
      : `ssh ${id} systemctl ${verb} kvs@join`,
  );

/* Also repeats a request that fails, as during a failover. */
export const eventually = async <T>(answer: T, question: () => Promise<T>) =>
  await expect.poll(question, { timeout: 120_000, interval: 200 }).toEqual(answer);

/* The server to which the balancer has tied this browser. */
export async function serverOf(page: Page, dashboard: string): Promise<string> {
  const answer = await page.request.get(`${dashboard}/v1/plugins`);
  const { node } = (await answer.json()) as { node: PluginOption[] };

  return String(node.find((option) => option.name === 'id')!.value);
}
