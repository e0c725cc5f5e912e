// SPDX-License-Identifier: MIT
// See "Tokens" in sdk/client/protocol.md.

import { readFileSync } from 'node:fs';

import { InvalidRequest } from '../errors.js';
import { now } from '../transport.js';

const FRESH_MS = 1000;

function read(file: string): string {
  let text;
  try {
    text = readFileSync(file, 'utf8');
  } catch (error) {
    throw new InvalidRequest(`cannot read the token file: ${error}`);
  }
  const [token = ''] = text.trim().split(/\s/);
  if (!/^[!-~]+$/.test(token)) {
    throw new InvalidRequest(`the file ${file} does not begin with a token`);
  }
  return token;
}

/** Returns a function that gives the latest token of this file. */
export function followToken(file: string): () => string {
  let token = read(file);
  let readAt = now();
  return () => {
    if (now() - readAt >= FRESH_MS) {
      readAt = now();
      try {
        token = read(file);
      } catch {
        // The former token may still work.
      }
    }
    return token;
  };
}
