// SPDX-License-Identifier: MIT
import { Client, type ConnectOptions } from './client.js';
import { Fetch } from './fetch.js';

export * from './common.js';

/** Creates a client that uses `fetch`. The servers must have the same origin as the page, or allow
 * it by CORS. */
export function connect(
  endpoints: string | string[],
  options: ConnectOptions = {},
): Client {
  return new Client(new Fetch(options.maxAnswer), endpoints, options);
}
