import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { Counters } from '../../base/counters.ts';
import { formatHostPort } from '../../base/network.ts';
import { describeStore } from '../../base/store-address.ts';
import { cliLimits } from '../limits.ts';
import { type SprayerMode, Sprayer } from '../../host/io/sprayer/sprayer.ts';
import { clusterAddress, clusterPeerYaml, type ClusterFiles } from './cluster-config.ts';
import { ClusterMember } from './cluster-member.ts';
import { waitForMembers } from './cluster-members.ts';
import { type ClusterPorts, clusterPorts, wantedPorts } from './cluster-ports.ts';
import { clusterStore } from './cluster-store.ts';
import { type ClusterAddresses, clusterText } from './cluster-text.ts';
import { dcrCheck } from '../dcr/dcr-check.ts';
import { findOccupied } from './free-ports.ts';
import { printError, type CliOutput } from '../output.ts';
import { packageFile } from '../../host/package.ts';
import { bufferProcessOutput, exitProcess } from '../start/process-output.ts';
import { restartText } from '../restart-text.ts';
import { stopSignal } from '../start/stop-signals.ts';

/*
 * `sailring cluster` runs a complete cluster on 127.0.0.1 for demonstrations and tests.
 *
 * Each peer is a child process with a generated configuration in a temporary folder, so that it can be killed like a
 * real node. This process runs a layer-4 sprayer in front of the peers. It prints the addresses only after all peers
 * see each other.
 *
 * A peer that dies is reported and not restarted, which lets the user watch the failover. No peer outlives this
 * process, because each one stops when its standard input closes.
 */

export interface ClusterOptions {
  readonly peers: number;
  readonly basePort?: number;
  readonly dcr?: string;
  readonly rules?: string;
  /** The path of an application module. The default is the demo. */
  readonly application?: string;
  /** The store of the module's values, as in `application.store`. */
  readonly store?: string;
  readonly sprayer: SprayerMode;
  readonly json?: boolean;
}

/**
 * Runs the cluster until a stop signal arrives.
 *
 * @returns the exit code, with which the caller must end the process
 */
export async function cluster(options: ClusterOptions, out: CliOutput): Promise<number> {
  bufferProcessOutput(new Counters());
  const ports = clusterPorts(options.peers, options.basePort);
  const { application } = options;
  const rules = resolve(ownRulesOf(options) ?? packageFile('dcr-examples/conference.xml'));
  if ((await dcrCheck(rules, { ...out, out: () => undefined })) !== 0) return 1;
  const module = application === undefined ? 'demo' : resolve(application);
  const files = { rules, module, store: clusterStore(options.store, module, ports.sip) };
  const occupied = await findOccupied(wantedPorts(ports), clusterAddress);
  if (occupied !== undefined) {
    const { port, purpose } = occupied;
    const remedy = 'stop the program that uses it, or choose other ports with --base-port N';
    printError(out, `port ${port} (${purpose}) is in use or not allowed; ${remedy}`);
    return 1;
  }
  const running = new RunningCluster(ports, options.sprayer, files);
  const signal = stopSignal(
    (exitCode) => {
      running.kill();
      void exitProcess(exitCode);
    },
    () => running.reload(),
  );
  // Remove the peers and their temporary files on every exit path.
  process.once('exit', () => running.kill());
  try {
    const addresses = await Promise.race([running.start(), signal]);
    if (typeof addresses === 'string') return 0;
    out.out(await readyText(options, addresses, files));
    const report = (message: string): void => printError(out, message);
    const allEnded = running.watch(report);
    process.on('SIGUSR2', () => {
      void running.restart(restartText(options.json, out)).catch((error: unknown) => {
        report(
          `the rolling restart was aborted: ${error instanceof Error ? error.message : String(error)}`,
        );
      });
    });
    const end = await Promise.race([signal, allEnded]);
    if (end === 'all ended') printError(out, 'all peers have exited');
    return end === 'all ended' ? 1 : 0;
  } catch (error) {
    printError(out, error instanceof Error ? error.message : String(error));
    return 1;
  } finally {
    await running.stop();
  }
}

function ownRulesOf({ dcr, rules }: ClusterOptions): string | undefined {
  return dcr ?? rules;
}

async function readyText(
  options: ClusterOptions,
  addresses: ClusterAddresses,
  { rules, store }: ClusterFiles,
): Promise<string> {
  const { json, application, sprayer } = options;
  if (json === true) return `${JSON.stringify(addresses)}\n`;
  if (application === undefined)
    return clusterText(addresses, sprayer, { rules, home: await homeOf(addresses.http) });
  const advice =
    "The conference example's rules select the sessions. Use --dcr FILE for your own.\n";
  return [
    clusterText(addresses, sprayer, undefined),
    `The module's values are stored in: ${describeStore(store)}. Use --store to change that.\n`,
    ownRulesOf(options) === undefined ? advice : '',
  ].join('');
}

