// SPDX-License-Identifier: MIT
//
// Alerts and the Grafana dashboard: every expression is valid, every alert has its page and fires when it should.
//
//   node monitoring.mjs PROMTOOL
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { stringify } from 'yaml';
import { read } from './manifests.mjs';

const here = dirname(fileURLToPath(import.meta.url));
const monitoring = join(here, '../helm/kvs/monitoring');

const alerts = read(join(monitoring, 'alerts.yaml'))[0].groups.flatMap((group) => group.rules);
const panels = JSON.parse(readFileSync(join(monitoring, 'grafana.json'), 'utf8')).panels;
const shown = panels.flatMap((panel) =>
  panel.targets.map(({ expr }) => expr.replaceAll('$job', '.*').replaceAll('$__rate_interval', '1m')),
);

function check(promtool) {
  const work = mkdtempSync(join(tmpdir(), 'kvs-rules-'));
  const rules = shown.map((expr, i) => ({ record: `panel:${i}`, expr }));
  try {
    writeFileSync(join(work, 'panels.yaml'), stringify({ groups: [{ name: 'panels', rules }] }));
    execFileSync(promtool, ['check', 'rules', join(work, 'panels.yaml'), join(monitoring, 'alerts.yaml')]);
    execFileSync(promtool, ['test', 'rules', join(here, 'alerts.yaml')], { stdio: ['ignore', 'ignore', 'inherit'] });
  } finally {
    rmSync(work, { recursive: true });
  }
  assert.deepEqual(
    readdirSync(join(here, '../runbooks')).sort(),
    alerts.map(({ annotations }) => annotations.runbook_url.replace('deploy/runbooks/', '')).sort(),
  );
  console.log(`monitoring: ${alerts.length} alerts fire when they should, ${shown.length} panels have valid queries`);
}

check(process.argv[2]);
