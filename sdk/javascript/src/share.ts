// SPDX-License-Identifier: MIT
// Lets calls to the same server that are made in the same turn of the event
// loop share a request.

import { BatchRequest } from './batch-request.js';
import { splitBySize } from './batch.js';
import { InvalidRequest, type KvsError } from './errors.js';
import type { Operation } from './operation.js';
import type { Server } from './server.js';
import type { Table } from './table.js';
import { now } from './transport.js';

const afterTurn: (callback: () => void) => unknown =
  globalThis.setImmediate ?? setTimeout;

interface Group {
  operations: Operation[];
  /** Resolves to what `send` resolves to. */
  done: Promise<boolean>;
}

/** A write without a line is refused here. Its own caller then sends it alone,
 * and gets the true error. */
function mayShare(operation: Operation): boolean {
  try {
    return operation.line !== '';
  } catch (e) {
    operation.result = new InvalidRequest(String(e));
    return false;
  }
}

export class Sharing {
  private readonly open = new Map<Server, Group>();

  constructor(private readonly table: Table) {}

  /** Sends an operation together with others, and sets its result. Resolves to false
   * instead if there are no others. */
  send(leader: Server, operation: Operation): Promise<boolean> {
    let group = this.open.get(leader);
    if (!group) {
      const operations: Operation[] = [];
      group = { operations, done: this.gatherAndSend(leader, operations) };
      this.open.set(leader, group);
    }
    group.operations.push(operation);
    return group.done;
  }

  private async gatherAndSend(
    leader: Server,
    operations: Operation[],
  ): Promise<boolean> {
    await new Promise<void>((resolve) => afterTurn(resolve));
    this.open.delete(leader);
    if (operations.length === 1) return false;
    let deadline = now() + this.table.timeout;
    let error: KvsError | undefined;
    for (const some of splitBySize(operations.filter(mayShare))) {
      const request = new BatchRequest(this.table, some, { shared: true });
      if (error) {
        request.skip(error);
        continue;
      }
      error = await request.send(deadline - now());
      deadline = now() + this.table.timeout;
    }
    return true;
  }
}
