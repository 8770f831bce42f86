import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Counters } from '../../base/counters.ts';
import { formatHostPort } from '../../base/network.ts';
import { tokenFileName } from '../../host/admin/generated-token.ts';
import { Sprayer, type SprayerMode } from '../../host/io/sprayer/sprayer.ts';
import { cliLimits } from '../limits.ts';
import type { ClusterPlan } from './cluster-config.ts';
import { waitForMembers, waitWhilePaused } from './cluster-members.ts';
import { clusterAddress, type PeerPorts } from './cluster-ports.ts';
import type { ClusterAddresses } from './cluster-text.ts';
import { LocalProcess } from './local-process.ts';

export interface RunningClusterOptions {
  readonly plan: ClusterPlan;
  readonly mode: SprayerMode;
  /** The descriptor that gets the standard output of the peers. */
  readonly outputFd: number;
  /** Called when a process has replaced another. */
  readonly onRestart: (name: string, pid: number) => void;
  /** Called when a restart has to wait for a peer that does not respond. */
  readonly onPaused: (name: string) => void;
  /** Called when a peer that was serving exits by itself. */
  readonly onExit: (text: string, runningCount: number) => void;
}

/** The processes and the sprayer of `sailring cluster`. Only one start or restart may run at a time. */
export class RunningCluster {
  readonly #options: RunningClusterOptions;
  readonly #sprayer: Sprayer;
  /** All processes that have not exited, including those that only wait to replace another. */
  readonly #processes = new Set<LocalProcess>();
  /** The process that serves as each peer. */
  readonly #serving = new Map<PeerPorts, LocalProcess>();
  #sprayerStart: Promise<unknown> | undefined;
  #isStopping = false;

