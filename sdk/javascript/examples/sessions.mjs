// SPDX-License-Identifier: MIT
// Sessions in Express: node sessions.mjs, then open http://127.0.0.1:3000
//
// Each write gives the session another 30 minutes. `update` counts concurrent
// requests correctly, and does not bring back a session that has just ended.

import { randomUUID } from 'node:crypto';
import express from 'express';
import { connect } from 'kvs';

const client = connect('http://127.0.0.1:9200');
await client.createTable('sessions', { ifAbsent: true, ttl: '30m' });
const sessions = client.table('sessions');
const sessionId = (req) =>
  /(?:^|; )session=([\w-]+)/.exec(req.headers.cookie)?.[1] ?? 'none';

const LOGIN =
  '<form method="post" action="/login"><button>Log in</button></form>';

const app = express();
app.get('/', async (req, res) => {
  const visit = (found) =>
    found && { ...found.value, visits: found.value.visits + 1 };
  const session = await sessions.update(sessionId(req), visit);
  // There is none before the login, and after 30 idle minutes.
  res.send(session ? `visit ${session.visits}` : LOGIN);
});
app.post('/login', async (req, res) => {
  const id = randomUUID(); // check the password here
  await sessions.put(id, { user: 'ann', visits: 0 });
  res.cookie('session', id, { httpOnly: true, sameSite: 'lax' }).redirect('/');
});
app.post('/logout', async (req, res) => {
  await sessions.delete(sessionId(req));
  res.redirect('/');
});
const server = app.listen(3000);
