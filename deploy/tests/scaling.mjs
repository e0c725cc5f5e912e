// SPDX-License-Identifier: MIT
//
// The steps of the README with metadata.replicas=0: from one server to three, to four and back, with a lost volume.
// No item is lost.
//
//   node scaling.mjs HELM CHART IMAGE_ROOT
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { read } from './manifests.mjs';
import { Cluster } from './pods.mjs';

const [helm, chart, root] = process.argv.slice(2);
const work = mkdtempSync(join(tmpdir(), 'kvs-scaling-'));
const ITEMS = 100;

function render(values, from = chart) {
  const file = join(work, 'rendered.yaml');
  const options = ['template', 'kvs', from, '--set', `metadata.replicas=0,${values}`];
  writeFileSync(file, execFileSync(helm, options, { stdio: 'pipe' }));
  return read(file);
}

let cluster;
const exec = (command, input) => cluster.pod('kvs-dashboard-0').exec(['kvsctl', ...command.split(' ')], input, 'pipe');
const kvsctl = (command, input) => exec(`${command} --timeout 100s`, input);
const lines = (command) => kvsctl(command).trim().split('\n').map(JSON.parse);
const scale = (count) => cluster.upgrade(render(`storage.replicas=${count},metadata.join=true`));

// Waits until the cluster is healthy with these servers, each of which has replicas.
async function settles(voters, servers) {
  for (let left = 300; ; left--) {
    try {
      kvsctl('cluster status');
      assert.deepEqual(lines('quorum list').map((m) => m.role), Array(voters).fill('voter'));
      assert.equal(lines('nodes list').length, servers);
      break;
    } catch (error) {
      if (left === 0) throw error;
      await sleep(200);
    }
  }
  assert.equal(new Set(lines('partitions list notes').flatMap((p) => p.replicas)).size, servers);
  assert.equal(lines('items list notes').length, ITEMS);
}

async function install(count) {
  cluster = new Cluster(render(`storage.replicas=${count}`), root, mkdtempSync(join(work, 'pods-')));
  await cluster.start();
  kvsctl('tables create notes');
  kvsctl('import notes', Array.from({ length: ITEMS }, (_, i) => `{"key": "${i}", "value": "x"}\n`).join(''));
  await settles(Math.min(3, count), count);
}

// Renders an upgrade with a copy of the chart in which `lookup` finds the stateful sets of the installation.
function renderUpgrade(before, after) {
  const copy = mkdtempSync(join(work, 'chart-'));
  const file = join(copy, 'templates/upgrade.yaml');
  const sets = render(before).filter((m) => m.kind === 'StatefulSet');
  cpSync(chart, copy, { recursive: true });
  writeFileSync(join(copy, 'sets.json'), JSON.stringify(Object.fromEntries(sets.map((m) => [m.metadata.name, m]))));
  const lookup = 'lookup "apps/v1" "StatefulSet" .Release.Namespace';
  writeFileSync(file, readFileSync(file, 'utf8').replaceAll(lookup, 'get (.Files.Get "sets.json" | fromJson)'));
  return render(after, copy);
}

function refusesMistakes() {
  assert.throws(() => render('storage.replicas=2'), /must be 1, or at least 3/);
  assert.throws(() => renderUpgrade('metadata.replicas=3', 'storage.replicas=3'), /cannot become 0/);
  assert.throws(() => renderUpgrade('storage.replicas=3', 'metadata.replicas=3'), /must stay 0/);
  assert.throws(() => renderUpgrade('storage.replicas=3', 'storage.replicas=1'), /must stay at least 3/);
  assert.throws(() => renderUpgrade('storage.replicas=1', 'storage.replicas=3'), /set metadata.join=true/);
  renderUpgrade('storage.replicas=1', 'storage.replicas=3,metadata.join=true');
  renderUpgrade('storage.replicas=4', 'storage.replicas=3');
  renderUpgrade('metadata.replicas=3', 'metadata.replicas=3,storage.replicas=1');
}

async function startsAlone() {
  await install(1);
}

async function growsToThree() {
  await scale(3);
  kvsctl('tables change notes --replication-factor 3');
  await settles(3, 3);
}

async function growsToFour() {
  await scale(4);
  kvsctl('nodes balance');
  await settles(3, 4);
}

async function shrinks() {
  const { folder } = cluster.pod('kvs-storage-3');
  kvsctl('nodes remove kvs-storage-3');
  await scale(3);
  rmSync(folder, { recursive: true });
  await settles(3, 3);
}

async function replacesMember() {
  const pod = cluster.pod('kvs-storage-1');
  await pod.stop();
  rmSync(join(pod.folder, 'data'), { recursive: true });
  pod.start();
  kvsctl('quorum remove kvs-storage-1');
  await pod.ready();
  await settles(3, 3);
}

async function startsWithFour() {
  cluster.end();
  await install(4);
}

const steps = [refusesMistakes, startsAlone, growsToThree, growsToFour, shrinks, replacesMember, growsToFour];
try {
  for (const step of [...steps, startsWithFour]) {
    await step();
    console.log(`scaling: ${step.name}`);
  }
} finally {
  cluster?.end();
  rmSync(work, { recursive: true, force: true, maxRetries: 9 });
}
