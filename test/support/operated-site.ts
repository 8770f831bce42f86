import { once } from 'node:events';
import { existsSync, mkdirSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { NamespaceSite, type SiteProcess } from './namespace-site.ts';
import { main } from './program.ts';

/*
 * A workstation and hosts on which the commands of the manual run unchanged. Each host has its own disk and its own
 * network, mount and PID namespaces. The scripts in `machines/` stand in for ssh, scp, systemd and reboot.
 */

const machines = join(import.meta.dirname, 'machines');

/** The time after which commands count as hung, such as a loop that waits for a host in vain. */
const commandsMsMax = 180_000;

/** The files that Debian's packages give a new host, as far as the site needs them. */
const systemFiles = {
  'etc/hosts': `127.0.0.1 localhost\n127.0.1.1 ${hostname()}\n`,
  'etc/resolv.conf': 'nameserver 203.0.113.2\n',
  'etc/systemd/system/asterisk.service':
    'ExecStart=asterisk -f -n -U asterisk\nExecReload=asterisk -rx "core reload"\n',
  'etc/systemd/system/keepalived.service':
    'ExecStart=keepalived --dont-fork --log-console --no-syslog\nExecReload=kill -HUP $MAINPID\n',
};

const newDisk = `mkdir -p etc/systemd/system etc/enabled root var/lib/asterisk var/log/asterisk var/spool/asterisk/voicemail/default
  cp -R ${machines}/host bin
  cp -a "$ASTERISK_ROOT/etc/asterisk" "$ASTERISK_ROOT/etc/passwd" "$ASTERISK_ROOT/etc/group" etc/
  chown -R --reference=etc/asterisk/pjsip.conf var/*/asterisk
  touch etc/enabled/asterisk
  printf 'prefix=%s\\noffline=true\\nupdate-notifier=false\\n' "$PWD/npm" >root/.npmrc
  mkdir -p npm/bin npm/lib/node_modules
  cp -R ../package npm/lib/node_modules/sailring
  ln -s ../lib/node_modules/sailring/sailring npm/bin/
  ln -s '${process.execPath}' bin/node`;

export class OperatedSite {
  readonly network: NamespaceSite;
  /** The working directory on the workstation. */
  readonly workstation: string;
  readonly #environment: readonly string[];

  constructor(t: TestContext, hosts: readonly number[]) {
    this.network = new NamespaceSite(t, hosts);
    const { folder } = this.network;
    this.workstation = join(folder, 'workstation');
    mkdirSync(this.workstation);
    this.#writePackage();
    this.#environment = [
      `PATH=${machines}/workstation:${folder}/package:${process.env['PATH'] ?? ''}`,
      `SITE=${folder}`,
      `NODE_COMPILE_CACHE=${process.env['NODE_COMPILE_CACHE'] ?? join(folder, 'cache')}`,
    ];
  }

  /** Starts shell commands on the workstation. The first command that fails ends them. */
  start(commands: string): SiteProcess {
    const args = ['-C', this.workstation, ...this.#environment, 'sh', '-ec', commands];
    return this.network.start('router', 'env', args);
  }

  /** Runs shell commands on the workstation, and returns their output. Rejects if one fails. */
  async run(commands: string): Promise<string> {
    const started = this.start(commands);
    const timer = setTimeout(() => started.child.kill('SIGKILL'), commandsMsMax);
    const [code] = (await once(started.child, 'close')) as [number | null];
    clearTimeout(timer);
    if (code !== 0) throw new Error(`exit code ${code} from:\n${commands}\n${started.output()}`);
    return started.output();
  }

  ssh(host: number, command: string): Promise<string> {
    return this.run(`ssh root@192.0.2.${host} '${command}'`);
  }

  /** Boots a host from a new disk, which has the packages but no files of the site. */
  async install(host: number): Promise<void> {
    const disk = this.network.folderOf(host);
    rmSync(disk, { recursive: true });
    mkdirSync(disk);
    const npm = realpathSync((await this.run('command -v npm')).trim());
    await this.network.run(host, 'sh', ['-ec', `${newDisk}\nln -s '${npm}' bin/npm`]);
    for (const [name, text] of Object.entries(systemFiles)) this.network.write(host, name, text);
    const boot = `while unshare --mount --pid --fork ${machines}/boot.sh; do :; done`;
    const path = 'PATH=/usr/local/sbin:/usr/sbin:/usr/bin:/sbin:/bin';
    this.network.start(host, 'env', [...this.#environment, path, `DISK=${disk}`, 'sh', '-c', boot]);
    await this.network.until(`host ${host} has booted`, () => existsSync(join(disk, 'pid')));
    // Asterisk can hang if it gets SIGTERM while it starts, and the stand-in for systemd never kills it.
    await this.ssh(host, 'until asterisk -rx "core waitfullybooted"; do sleep 0.2; done');
  }

  cutPower(host: number): void {
    rmSync(join(this.network.folderOf(host), 'pid'));
    this.network.killHost(host);
  }

  /** Returns the journal of a service. */
  log(host: number, unit: 'asterisk' | 'keepalived' | 'sailring'): string {
    const path = join(this.network.folderOf(host), `var/log/${unit}.log`);
    return existsSync(path) ? readFileSync(path, 'utf8') : '';
  }

  /** Writes a package whose command runs this source tree, because building the real one takes a minute. */
  #writePackage(): void {
    const folder = join(this.network.folder, 'package');
    mkdirSync(folder);
    const manifest = { name: 'sailring', version: '1.0.0', bin: { sailring: 'sailring' } };
    writeFileSync(join(folder, 'package.json'), JSON.stringify(manifest));
    const command = `#!/bin/sh\nexec '${process.execPath}' '${main}' "$@"\n`;
    writeFileSync(join(folder, 'sailring'), command, { mode: 0o755 });
  }
}
