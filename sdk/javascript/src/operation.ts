// SPDX-License-Identifier: MIT
import { checkText } from './filters.js';
import type { EncodedPatch } from './patches.js';
import type { Reply } from './reply.js';
import type { Schema } from './schema.js';
import { fromUtf8, toUtf8 } from './text.js';
import {
  checkKey,
  escape,
  fromJson,
  Item,
  keyBytes,
  putBase64,
  putBytes,
  toJson,
  type Data,
  type Key,
} from './values.js';

export type Kind =
  'get' | 'put' | 'patch' | 'delete' | 'touch' | 'add' | 'check' | 'query';

/** Servers refuse a larger batch. */
const LINE_MAX = 16 << 20;

const fits = (line: string): boolean =>
  line.length * 3 <= LINE_MAX || toUtf8(line).length <= LINE_MAX;

/** An operation on an item, on its own or in a batch. */
export class Operation {
  /** The result of the operation, or the error it failed with. */
  result?: any;
  /** Its place in a batch, from 0. */
  number = 0;
  patch?: EncodedPatch;
  /** Of the value that it returns. */
  schema?: Schema;
  readonly routingKey: Key;
  private encoded?: string;

  constructor(
    readonly kind: Kind,
    readonly key: Key,
    readonly partitionKey: Key | undefined,
    /** Its other members in a line of a batch. */
    readonly members: Record<string, any> = {},
    readonly value?: Data,
  ) {
    checkText('where', members.where);
    checkText('select', members.select);
    checkKey(key);
    if (partitionKey !== undefined) checkKey(partitionKey);
    this.routingKey = partitionKey ?? key;
  }

  toString(): string {
    const key = JSON.stringify(fromUtf8(keyBytes(this.key)));
    return `${this.kind}${this.number ? ` #${this.number}` : ''} of ${key}`;
  }

  /** Equal for operations on the same item. */
  get item(): string {
    return `${escape(keyBytes(this.routingKey))}/${escape(keyBytes(this.key))}`;
  }

  get onlyReads(): boolean {
    return (
      this.kind === 'get' || this.kind === 'check' || this.kind === 'query'
    );
  }

  /** Returns another operation on the same item. */
  withKind(kind: Kind, members: Record<string, unknown>): Operation {
    return new Operation(kind, this.key, this.partitionKey, members);
  }

  /** Whether the API has this operation only in batches. */
  get needsBatch(): boolean {
    const { kind, members } = this;
    if (kind === 'touch' || kind === 'add') return true;
    return Boolean(members.indexes || members.expires_at);
  }

  /** The body of a request for this operation alone. */
  get body(): Data | undefined {
    return this.patch?.json ?? this.value;
  }

  get line(): string {
    if (this.encoded) return this.encoded;
    // As text, a control character takes six bytes: a bitmap may fit only in
    // base64.
    const line = this.encode(putBytes);
    return (this.encoded = fits(line) ? line : this.encode(putBase64));
  }

  /** The text must not change: a newer client may repeat a batch. */
  private encode(putValue: typeof putBytes): string {
    const { members } = this;
    const line: Record<string, unknown> = { op: this.kind };
    for (const name in members) {
      if (members[name] !== undefined) line[name] = members[name];
    }
    putBytes(line, 'key', this.key);
    if (this.partitionKey) putBytes(line, 'partition_key', this.partitionKey);
    if (this.value !== undefined) putValue(line, 'value', this.value);
    const base64 = line.value_base64 as string | undefined;
    // It needs no escapes, and to look for them would take longer than all else.
    if (base64) line.value_base64 = '';
    const mayHaveBigint = this.kind === 'add' || members.indexes;
    const text = mayHaveBigint ? toJson(line) : JSON.stringify(line);
    if (base64) return `${text.slice(0, -2)}${base64}"}\n`;
    if (!this.patch) return `${text}\n`;
    return `${text.slice(0, -1)},"${this.patch.member}":${this.patch.json}}\n`;
  }

  /** Returns the item in the response to a get or patch that was sent alone. */
  itemIn(reply: Reply): Item {
    const members = {
      version: reply.version,
      content_type: reply.headers['content-type'],
      expires_at: Number(reply.headers['kvs-expires-at'] ?? 0),
    };
    // A patch has a body only with `select`.
    const hasValue = this.kind === 'get' || reply.body.length > 0;
    return this.itemOf(members, hasValue ? reply.body : undefined);
  }

  /** Returns the item with these members and the keys of this operation. */
  itemOf(members: Record<string, unknown>, data?: Uint8Array): Item {
    putBytes(members, 'key', this.key);
    if (this.partitionKey)
      putBytes(members, 'partition_key', this.partitionKey);
    if (data) members.data = data;
    return new Item(members, this.schema);
  }

  /** Returns the result that a line of the response contains. */
  parseSuccess(line: any): unknown {
    switch (this.kind) {
      case 'get':
        return line.size === undefined
          ? new Item(line.item, this.schema)
          : this.itemOf(line);
      case 'put':
        return line.version;
      case 'patch':
        return this.itemOf(line);
      case 'add':
        return fromJson(line.value);
      default:
        return true;
    }
  }
}
