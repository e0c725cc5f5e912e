// SPDX-License-Identifier: MIT
// A list, query, count or sum as an operation of a transaction. Like an item,
// its result has a version, so a function checks it like a get.

import type { Bounds } from './arguments.js';
import { Operation, type Kind } from './operation.js';
import { toBase64, toUtf8 } from './text.js';
import { isBytes, type Key } from './values.js';

const NO_VERSION = '0'.repeat(32);

/** Its key has no meaning. */
export class Query extends Operation {
  constructor(
    /** Its members, as the API takes them. */
    private readonly asked: Bounds,
    partitionKey: Key | undefined,
    private readonly ifVersion?: string,
  ) {
    super('query', 'query', partitionKey);
  }

  /** `parameters` are those of a page. */
  static of(parameters: Bounds): Query {
    const asked: Bounds = {};
    for (const [name, given] of Object.entries(parameters))
      putMember(asked, name, given);
    const partitionKey = parameters.partition_key as Key | undefined;
    return new Query(asked, partitionKey);
  }

  override toString(): string {
    return 'query';
  }

  override get item(): string {
    return JSON.stringify(this.asked);
  }

  override get line(): string {
    const { asked, members, ifVersion } = this;
    const line = { op: 'query', table: members.table, ...asked };
    return `${JSON.stringify({ ...line, if_version: ifVersion })}\n`;
  }

  override withKind(kind: Kind, members: Record<string, any>): Query {
    const version = members.if_version ?? NO_VERSION;
    const { asked, partitionKey } = this;
    return new Query(
      asked,
      partitionKey,
      kind === 'check' ? version : undefined,
    );
  }

  override parseSuccess(line: any): unknown {
    return line;
  }
}

function putMember(members: Bounds, name: string, given: unknown): void {
  if (given === undefined) return;
  const values: unknown[] = Array.isArray(given) ? given : [given];
  const hasBytes = values.some(isBytes);
  const texts = values.map((value) => {
    if (!hasBytes) return String(value);
    return toBase64(isBytes(value) ? value : toUtf8(String(value)));
  });
  members[hasBytes ? `${name}_base64` : name] = Array.isArray(given)
    ? texts
    : texts[0];
}
