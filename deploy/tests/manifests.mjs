// SPDX-License-Identifier: MIT
//
// Validates rendered manifests against the types of Kubernetes: missing members, wrong types, unknown members.
//
//   node manifests.mjs RENDERED.yaml..
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseAllDocuments } from 'yaml';

const here = dirname(fileURLToPath(import.meta.url));

export function read(file) {
  return parseAllDocuments(readFileSync(file, 'utf8')).flatMap((document) => {
    if (document.errors.length > 0) throw new Error(`${file}: ${document.errors[0].message}`);
    const value = document.toJS();
    return value === null ? [] : [value];
  });
}

function moduleOf({ apiVersion, kind }) {
  const models = apiVersion.startsWith('monitoring.coreos.com/')
    ? '@kubernetes-models/prometheus-operator'
    : 'kubernetes-models';
  return `${models}/${apiVersion}/${kind}`;
}

// The check before an upgrade must see the settings that the pods get. Kubernetes expands $(NAME) and $$ in variables.
function checkSettings(manifests) {
  const job = manifests.find((m) => m.kind === 'Job' && m.metadata.name.endsWith('-check-upgrade'));
  if (job === undefined) return;
  const pods = manifests.find((m) => m.kind === 'StatefulSet' && m.metadata.name.endsWith('-storage'));
  const { value } = job.spec.template.spec.containers[0].env.find(({ name }) => name === 'SETTINGS_storage');
  const expanded = value.replace(/\$\$|\$\(\w+\)/g, (found) => (found === '$$' ? '$' : 'a variable'));
  assert.equal(`${expanded}\n`, pods.spec.template.metadata.annotations['kvs/settings']);
}

// The TypeScript compiler checks the members, and the models check their values.
async function check(files) {
  const manifests = files.flatMap(read);
  files.map(read).forEach(checkSettings);
  const folder = mkdtempSync(join(here, 'node_modules', '.check-'));
  try {
    const lines = manifests.map(
      (m, i) =>
        `import type { I${m.kind} as T${i} } from '${moduleOf(m)}';\n` +
        `export const ${m.kind}_${m.metadata.name.replaceAll('-', '_')}_${i}: T${i} = ${JSON.stringify(m, null, 1)};\n`,
    );
    writeFileSync(join(folder, 'manifests.ts'), lines.join(''));
    const options = ['--noEmit', '--strict', '--skipLibCheck', '--module', 'preserve', '--types', ''];
    execFileSync(join(here, 'node_modules/.bin/tsc'), [...options, join(folder, 'manifests.ts')], {
      stdio: 'inherit',
    });
  } finally {
    rmSync(folder, { recursive: true });
  }
  for (const m of manifests) {
    const { [m.kind]: Model } = await import(moduleOf(m));
    new Model(m).validate();
    for (const { from } of (m.kind === 'NetworkPolicy' && m.spec.ingress) || []) {
      assert.notEqual(from?.length, 0, `${m.metadata.name}: an empty "from" allows all connections`);
    }
  }
  return manifests.length;
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const count = await check(process.argv.slice(2));
  console.log(`manifests: ${count} are valid`);
}
