// SPDX-License-Identifier: MIT
import { checkOptions } from './arguments.js';
import { Client } from './client.js';
import { FetchTransport } from './fetch.js';
import type { ConnectOptions } from './options.js';

export * from './common.js';

/** Creates a client that uses `fetch`. The servers must have the same origin as
 * the page, or allow it by CORS. */
export function connect(
  endpoints: string | string[],
  options: ConnectOptions = {},
): Client {
  checkOptions('browser.connect', options);
  return new Client(new FetchTransport(options.maxAnswer), endpoints, options);
}
