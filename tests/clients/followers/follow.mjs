// SPDX-License-Identifier: MIT
// Prints a line for each result of a live query; see run.sh.
import * as kvs from '../../../sdk/javascript/dist/index.js';

const client = kvs.connect(process.env.KVS_ENDPOINTS, { timeout: '60s' });
for await (const now of client.table('t').live('n', { start: 1 })) {
  console.log(now.items.map((item) => `${item.key}=${item.value.n}`).join(' '));
}