  constructor(options: RunningClusterOptions) {
    const { ports } = options.plan;
    this.#options = options;
    this.#sprayer = new Sprayer({
      mode: options.mode,
      sip: { address: clusterAddress, port: ports.sip },
      http: { address: clusterAddress, port: ports.http },
      peers: ports.peers.map((peer) => ({ sip: at(peer.sip), http: at(peer.http) })),
      counters: new Counters(),
    });
  }

  get isServing(): boolean {
    return this.#serving.size > 0;
  }

  get addresses(): ClusterAddresses {
    const { ports, folder } = this.#options.plan;
    const { sip, http, peers } = ports;
    const tokenOf = ({ name }: PeerPorts): string =>
      readFileSync(join(folder, name, tokenFileName), 'utf8').trim();
    return {
      sip: { udp: at(sip), tcp: at(sip) },
      http: url(http),
      peers: peers.map((peer) => ({
        name: peer.name,
        pid: this.#serving.get(peer)?.pid ?? 0,
        sip: at(peer.sip),
        http: url(peer.http),
        admin: url(peer.admin),
        dashboard: `${url(peer.admin)}/${tokenOf(peer)}/`,
        gossip: at(peer.gossip),
        link: at(peer.link),
        ...(peer.inspector !== undefined && { inspector: at(peer.inspector) }),
      })),
    };
  }

  /**
   * Starts all peers from the files as they are now. The running peers are replaced only after the module has started in
   * every new process. Resolves with true when all peers see each other and the sprayer listens.
   *
   * @param outdated resolves when the files have changed again; unless a peer has been replaced, the result is then false
   * @throws if a process exits
   */
  async deploy(outdated: Promise<void>): Promise<boolean> {
    const next = this.#options.plan.ports.peers.map((peer) => [peer, this.#spawn(peer)] as const);
    try {
      const prepared = Promise.all(next.map(([, process]) => process.prepared));
      if ((await Promise.race([prepared, outdated])) === undefined) return false;
      if (this.#sprayerStart === undefined) await this.#startAll(next);
      else for (const [peer, process] of this.#stoppedFirst(next)) await this.#swap(peer, process);
      return true;
    } finally {
      for (const [peer, process] of next) if (this.#serving.get(peer) !== process) process.kill();
    }
  }

  /**
   * Restarts the running peers as an operator would: each one drains and exits, and its successor must be on every ring
   * before the next one stops. Rejects if a peer does not come back.
   */
  async restart(): Promise<void> {
    for (const peer of this.#options.plan.ports.peers.filter((it) => this.#serving.has(it))) {
      await this.#retire(peer, 'drain');
      await this.#rejoin(peer, this.#spawn(peer));
    }
  }

  /** Makes all peers reload their configuration and rules. */
  reload(): void {
    for (const process of this.#serving.values()) process.reload();
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    await this.#sprayer.stop();
    await Promise.all(Array.from(this.#processes, (process) => process.stop()));
  }

  kill(): void {
    this.#isStopping = true;
    for (const process of this.#processes) process.kill();
  }

  #spawn(peer: PeerPorts): LocalProcess {
    if (this.#isStopping) throw new Error('the cluster is stopping');
    const { plan, outputFd, onExit } = this.#options;
    const process = new LocalProcess({ plan, peer }, outputFd);
    this.#processes.add(process);
    void process.ended.then((how) => {
      this.#processes.delete(process);
      if (this.#serving.get(peer) !== process) return;
      this.#serving.delete(peer);
      if (!this.#isStopping) onExit(`${peer.name} (pid ${process.pid}) ${how}`, this.#serving.size);
    });
    return process;
  }

  async #startAll(next: readonly Successor[]): Promise<void> {
    await Promise.all(next.map(([, process]) => process.listen()));
    for (const [peer, process] of next) this.#serving.set(peer, process);
    await this.#whole();
    await (this.#sprayerStart = this.#sprayer.start());
  }

  /** Peers that are down return first, so that they can take over the sessions of the others. */
  #stoppedFirst(next: readonly Successor[]): Successor[] {
    const rank = ([peer]: Successor): number => Number(this.#serving.has(peer));
    return next.toSorted((one, other) => rank(one) - rank(other));
  }

  /** A single peer has nobody to hand its sessions to, so it does not drain, and new connections wait for its successor. */
  async #swap(peer: PeerPorts, successor: LocalProcess): Promise<void> {
    const isAlone = [...this.#serving.keys()].every((other) => other === peer);
    const swapped = this.#retire(peer, isAlone ? 'stop' : 'drain').then(() =>
      this.#rejoin(peer, successor),
    );
    if (isAlone) this.#sprayer.holdConnections(swapped);
    await swapped;
  }

  async #retire(peer: PeerPorts, how: 'drain' | 'stop'): Promise<void> {
    // A peer at a breakpoint can neither take sessions over nor admit a new process.
    for (const { name, admin } of how === 'drain' ? this.#serving.keys() : [])
      await waitWhilePaused(url(admin), () => this.#options.onPaused(name));
    const process = this.#serving.get(peer);
    this.#serving.delete(peer);
    await process?.[how]();
    await process?.ended;
  }

  async #rejoin(peer: PeerPorts, process: LocalProcess): Promise<void> {
    await process.listen();
    this.#serving.set(peer, process);
    await this.#whole();
    this.#options.onRestart(peer.name, process.pid);
  }

  /** Waits until every running peer sees all others on the ring. */
  async #whole(): Promise<void> {
    const admin = Array.from(this.#serving.keys(), (peer) => url(peer.admin));
    const timeout = AbortSignal.timeout(cliLimits.clusterReadyTimeoutMs);
    try {
      await waitForMembers(admin, admin.length, timeout);
    } catch (error) {
      throw new Error('the peers did not find each other; their log lines above say why', {
        cause: error,
      });
    }
  }
}

type Successor = readonly [peer: PeerPorts, process: LocalProcess];

function at(port: number): string {
  return formatHostPort(clusterAddress, port);
}

function url(port: number): string {
  return `http://${at(port)}`;
}
