// SPDX-License-Identifier: MIT
// oidc-provider for parties.py: node issuer.mjs FOLDER PORT REDIRECT_URI
// POST /forge signs whatever it is given. /cluster/keys is a second set of keys, which needs a token
// as in Kubernetes; POST /cluster/keys says which keys it has.
import crypto from 'node:crypto';
import fs from 'node:fs';
import https from 'node:https';
import { createRequire } from 'node:module';
import { json } from 'node:stream/consumers';

const [folder, port, redirect] = process.argv.slice(2);
const require = createRequire(`${process.env.MODULES}/`);
const { default: Provider } = await import(require.resolve('oidc-provider'));
const pairs = new Map();
let published = ['ec-old'];

function pair(name) {
  if (!pairs.has(name)) {
    const options = { namedCurve: 'P-256', modulusLength: 2048 };
    pairs.set(name, crypto.generateKeyPairSync(name.split('-')[0], options));
  }
  return pairs.get(name);
}

const jwk = (kid, part) => ({ ...pair(kid)[part].export({ format: 'jwk' }), kid });

function forge({ key, header, claims }) {
  const encode = (part) => Buffer.from(JSON.stringify(part)).toString('base64url');
  const text = Buffer.from(`${encode(header)}.${encode(claims)}`);
  const pss = { padding: crypto.constants.RSA_PKCS1_PSS_PADDING, saltLength: 32 };
  const how = { key: pair(key).privateKey, dsaEncoding: 'ieee-p1363' };
  const publicText = pair(key).publicKey.export({ type: 'spki', format: 'pem' });
  const signers = {
    none: () => Buffer.alloc(0),
    HS256: () => crypto.createHmac('sha256', publicText).update(text).digest(),
    PS256: () => crypto.sign('sha256', text, { ...how, ...pss }),
  };
  const signature = signers[header.alg]?.() ?? crypto.sign('sha256', text, how);
  return `${text}.${signature.toString('base64url')}`;
}

const provider = new Provider(`https://127.0.0.1:${port}`, {
  jwks: { keys: [jwk('rsa-main', 'privateKey'), jwk('ec-main', 'privateKey')] },
  clients: [{ client_id: 'dashboard', client_secret: 'a secret+', redirect_uris: [redirect] }],
  claims: { openid: ['sub', 'groups'] },
  conformIdTokenClaims: false,
  findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, groups: ['admins'] }) }),
}).callback();

async function serve(request, response) {
  if (request.url === '/forge') {
    response.end(forge(await json(request)));
  } else if (request.url !== '/cluster/keys') {
    provider(request, response);
  } else if (request.method === 'POST') {
    published = await json(request);
    response.end();
  } else if (request.headers.authorization === 'Bearer of-this-pod') {
    response.end(JSON.stringify({ keys: published.map((name) => jwk(name, 'publicKey')) }));
  } else {
    response.writeHead(401).end();
  }
}

const read = (name) => fs.readFileSync(`${folder}/server.${name}`);
https.createServer({ cert: read('pem'), key: read('key') }, serve).listen(port, '127.0.0.1');
