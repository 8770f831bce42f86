import { cpSync, existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import type { Machine, NamespaceSite, SiteProcess } from './namespace-site.ts';
import { suite } from './suite.ts';

/** Debian 12 has no Asterisk package, so the tests run it by chroot in the tree that `.ci/install-asterisk` creates. */
const root = process.env['ASTERISK_ROOT'] ?? '';

const resumeService = join(import.meta.dirname, '../../examples/asterisk/resume/main.ts');

/** The folders that each Asterisk needs for itself. They are mounted over those of the shared tree. */
const privateFolders = ['etc/asterisk', 'var/lib/asterisk', 'var/log', 'var/spool', 'run'];

/** Whether Asterisk is installed. Its absence fails only the release suite, because Debian's sid may be broken on any day. */
export function requireAsterisk(t: TestContext): boolean {
  if (root !== '' && existsSync(join(root, 'usr/sbin/asterisk'))) return true;
  const message = 'ASTERISK WAS NOT TESTED: run .ci/install-asterisk DIR and set ASTERISK_ROOT=DIR';
  if (suite === 'release') throw new Error(message);
  console.error(`\n*** ${message} ***\n`);
  t.skip(message);
  return false;
}

/** An Asterisk on a machine of a site, with Debian's configuration and the given files on top of it. */
export class Asterisk {
  /** The private part of this Asterisk's file system. */
  readonly folder: string;
  readonly #site: NamespaceSite;
  readonly #machine: Machine;
  #process: SiteProcess;

  constructor(site: NamespaceSite, machine: Machine, files: Readonly<Record<string, string>>) {
    this.#site = site;
    this.#machine = machine;
    this.folder = join(site.folder, `asterisk-${machine}`);
    const folders = ['var/lib/asterisk', 'var/log/asterisk', 'var/spool/asterisk', 'run/asterisk'];
    for (const path of folders) mkdirSync(join(this.folder, path), { recursive: true });
    const settings = join(this.folder, 'etc/asterisk');
    cpSync(join(root, 'etc/asterisk'), settings, { recursive: true });
    for (const [name, text] of Object.entries(files)) writeFileSync(join(settings, name), text);
    writeFileSync(join(this.folder, 'etc/resolv.conf'), 'nameserver 203.0.113.2\n');
    this.#process = this.#start();
    if ('resume.conf' in files)
      site.start(machine, process.execPath, [resumeService, join(settings, 'manager.conf')]);
  }

  signal(name: NodeJS.Signals): void {
    this.#process.child.kill(name);
  }

  get isRunning(): boolean {
    const { exitCode, signalCode } = this.#process.child;
    return exitCode === null && signalCode === null;
  }

  /** Starts a killed Asterisk again, with its files and a new log. */
  async restart(): Promise<void> {
    await this.#site.until('Asterisk has ended', () => !this.isRunning);
    this.#process = this.#start();
    await this.ready();
  }

  /** Returns the log, which includes each step of the dial plan. */
  log(): string {
    return this.#process.output();
  }

  async ready(): Promise<void> {
    await this.#site.until('Asterisk has started', () => this.log().includes('Asterisk Ready'));
  }

  /** Runs a command of Asterisk's console. */
  command(text: string): Promise<string> {
    return this.#site.run(this.#machine, 'sh', this.#shellArguments(['-rx', text]));
  }

  /** Returns one line for each SIP channel, with its name and its running application. */
  async channels(): Promise<string[]> {
    const lines = (await this.command('core show channels concise')).split('\n');
    return lines.filter((line) => line.startsWith('PJSIP/'));
  }

  #start(): SiteProcess {
    return this.#site.start(this.#machine, 'sh', this.#shellArguments(['-f', '-n', '-vvv']));
  }

  /** `ip netns exec` gives each program its own mount namespace, so these mounts end with the program. */
  #shellArguments(args: readonly string[]): string[] {
    const script = `root=$1 own=$2; shift 2
      for path in ${privateFolders.join(' ')} etc/resolv.conf; do mount --bind "$own/$path" "$root/$path"; done
      mount --rbind /dev "$root/dev"
      exec chroot "$root" /usr/sbin/asterisk "$@"`;
    return ['-ec', script, 'sh', root, this.folder, ...args];
  }
}
