// SPDX-License-Identifier: MIT
import type { ConnectionOptions as TlsOptions } from 'node:tls';

import { Client, type ConnectOptions } from './client.js';
import { Sockets } from './sockets.js';

export * from './common.js';

/** Creates a client. It connects on the first call.
 *
 * endpoints: one or more servers of the cluster, such as "http://host:9200", as an array or
 * separated by commas. tls: options of Node's `tls.connect`, such as `{ ca: readFileSync('ca.pem')
 * }`. */
export function connect(
  endpoints: string | string[] = 'http://127.0.0.1:9200',
  options: ConnectOptions & { tls?: TlsOptions } = {},
): Client {
  return new Client(
    new Sockets(options.tls ?? {}, options.maxAnswer),
    endpoints,
    options,
  );
}
