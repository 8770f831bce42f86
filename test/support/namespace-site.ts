import { execFile, execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { chmodSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { main } from './program.ts';
import { findTool } from './tools.ts';

/*
 * The reference site of the manual in network namespaces, with the manual's addresses, so that tests can start the
 * shipped files. No namespace is connected to the machine's own network, so every program that talks to the site must
 * run in one of them.
 *
 *   home 192.168.7.20 ── nat 203.0.113.50 ──┐
 *                  outside 203.0.113.2 ─────┴── router 203.0.113.1, 192.0.2.1 ── hosts 192.0.2.N
 */

/** A machine of the site. A number N is the host 192.0.2.N. `home` is behind a NAT that admits only replies. */
export type Machine = number | 'router' | 'outside' | 'nat' | 'home';

export interface SiteProcess {
  readonly child: ChildProcess;
  /** Returns what the process has written to stdout and stderr so far. */
  output(): string;
}

const root = fileURLToPath(new URL('../../', import.meta.url));
const referenceHosts = [11, 12, 13];
const pollIntervalMs = 200;
let siteCount = 0;

/** Reads a file of the repository, such as `deploy/keepalived/peer.yaml`. */
export function shippedFile(path: string): string {
  return readFileSync(join(root, path), 'utf8');
}

/** Adapts a file of the host 192.0.2.11 to another host, by changing the lines that the manual tells users to change. */
export function forHost(text: string, host: number): string {
  const others = referenceHosts.filter((other) => other !== host);
  return text
    .replace(/^.*[#;] this machine.*$/gm, (line) =>
      line
        .replaceAll('192.0.2.11', `192.0.2.${host}`)
        .replace(/\b(peer|lb)-1\b/, `$1-${host - 10}`)
        .replace('priority 150', `priority ${150 - 50 * (host - 11)}`),
    )
    .replace(/^.*[#;] another machine.*$/gm, (line) =>
      line.replace(/192\.0\.2\.(1[23])/, (_, n: string) => `192.0.2.${others[Number(n) - 12]}`),
    );
}

export class NamespaceSite {
  /** A temporary folder with a subfolder for each host. */
  readonly folder = mkdtempSync(join(tmpdir(), 'sailring-site-'));
  readonly #id = `sr${process.pid.toString(36)}s${siteCount++}`;
  readonly #hosts: readonly number[];
  readonly #machines: Machine[] = [];
  readonly #processes: { readonly label: string; readonly process: SiteProcess }[] = [];

  /** Call only where `requireNamespaces` holds. The end of the test removes all processes, namespaces and files. */
  constructor(t: Pick<TestContext, 'after'>, hosts: readonly number[] = referenceHosts) {
    this.#hosts = hosts;
    const remove = (): void => this.#remove();
    process.once('exit', remove);
    t.after(() => {
      process.off('exit', remove);
      remove();
    });
    chmodSync(this.folder, 0o755);
    this.#createNetwork();
    const keys = ['gossip.key', 'stamp.key'].map((name) => ({ name, key: randomBytes(32) }));
    for (const host of hosts) {
      mkdirSync(this.folderOf(host));
      for (const { name, key } of keys) this.write(host, name, key.toString('base64'));
    }
  }

  namespaceOf(machine: Machine): string {
    return `${this.#id}-${machine}`;
  }

  /** The working directory of a machine's programs. A host's folder has `gossip.key` and `stamp.key`. */
  folderOf(machine: Machine): string {
    return typeof machine === 'number' ? join(this.folder, String(machine)) : this.folder;
  }

  /** Writes a file into a machine's folder, and returns its path. */
  write(machine: Machine, name: string, text: string): string {
    const path = join(this.folderOf(machine), name);
    writeFileSync(path, text);
    return path;
  }

  /** Starts a program on a machine. The child's process ID is that of the program. */
  start(machine: Machine, program: string, args: readonly string[]): SiteProcess {
    const child = spawn(ipPath(), this.#inside(machine, program, args), {
      cwd: this.folderOf(machine),
    });
    let output = '';
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (chunk: Buffer) => (output += chunk.toString()));
    }
    const started = { child, output: () => output };
    this.#processes.push({ label: `${machine}: ${program} ${args.join(' ')}`, process: started });
    return started;
  }

  /** Runs a program on a machine and returns its stdout. Rejects if the program fails. */
  async run(machine: Machine, program: string, args: readonly string[]): Promise<string> {
    const line = this.#inside(machine, program, args);
    return (await promisify(execFile)(ipPath(), line, { cwd: this.folderOf(machine) })).stdout;
  }

  /** Gives the host 192.0.2.N a second interface, with the address 203.0.113.N and the default route. */
  addPublicAddress(host: number): void {
    this.#ip('router', [
      `link add wan${host} type veth peer name eth1 netns ${this.namespaceOf(host)}`,
      `link set wan${host} master wan up`,
    ]);
    this.#ip(host, [
      `address add 203.0.113.${host}/24 dev eth1`,
      'link set eth1 up',
      'route replace default via 203.0.113.1',
    ]);
  }

  /** Loads nftables rules on a machine. */
  nft(machine: Machine, rules: string): void {
    ip(this.#inside(machine, findTool('nft') ?? 'nft', ['-f', '-']), rules);
  }

  /** Starts a peer. `config` is the text of its `peer.yaml`; by default the file in the host's folder is used. */
  startPeer(host: number, config?: string, args: readonly string[] = []): SiteProcess {
    if (config !== undefined) this.write(host, 'peer.yaml', config);
    const line = [main, 'start', '-c', 'peer.yaml', ...args];
    return this.start(host, process.execPath, line);
  }

  /** Starts keepalived, by default with the shipped configuration. The test must call `requireTool('keepalived', t)`. */
  startKeepalived(
    host: number,
    config = forHost(shippedFile('deploy/keepalived/keepalived.conf'), host),
  ): SiteProcess {
    const file = this.write(host, 'keepalived.conf', config);
    const pids = [`--pid=${file}.pid`, `--vrrp_pid=${file}.vrrp.pid`];
    const args = ['--dont-fork', '--log-console', '--no-syslog', '--vrrp', '-f', file, ...pids];
    return this.start(host, findTool('keepalived') ?? 'keepalived', args);
  }

  /** Requests a path from a host's admin server. Returns undefined unless the status is 2xx. Needs curl. */
  async admin(host: number, path: string, method = 'GET'): Promise<string | undefined> {
    const curl = (...args: string[]): Promise<string | undefined> =>
      this.run(host, 'curl', [
        ...['-s', '-m', '5', '--noproxy', '*', '-X', method, ...args],
        `http://127.0.0.1:7948${path}`,
      ]).catch(() => undefined);
    if (method === 'GET' && !/^\/(?:bans|calls|pins|trace)/u.test(path)) return curl('-f');
    // The rejection names the file with the peer's generated token.
    const file = /needs the token in ([^;]+);/u.exec((await curl()) ?? '')?.[1];
    return file && curl('-f', '--oauth2-bearer', readFileSync(file, 'utf8').trim());
  }

  /** Waits until the peers of these hosts are ready and have each other on the ring. */
  async peersReady(hosts: readonly number[] = this.#hosts): Promise<void> {
    for (const host of hosts) {
      await this.until(`the peer of host ${host} is ready`, async () => {
        if ((await this.admin(host, '/readyz')) === undefined) return false;
        const status = JSON.parse((await this.admin(host, '/status')) ?? '{}') as {
          ring?: { members: readonly unknown[] };
        };
        return (status.ring?.members.length ?? 0) >= hosts.length;
      });
    }
  }

  /** Returns the hosts that have an address. */
  holdersOf(address: string): number[] {
    return this.#hosts.filter(
      (host) => ip(['-n', this.namespaceOf(host), '-o', 'address', 'show', 'to', address]) !== '',
    );
  }

  /** Waits until exactly one host has an address, and returns that host. */
  async holderOf(address: string, except?: number): Promise<number> {
    let holders: number[] = [];
    await this.until(`one host holds ${address}`, () => {
      holders = this.holdersOf(address);
      return holders.length === 1 && holders[0] !== except;
    });
    return holders[0]!;
  }

  /** Cuts a host's power: it sends no further packet, its programs end, and it loses its floating addresses. */
  killHost(host: number): void {
    this.#ip('router', [`link set to${host} down`]);
    this.#killPrograms(host);
    this.#ip(host, ['address flush dev eth0']);
  }

  /** Connects a killed host again. The caller starts its programs. */
  bootHost(host: number): void {
    this.#ip('router', [`link set to${host} up`]);
    this.#ip(host, [`address add 192.0.2.${host}/24 dev eth0`, 'route add default via 192.0.2.1']);
  }

  /** Polls a condition. After the timeout, it rejects with the latest output of all programs. */
  async until(
    what: string,
    holds: () => boolean | Promise<boolean>,
    timeoutMs = 180_000,
  ): Promise<void> {
    const endMs = performance.now() + timeoutMs;
    while (!(await holds())) {
      if (performance.now() > endMs) throw new Error(`timed out until ${what}\n${this.logs()}`);
      await pause(pollIntervalMs);
    }
  }

  /** Returns the latest output of all programs, for the message of a failed test. */
  logs(): string {
    return this.#processes
      .map(({ label, process }) => `--- ${label}\n${process.output().slice(-1_500)}`)
      .join('\n');
  }

  #createNetwork(): void {
    this.#add('router');
    this.#addBridge('lan', '192.0.2.1');
    this.#addBridge('wan', '203.0.113.1');
    for (const host of this.#hosts) this.#attach(host, 'lan', `192.0.2.${host}`, '192.0.2.1');
    this.#attach('outside', 'wan', '203.0.113.2', '203.0.113.1');
    this.#attach('nat', 'wan', '203.0.113.50', '203.0.113.1');
    this.#add('home');
    this.#ip('nat', [
      `link add lan type veth peer name eth0 netns ${this.namespaceOf('home')}`,
      'address add 192.168.7.1/24 dev lan',
      'link set lan up',
    ]);
    this.#configure('home', '192.168.7.20', '192.168.7.1');
    const forward = `echo 1 > /proc/sys/net/ipv4/ip_forward
      f=/proc/sys/net/bridge/bridge-nf-call-iptables; [ ! -e $f ] || echo 0 > $f`;
    for (const router of ['router', 'nat'] as const)
      ip(this.#inside(router, 'sh', ['-c', forward]));
    this.nft(
      'nat',
      `table ip home {
        chain out { type nat hook postrouting priority srcnat; oifname "eth0" masquerade random; }
        chain in { type filter hook input priority 0; iifname "eth0" ct state new drop; }
      }\n`,
    );
  }

  #add(machine: Machine): void {
    ip(['netns', 'add', this.namespaceOf(machine)]);
    this.#machines.push(machine);
    this.#ip(machine, ['link set lo up']);
  }

  #addBridge(name: string, address: string): void {
    this.#ip('router', [
      `link add ${name} type bridge forward_delay 0`,
      `address add ${address}/24 dev ${name}`,
      `link set ${name} up`,
    ]);
  }

  #attach(machine: Machine, bridge: string, address: string, gateway: string): void {
    this.#add(machine);
    this.#ip('router', [
      `link add to${machine} type veth peer name eth0 netns ${this.namespaceOf(machine)}`,
      `link set to${machine} master ${bridge} up`,
    ]);
    this.#configure(machine, address, gateway);
  }

  #configure(machine: Machine, address: string, gateway: string): void {
    this.#ip(machine, [
      `address add ${address}/24 dev eth0`,
      'link set eth0 up',
      `route add default via ${gateway}`,
    ]);
  }

  #ip(machine: Machine, commands: readonly string[]): void {
    ip(['-n', this.namespaceOf(machine), '-batch', '-'], `${commands.join('\n')}\n`);
  }

  #inside(machine: Machine, program: string, args: readonly string[]): string[] {
    return ['netns', 'exec', this.namespaceOf(machine), program, ...args];
  }

  /** Kills every process in a machine's namespace, including the children of the started programs. */
  #killPrograms(machine: Machine): void {
    for (const pid of ip(['netns', 'pids', this.namespaceOf(machine)]).match(/\d+/g) ?? []) {
      try {
        process.kill(Number(pid), 'SIGKILL');
      } catch {
        // The process has ended by itself.
      }
    }
  }

  #remove(): void {
    for (const { process } of this.#processes) process.child.kill('SIGKILL');
    for (const machine of this.#machines.splice(0)) {
      this.#killPrograms(machine);
      ip(['netns', 'delete', this.namespaceOf(machine)]);
    }
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 3 });
  }
}

function ipPath(): string {
  return findTool('ip') ?? 'ip';
}

function ip(args: readonly string[], input = ''): string {
  return execFileSync(ipPath(), args, { input, encoding: 'utf8', stdio: 'pipe' });
}
