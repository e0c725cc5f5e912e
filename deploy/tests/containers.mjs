// SPDX-License-Identifier: MIT
//
// Runs the services of a compose file without a container engine. Each has a network namespace with its own address, the
// files of the image, its volumes and its arguments. Requires root.
import { execFileSync, spawn } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { chownSync, mkdirSync, openSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const enter = join(dirname(fileURLToPath(import.meta.url)), '../image/enter.sh');
const ip = (...args) => execFileSync('ip', args, { stdio: ['ignore', 'ignore', 'inherit'] });

// Creates a network bridge for the containers, on which this process has the last address.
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

export class Project {
  constructor(services, root, work, isIPv6) {
    Object.assign(this, { root, work, net: bridge(isIPv6), hosts: join(work, 'hosts') });
    this.containers = Object.entries(services).map(([name, service], i) => new Container(this, name, service, i + 1));
    writeFileSync(this.hosts, `127.0.0.1 localhost\n${this.containers.map((c) => `${c.address} ${c.name}\n`).join('')}`);
  }

  end() {
    for (const container of this.containers) {
      container.process?.kill('SIGKILL');
      ip('netns', 'del', container.space);
    }
    ip('link', 'del', this.net.name);
  }
}

class Container {
  constructor(project, name, service, number) {
    Object.assign(this, { project, name, service, address: project.net.address(number) });
    this.host = this.address.includes(':') ? `[${this.address}]` : this.address;
    this.space = `${project.net.name}-${number}`;
    this.log = join(project.work, `${name}.log`);
    this.volumes = service.volumes.map((text) => {
      const [volume, target] = text.split(':');
      const folder = join(project.work, volume);
      mkdirSync(folder, { recursive: true });
      chownSync(folder, 65532, 65532);
      return `${folder}:${target}`;
    });
    this.connect(number);
  }

  connect(number) {
    const { name, prefix, flags } = this.project.net;
    const wire = `${name}v${number}`;
    ip('netns', 'add', this.space);
    ip('link', 'add', wire, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', this.space);
    ip('link', 'set', wire, 'master', name, 'up');
    ip('-n', this.space, 'addr', 'add', `${this.address}/${prefix}`, 'dev', 'eth0', ...flags);
    ip('-n', this.space, 'link', 'set', 'lo', 'up');
    ip('-n', this.space, 'link', 'set', 'eth0', 'up');
  }

  inside(command) {
    const { root, hosts } = this.project;
    return ['netns', 'exec', this.space, enter, root, `${hosts}:/etc/hosts`, ...this.volumes, '--', ...command];
  }

  start() {
    const log = openSync(this.log, 'a');
    const { entrypoint = ['/usr/bin/kvsd'], command } = this.service;
    this.process = spawn('ip', this.inside([...entrypoint, ...command]), { stdio: ['ignore', log, log] });
    this.ended = new Promise((resolve) => this.process.on('exit', (code, signal) => resolve(signal ?? code)));
  }

  // Like `docker compose exec`. With `stdio` 'pipe', the messages of the command are not shown.
  exec(command, input = '', stdio = undefined) {
    return execFileSync('ip', this.inside(command), { input, encoding: 'utf8', stdio });
  }

  async stop() {
    this.process.kill();
    const outcome = await this.ended;
    if (outcome !== 0) throw new Error(`${this.name}: it did not shut down cleanly: ${outcome}`);
  }
}
