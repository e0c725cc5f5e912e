// SPDX-License-Identifier: MIT
//
// Runs the pods of a rendered chart without Kubernetes. Each pod has a network namespace with its own address, the
// files of the image, and the volumes, environment, arguments, probes and hooks of its manifest. Requires root.
import { execFileSync, spawn } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { chmodSync, chownSync, mkdirSync, openSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { isDeepStrictEqual } from 'node:util';

const enter = join(dirname(fileURLToPath(import.meta.url)), '../image/enter.sh');
const ip = (...args) => execFileSync('ip', args, { stdio: ['ignore', 'ignore', 'inherit'] });

// Creates a network bridge for the pods, on which this process has the last address.
function bridge(isIPv6) {
  for (;;) {
    const name = `kvs-${randomInt(100, 200)}-${randomInt(1, 250)}`;
    try {
      execFileSync('ip', ['link', 'add', name, 'type', 'bridge'], { stdio: 'ignore' });
    } catch {
      continue; // the name is in use
    }
    const [, a, b] = name.split('-');
    const net = { name, address: (n) => (isIPv6 ? `fd00:${a}:${b}::${n}` : `10.${a}.${b}.${n}`) };
    // Without nodad, the kernel first checks for a second or two that an IPv6 address is not in use.
    net.flags = isIPv6 ? ['nodad'] : [];
    net.prefix = isIPv6 ? 64 : 24;
    ip('addr', 'add', `${net.address(254)}/${net.prefix}`, 'dev', name, ...net.flags);
    ip('link', 'set', name, 'up');
    return net;
  }
}

export class Cluster {
  constructor(manifests, root, work, isIPv6) {
    Object.assign(this, { root, work, net: bridge(isIPv6), pods: [], podCount: 0 });
    this.adopt(manifests);
    this.isSecure = this.pods[0].spec.volumes.some((volume) => volume.name === 'tls');
  }

  // Creates the pods that do not exist yet, and returns them.
  adopt(manifests) {
    const added = [];
    this.manifests = manifests;
    for (const set of [...this.all('StatefulSet'), ...this.all('Deployment')]) {
      for (let i = 0; i < set.spec.replicas; i++) {
        if (!this.pod(`${set.metadata.name}-${i}`)) added.push(new Pod(this, set, i, ++this.podCount));
      }
    }
    added.forEach((pod) => pod.join());
    this.pods.push(...added);
    this.servers = this.pods.filter((pod) => pod.set.kind === 'StatefulSet');
    writeFileSync(join(this.work, 'hosts'), `127.0.0.1 localhost\n${this.names().join('\n')}\n`);
    return added;
  }

  // Like `helm upgrade --wait`: keeps the secrets, removes and adds pods, and then restarts those that have changed.
  async upgrade(manifests) {
    const setOf = (pod) => manifests.find((m) => m.kind === pod.set.kind && m.metadata.name === pod.set.metadata.name);
    for (const pod of this.pods.filter((p) => p.index >= setOf(p).spec.replicas)) {
      await pod.stop();
      ip('netns', 'del', pod.space);
      this.pods.splice(this.pods.indexOf(pod), 1);
    }
    const added = this.adopt([...this.all('Secret'), ...manifests.filter((m) => m.kind !== 'Secret')]);
    added.forEach((pod) => pod.start());
    await Promise.all(added.map((pod) => pod.ready()));
    for (const pod of [...this.pods].reverse()) {
      if (isDeepStrictEqual(pod.set.spec.template, setOf(pod).spec.template)) continue;
      await pod.stop();
      pod.use(setOf(pod));
      pod.start();
      await pod.ready();
    }
  }

  all(kind) {
    return this.manifests.filter((m) => m.kind === kind);
  }

  one(kind, name) {
    return this.all(kind).find((m) => m.metadata.name === name);
  }

  pod(name) {
    return this.pods.find((pod) => pod.name === name);
  }

  serving(service) {
    const wanted = Object.entries(this.one('Service', service).spec.selector);
    return this.pods.filter((pod) => wanted.every(([key, value]) => pod.labels[key] === value));
  }

  // The entries of the cluster's DNS, relative to the namespace of the release.
  names() {
    return this.all('Service').flatMap(({ metadata: { name } }) =>
      this.serving(name).flatMap((pod) => [
        `${pod.address} ${name} ${name}.${pod.namespace}.svc`,
        ...(pod.set.spec.serviceName === name ? [`${pod.address} ${pod.name}.${name}.${pod.namespace}.svc`] : []),
      ]),
    );
  }

  start() {
    this.pods.forEach((pod) => pod.start());
    return Promise.all(this.pods.map((pod) => pod.ready()));
  }

  // Restarts the pods of a stateful set in the order of Kubernetes: the last one first, and the next one when it is
  // ready again.
  async roll(name) {
    for (const pod of this.pods.filter((p) => p.set.metadata.name === name).reverse()) {
      await pod.stop();
      pod.start();
      await pod.ready();
    }
  }

  end() {
    for (const pod of this.pods) {
      pod.process?.kill('SIGKILL');
      ip('netns', 'del', pod.space);
    }
    ip('link', 'del', this.net.name);
  }
}

class Pod {
  constructor(cluster, set, index, number) {
    Object.assign(this, { cluster, index, number, name: `${set.metadata.name}-${index}` });
    this.address = cluster.net.address(number);
    this.namespace = set.metadata.namespace ?? 'default';
    this.space = `${cluster.net.name}-${number}`;
    this.labels = { ...set.spec.template.metadata.labels, 'topology.kubernetes.io/zone': `zone-${index % 3}` };
    this.use(set);
    this.folder = join(cluster.work, this.name);
    this.log = join(cluster.work, `${this.name}.log`);
    this.isReady = false;
  }

  use(set) {
    this.set = set;
    this.spec = set.spec.template.spec;
    this.container = this.spec.containers[0];
  }

  join() {
    const { name, prefix, flags } = this.cluster.net;
    const wire = `${name}v${this.number}`;
    ip('netns', 'add', this.space);
    ip('link', 'add', wire, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', this.space);
    ip('link', 'set', wire, 'master', name, 'up');
    ip('-n', this.space, 'addr', 'add', `${this.address}/${prefix}`, 'dev', 'eth0', ...flags);
    ip('-n', this.space, 'link', 'set', 'lo', 'up');
    ip('-n', this.space, 'link', 'set', 'eth0', 'up');
  }

  // Creates the files of a config map or secret, with the same symbolic links as in Kubernetes.
  files(volume, folder) {
    const { fsGroup } = this.spec.securityContext;
    const { configMap, secret } = volume;
    const source = configMap
      ? this.cluster.one('ConfigMap', configMap.name)
      : this.cluster.one('Secret', secret.secretName);
    const texts = { ...source.stringData };
    for (const [key, value] of Object.entries(source.data ?? {})) {
      texts[key] = secret ? Buffer.from(value, 'base64').toString() : value;
    }
    rmSync(folder, { recursive: true, force: true });
    mkdirSync(join(folder, '..1'), { recursive: true });
    symlinkSync('..1', join(folder, '..data'));
    const items = (secret ?? configMap).items ?? Object.keys(texts).map((key) => ({ key, path: key }));
    for (const { key, path } of items) {
      writeFileSync(join(folder, '..1', path), texts[key]);
      chmodSync(join(folder, '..1', path), secret?.defaultMode ?? 0o644);
      chownSync(join(folder, '..1', path), 0, fsGroup);
      symlinkSync(`..data/${path}`, join(folder, path));
    }
  }

  mounts() {
    return (this.container.volumeMounts ?? []).map(({ name, mountPath }) => {
      const volume = this.spec.volumes.find((v) => v.name === name);
      const folder = volume?.hostPath?.path ?? join(this.folder, name);
      if (volume && !volume.hostPath) {
        this.files(volume, folder);
      } else {
        mkdirSync(folder, { recursive: true });
        chownSync(folder, 0, this.spec.securityContext.fsGroup);
        chmodSync(folder, 0o2770);
      }
      return `${folder}:${mountPath}`;
    });
  }

  environment() {
    const field = (path) =>
      path === 'metadata.name' ? this.name : this.labels[path.match(/^metadata\.labels\['(.*)'\]$/)[1]];
    const secret = ({ name, key }) => {
      const { data } = this.cluster.one('Secret', name);
      return Buffer.from(data[key], 'base64').toString();
    };
    return this.container.env.map(({ name, value, valueFrom }) => {
      const text = value ?? (valueFrom.fieldRef ? field(valueFrom.fieldRef.fieldPath) : secret(valueFrom.secretKeyRef));
      return `${name}=${text}`;
    });
  }

  inside(command) {
    const hosts = `${join(this.cluster.work, 'hosts')}:/etc/hosts`;
    return [
      ...['netns', 'exec', this.space, enter, this.cluster.root, hosts, ...this.volumes],
      ...['--', ...this.environment(), ...command],
    ];
  }

  start() {
    const log = openSync(this.log, 'a');
    this.volumes = this.mounts();
    this.process = spawn('ip', this.inside(this.container.command ?? ['/usr/bin/kvsd', ...this.container.args]), {
      stdio: ['ignore', log, log],
    });
    this.ended = new Promise((resolve) => this.process.on('exit', (code, signal) => resolve(signal ?? code)));
  }

  // Runs a command in the pod, like `kubectl exec`. With `stdio` 'pipe', its messages are not shown.
  exec(command, input = '', stdio = undefined) {
    return execFileSync('ip', this.inside(command), { input, encoding: 'utf8', stdio });
  }

  url(port) {
    const { containerPort } = this.container.ports.find((p) => p.name === port);
    const isSecure = this.cluster.isSecure && port !== 'health' && this.set.kind === 'StatefulSet';
    const host = this.address.includes(':') ? `[${this.address}]` : this.address;
    return `${isSecure ? 'https' : 'http'}://${host}:${containerPort}`;
  }

  async probe({ httpGet: { path, port } }) {
    try {
      return (await fetch(this.url(port) + path, { signal: AbortSignal.timeout(5000) })).ok;
    } catch {
      return false;
    }
  }

  async ready() {
    for (let i = 0; i < 600 && this.process.exitCode === null; i++) {
      if (await this.probe(this.container.readinessProbe)) {
        if (this.container.livenessProbe && !(await this.probe(this.container.livenessProbe))) throw new Error(`${this.name}: ready, but not alive`);
        this.isReady = true;
        return;
      }
      await sleep(100);
    }
    throw new Error(`${this.name} is not ready:\n${readFileSync(this.log, 'utf8').slice(-3000)}`);
  }

  async hook() {
    const { exec, sleep: pause } = this.container.lifecycle?.preStop ?? {};
    if (!exec) return sleep((pause?.seconds ?? 0) * 1000);
    const process = spawn('ip', this.inside(exec.command), { stdio: 'inherit' });
    return new Promise((resolve) => process.on('exit', resolve));
  }

  async stop() {
    const grace = sleep((this.spec.terminationGracePeriodSeconds ?? 30) * 1000, 'late', { ref: false });
    setTimeout(() => (this.isReady = false), 1000); // clients learn of it with some delay
    const outcome = await Promise.race([this.hook().then(() => this.process.kill() && this.ended), grace]);
    if (outcome !== 0) throw new Error(`${this.name}: it did not shut down cleanly: ${outcome}`);
  }
}