/** Returns the name of the peer that hosts conference 42 of the demo. */
async function homeOf(http: string): Promise<string | undefined> {
  const { headers } = await fetch(`${http}/phone?ConferenceName=42`, { method: 'HEAD' });
  return headers.get('x-served-by') ?? undefined;
}

class RunningCluster {
  readonly #ports: ClusterPorts;
  readonly #sprayer: Sprayer;
  readonly #directory: string;
  readonly #peers: readonly ClusterMember[];
  #isRestarting = false;
  #isStopping = false;

  constructor(ports: ClusterPorts, mode: SprayerMode, files: ClusterFiles) {
    this.#ports = ports;
    this.#directory = mkdtempSync(join(tmpdir(), 'sailring-'));
    const secret = randomBytes(32).toString('base64url');
    this.#peers = ports.peers.map((peer) => {
      const file = join(this.#directory, `${peer.name}.yaml`);
      writeFileSync(file, clusterPeerYaml(peer, ports, secret, files), { mode: 0o600 });
      return new ClusterMember(peer.name, file, `http://${clusterAddress}:${peer.admin}/`);
    });
    this.#sprayer = new Sprayer({
      mode,
      sip: { address: clusterAddress, port: ports.sip },
      http: { address: clusterAddress, port: ports.http },
      peers: ports.peers.map((peer) => ({ sip: at(peer.sip), http: at(peer.http) })),
      counters: new Counters(),
    });
  }

  /** Resolves when all peers see each other and the sprayer listens. */
  async start(): Promise<ClusterAddresses> {
    await Promise.all(this.#peers.map((peer) => peer.ready));
    await this.#whole();
    const { sip, http } = await this.#sprayer.start();
    return {
      sip,
      http: `http://${http}`,
      peers: this.#ports.peers.map((peer, index) => ({
        name: peer.name,
        pid: this.#peers[index]!.pid,
        sip: at(peer.sip),
        http: url(peer.http),
        admin: url(peer.admin),
        gossip: at(peer.gossip),
        link: at(peer.link),
      })),
    };
  }

  /** Waits until every running peer sees all others on the ring. */
  async #whole(): Promise<void> {
    const running = this.#ports.peers.filter((_, at) => this.#peers[at]?.isRunning === true);
    const admin = running.map((peer) => url(peer.admin));
    const timeout = AbortSignal.timeout(cliLimits.clusterReadyTimeoutMs);
    try {
      await waitForMembers(admin, running.length, timeout);
    } catch (error) {
      throw new Error('the peers did not find each other; their log lines above say why', {
        cause: error,
      });
    }
  }

  /** Reports each peer that exits unexpectedly. Resolves when all peers have exited. */
  async watch(report: (message: string) => void): Promise<'all ended'> {
    await Promise.all(
      this.#peers.map(async (peer) => {
        const how = await peer.ended;
        if (!this.#isStopping)
          report(`${peer.name} (pid ${peer.pid}) ${how}; the other peers keep running`);
      }),
    );
    return 'all ended';
  }

  /**
   * Performs a rolling restart: a restarted peer must be back on every peer's ring before the next peer stops. Does
   * nothing if a restart is already in progress. Rejects if a peer does not come back.
   */
  async restart(report: (name: string, pid: number) => void): Promise<void> {
    if (this.#isRestarting) return;
    this.#isRestarting = true;
    try {
      for (const peer of this.#peers.filter(({ isRunning }) => isRunning)) {
        if (this.#isStopping) return;
        await peer.restart();
        await this.#whole();
        report(peer.name, peer.pid);
      }
    } finally {
      this.#isRestarting = false;
    }
  }

  /** Makes all peers reload their configuration and rules. */
  reload(): void {
    for (const peer of this.#peers) peer.reload();
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    await this.#sprayer.stop();
    await Promise.all(this.#peers.map((peer) => peer.stop()));
    this.#removeDirectory();
  }

  /** Kills all peers immediately. */
  kill(): void {
    this.#isStopping = true;
    for (const peer of this.#peers) if (peer.isRunning) peer.kill();
    this.#removeDirectory();
  }

  #removeDirectory(): void {
    rmSync(this.#directory, { recursive: true, force: true });
  }
}

function at(port: number): string {
  return formatHostPort(clusterAddress, port);
}

function url(port: number): string {
  return `http://${at(port)}`;
}
