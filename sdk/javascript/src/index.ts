// SPDX-License-Identifier: MIT
import { AsyncLocalStorage } from 'node:async_hooks';
import { Buffer, isUtf8 } from 'node:buffer';
import type { ConnectionOptions as TlsOptions } from 'node:tls';
import { TextDecoder, TextEncoder } from 'node:util';

import { checkOptions } from './arguments.js';
import { useStorage } from './bypass.js';
import { Client } from './client.js';
import type { ConnectOptions } from './options.js';
import { SocketTransport } from './node/sockets.js';
import { followToken } from './node/token.js';
import { useTextClasses } from './text.js';

export * from './common.js';

useTextClasses({ TextEncoder, TextDecoder, Buffer, isUtf8 });
useStorage(new AsyncLocalStorage());

/** Creates a client. It connects on the first call.
 *
 * endpoints: one or more servers of the cluster, such as "http://host:9200", as
 * an array or separated by commas. tls: options of Node's `tls.connect`, such
 * as `{ ca: readFileSync('ca.pem') }`. tokenFile: a file with the token, which
 * may be replaced at any time. */
export function connect(
  endpoints: string | string[] = 'http://127.0.0.1:9200',
  options: ConnectOptions & { tls?: TlsOptions; tokenFile?: string } = {},
): Client {
  checkOptions('connect', options);
  return new Client(
    new SocketTransport(options.tls ?? {}, options.maxAnswer),
    endpoints,
    options,
    options.tokenFile === undefined
      ? undefined
      : followToken(options.tokenFile),
  );
}
