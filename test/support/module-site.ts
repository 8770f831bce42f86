/**
 * A rig for end-to-end tests of an embedded module: three peers behind a per-packet sprayer, and real softphones, all on
 * loopback. The SIP domain is 127.0.0.1, and a phone's default password is `secret-of-USER`.
 *
 * @example
 * if (!requireTool('baresip', t) || !requireTool('linphonec', t)) return;
 * const site = await ModuleSite.start(t, { module: 'test/fixtures/registrar/registrar.mjs', rules });
 * const [ann, bob] = await Promise.all([site.baresip('ann'), site.linphone('bob')]);
 * ann.dial('bob');
 * await bob.answer();
 * await ann.reaches('established');
 * await site.killHolder();
 * await site.rollingRestart();
 * assert.equal(await ann.hangUp(), 200);
 * await bob.reaches('idle');
 */
import { writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { TestContext } from 'node:test';
import { Counters } from '../../src/base/counters.ts';
import { Sprayer } from '../../src/host/io/sprayer/sprayer.ts';
import { Baresip } from './baresip.ts';
import { freeSipPorts } from './free-port.ts';
import { Linphone } from './linphone.ts';
import { LoopbackSite } from './loopback-site.ts';
import { endPeerProcess, startPeerProcess, type PeerProcess } from './peers.ts';

type Keys = Readonly<Record<string, unknown>>;

export interface ModuleSiteOptions {
  /** The module's file, relative to the repository, or its source text. */
  readonly module: string;
  /** The text of a rules file. */
  readonly rules?: string;
  /** Further configuration keys. Those under `sip` and `application` are added to the rig's own. */
  readonly config?: Keys & { readonly sip?: Keys; readonly application?: Keys };
  /** Environment variables for the module. They are set in this process until the test ends, and peers inherit them. */
  readonly env?: Readonly<Record<string, string>>;
}

export interface PhoneOptions {
  readonly password?: string;
  readonly transport?: 'udp' | 'tcp';
  /** 0 means that the phone does not register. Default: 600. */
  readonly registerSeconds?: number;
  /** A port from `freePhonePort`, for a module that must know the phone's address before the phone starts. */
  readonly port?: number;
}

interface Status {
  readonly calls?: number;
  readonly ring: { readonly members: readonly unknown[] };
}

const address = '127.0.0.1';
const names = ['peer-1', 'peer-2', 'peer-3'];

/** Reserves a port for a phone. The next port is reserved too, because baresip listens there for TLS. */
export async function freePhonePort(): Promise<number> {
  const search = async (): Promise<number> => {
    const [port = 0, next] = await freeSipPorts(2);
    return next === port + 1 ? port : search();
  };
  // Concurrent searches would take turns at the ports, so that neither finds two in a row.
  return (lastSearch = lastSearch.then(search));
}

let lastSearch = Promise.resolve(0);

export class ModuleSite extends LoopbackSite {
  /** The running peers by name. */
  readonly peers = new Map<string, PeerProcess>();
  /** The sprayer's `host:port` for SIP. */
  readonly sip: string;
  /** The sprayer's URL for HTTP. */
  readonly http: string;
  readonly #t: TestContext;
  readonly #options: ModuleSiteOptions;
  /** The ports for SIP, HTTP and gossip by peer name. A restarted peer keeps them. */
  readonly #ports: ReadonlyMap<string, readonly number[]>;
  #log = '';

  private constructor(t: TestContext, options: ModuleSiteOptions, ports: readonly number[]) {
    super(t);
    this.#t = t;
    this.#options = options;
    this.sip = `${address}:${ports.at(-1)}`;
    this.http = `http://${address}:${ports.at(-2)}`;
    this.#ports = new Map(names.map((name, at) => [name, ports.slice(3 * at, 3 * at + 3)]));
    const { env = {} } = options;
    Object.assign(process.env, env);
    t.after(async () => {
      // A clean stop would wait for the calls that a failed test has left behind.
      const running = [...this.peers.values()].filter(isRunning);
      await Promise.all(running.map((peer) => endPeerProcess(peer, 'SIGKILL')));
      for (const name of Object.keys(env)) Reflect.deleteProperty(process.env, name);
    });
  }

  static async start(t: TestContext, options: ModuleSiteOptions): Promise<ModuleSite> {
    const ports = await freeSipPorts(3 * names.length + 2);
    const site = new ModuleSite(t, options, ports);
    await Promise.all(names.map((name) => site.#startPeer(name)));
    await site.#converged();
    const sprayer = new Sprayer({
      mode: 'per-packet',
      sip: { address, port: ports.at(-1)! },
      http: { address, port: ports.at(-2)! },
      peers: [...site.peers.values()].map(({ sip, http }) => ({ sip: sip.udp, http })),
      counters: new Counters(),
    });
    t.after(() => sprayer.stop());
    await sprayer.start();
    return site;
  }

  /** Starts a baresip, and waits until it is registered. */
  async baresip(user: string, options: PhoneOptions = {}): Promise<Baresip> {
    const phone = new Baresip(this, await this.#account(user, options));
    await (options.registerSeconds === 0 ? phone.prints(/baresip is ready/) : phone.registered());
    return phone;
  }

  /** Starts a linphonec, and waits until it is registered. */
  async linphone(user: string, options: PhoneOptions = {}): Promise<Linphone> {
    const phone = new Linphone(this, await this.#account(user, options));
    await (options.registerSeconds === 0 ? phone.prints(/linphonec>/) : phone.registered());
    return phone;
  }

  /** Waits until a peer counts a call, and returns the name of the peer that counts the most. */
  async holder(): Promise<string> {
    let holder = '';
    await this.until('a peer holds a call', async () => {
      const calls = (await this.#statuses()).map((status) => status?.calls ?? 0);
      const most = Math.max(...calls);
      holder = [...this.peers.keys()][calls.indexOf(most)] ?? '';
      return most > 0;
    });
    return holder;
  }

  /** Sends SIGKILL to the peer that holds a call, waits until the others have removed it, and returns its name. */
  async killHolder(): Promise<string> {
    const name = await this.holder();
    await this.stop(name, 'SIGKILL');
    return name;
  }

  /** Ends a peer, and waits until the others have removed it from their rings. SIGTERM makes it drain first. */
  async stop(name: string, signal: 'SIGTERM' | 'SIGKILL' = 'SIGTERM'): Promise<void> {
    const peer = this.peers.get(name);
    if (peer === undefined) throw new Error(`${name} is not running`);
    process.kill(peer.pid, signal);
    await this.until(`${name} has exited`, () => !isRunning(peer));
    this.peers.delete(name);
    await this.#converged();
  }

  /** Stops a peer if it is running, starts it again, and waits until all peers are ready. */
  async restart(name: string): Promise<void> {
    if (this.peers.has(name)) await this.stop(name);
    await this.#startPeer(name);
    await this.#converged();
  }

  /** Restarts every peer, one at a time. A peer that was killed starts first. */
  async rollingRestart(): Promise<void> {
    const dead = names.filter((name) => !this.peers.has(name));
    for (const name of new Set([...dead, ...names])) await this.restart(name);
  }

  /** Returns what all peers have logged so far, including the module's lines and the peers that have ended. */
  override log(): string {
    return this.#log;
  }

  async #account(user: string, options: PhoneOptions) {
    const { password = `secret-of-${user}`, transport = 'udp', registerSeconds = 600 } = options;
    const loopback = { port: options.port ?? (await freePhonePort()), proxy: this.sip };
    return { user, password, transport, registerSeconds, loopback };
  }

  async #startPeer(name: string): Promise<void> {
    const { module, rules, config = {} } = this.#options;
    const [sip, http, gossip] = this.#ports.get(name)!.map((port) => ({ address, port }));
    const others = [...this.#ports].filter(([other]) => other !== name);
    const file = module.includes('\n')
      ? this.#write(`${name}.mjs`, module)
      : resolve(import.meta.dirname, '../..', module);
    const keys = {
      gossip: { listen: gossip, seeds: others.map(([, ports]) => `${address}:${ports[2]}`) },
      http: { listeners: [http] },
      ...(rules === undefined ? {} : { rules: { file: this.#write(`${name}.xml`, rules) } }),
      drainQuietMs: 500,
      drainTimeoutMs: 600_000,
      log: { level: 'info' },
      ...config,
      sip: {
        publicAddress: this.sip,
        aliases: [`${address}:5060`],
        listeners: [
          ...['udp', 'tcp'].map((transport) => ({ transport, ...sip })),
          { transport: 'ws', address, port: 0 },
        ],
        ...config.sip,
      },
      application: { kind: 'embedded', module: file, store: 'memory', ...config.application },
    };
    const peer = await startPeerProcess(
      this.#t,
      name,
      keys,
      undefined,
      (text) => (this.#log += text),
    ).catch((cause: unknown) => {
      throw new Error(`${name} did not start\n${this.#log}`, { cause });
    });
    this.peers.set(name, peer);
  }

  #write(name: string, text: string): string {
    writeFileSync(join(this.folder, name), text);
    return join(this.folder, name);
  }

  /** Waits until every running peer is ready and has exactly the running peers in its ring. */
  async #converged(): Promise<void> {
    await this.until(`${this.peers.size} peers are ready`, async () =>
      (await this.#statuses()).every((status) => status?.ring.members.length === this.peers.size),
    );
  }

  /** Returns the status of each running peer, or undefined for a peer that is not ready. */
  async #statuses(): Promise<(Status | undefined)[]> {
    return Promise.all(
      [...this.peers.values()].map(async ({ admin }) => {
        const readiness = await fetch(`http://${admin}/readyz`);
        await readiness.arrayBuffer();
        if (!readiness.ok) return undefined;
        return (await (await fetch(`http://${admin}/status`)).json()) as Status;
      }),
    );
  }
}

function isRunning({ pid }: PeerProcess): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}
