/* SPDX-License-Identifier: MIT
 *
 * What the tests of a file share: servers and a browser, which end with the last of them. */
import type { Browser, BrowserContextOptions, Page, Route } from 'playwright-core';
import { afterAll, afterEach, beforeAll, expect, vi } from 'vitest';
import { Killer, KILLS_LEADERS } from './failover.ts';
import {
  closePages,
  GIVEN,
  signIn,
  startBrowser,
  until,
  visit,
  type Cluster,
  type Servers,
  type Visit,
} from './harness.ts';

/* From now on, requests to the API have a token. */
function useGiven(given: Servers): Servers {
  const plain = fetch;

  vi.stubGlobal('fetch', (url: string, init?: RequestInit) =>
    plain(url, { ...init, headers: { Authorization: `Bearer ${given.token}`, ...init?.headers } }),
  );
  return { ...given, kill: async () => void vi.unstubAllGlobals() };
}

export class Stage<T extends Servers> {
  servers!: T;
  browser!: Browser;
  private killer?: Killer;

  constructor(start: () => Promise<T>) {
    beforeAll(async () => {
      this.killer = KILLS_LEADERS ? await Killer.start() : undefined;
      this.servers = (GIVEN ? useGiven(GIVEN) : (this.killer?.cluster ?? (await start()))) as T;
      this.browser = await startBrowser();
    });
    afterEach(async ({ task }) => {
      const pages = this.browser.contexts().flatMap((context) => context.pages());

      for (const page of task.result?.state === 'fail' ? pages : []) {
        console.log(`${page.url()} shows:\n${await page.locator('main').allInnerTexts()}`);
      }
      await closePages(this.browser);
      await this.killer?.afterTest();
    });
    afterAll(async () => {
      await this.browser?.close();
      await this.servers?.kill();
    });
  }

  /* A page of the dashboard, such as "tables?new=table", for somebody of this role. */
  async open(role: string, address: string, options?: BrowserContextOptions): Promise<Visit> {
    const seen = await visit(this.browser, this.address(address), options);

    await this.killer?.watch(seen.page);
    await signIn(seen.page, role);
    return seen;
  }

  /* A storage server for the requests of the test itself. It is never killed. */
  get storage(): { url: string; redis?: string } {
    return this.killer?.cluster ?? (this.servers as Servers as Cluster).storage[0]!;
  }

  address = (page: string) => `${this.servers.dashboard}/#${page}`;

  /* A run of the dashboard's server, of mock data or load; with its end unless it goes on. */
  async run(page: Page, what: string, settings: object, state = 'done'): Promise<void> {
    const url = `${this.servers.dashboard}/${what}`;
    const made = await page.request.post(url, {
      headers: { 'KVS-Dashboard': '1' },
      data: settings,
    });
    const { id } = (await made.json()) as { id: number };

    await until(state, async () => {
      const run = (await (await page.request.get(`${url}/${id}`)).json()) as { state: string };

      return run.state;
    });
  }

  /* The cluster itself: does it say what the page says? */
  async ask<A>(path: string, method = 'GET', body?: object): Promise<A> {
    const { url, token } = this.servers;
    const answer = await fetch(url + path, {
      method,
      headers: {
        'Content-Type': 'application/json',
        ...(token && { Authorization: `Bearer ${token}` }),
      },
      body: body && JSON.stringify(body),
    });

    expect(answer.ok, `${method} ${path}: ${answer.status}`).toBe(true);
    return (answer.status === 204 ? undefined : await answer.json()) as A;
  }
}

export const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });

export const see = (page: Page, text: string | RegExp) => page.getByText(text).first().waitFor();

/* Keeps the page's requests for these addresses waiting. `arrived` says that there is one. */
export async function holdBack(page: Page, url: RegExp) {
  let release!: () => void;
  let note!: () => void;
  const released = new Promise<void>((done) => (release = done));
  const arrived = new Promise<void>((done) => (note = done));

  await page.route(url, async (route: Route) => {
    note();
    await released;
    await route.fallback().catch(() => {}); // the page may have been closed meanwhile
  });
  return { arrived, release };
}

/* Chooses Back up on the page of a table, and returns the file. */
export async function backUp(page: Page): Promise<string> {
  const download = page.waitForEvent('download');

  await button(page, 'Back up').click();
  return (await download).path();
}
