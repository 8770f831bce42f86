import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { sipPorts, type SipPorts } from '../ports.ts';
import type { Started } from '../processes.ts';
import type { Caller } from '../sip.ts';
import { Callee } from './callee.ts';

const portsEach = 120;
let siteCount = 0;

/** A running subject, with its own ports and the servers behind it. */
export class Site {
  readonly ports: SipPorts = sipPorts(siteCount++, portsEach);
  readonly tlsPort: number = this.ports.subject + 3;
  /** The ports over which the clients spread their UDP packets and HTTP connections. */
  ingress: readonly number[] = [this.ports.subject];
  /** The processes whose processor time counts, with their children. */
  readonly pids: number[] = [];
  /** The time at which its peers have freed the SIP transactions of their warm-up, and their ring has converged. */
  settledAtMs = 0;
  /** The time at which its latest load ended. */
  loadedAtMs = 0;
  /** The SIP servers, if this process plays them. */
  callees: readonly Callee[] = [];
  /** The SIP load program, if that plays the callees of this site. */
  caller: Caller | undefined;
  /** How long the site needs load before each run, until its tables have their steady size. */
  fillMs = 0;
  /** The `path` of each load that has warmed this site. */
  readonly warmPaths = new Set<string>();
  readonly #stops: (() => unknown)[] = [];

  /** Counts the processor time of the programs, and stops them with the site. */
  add(...programs: readonly Started[]): void {
    for (const program of programs) {
      this.pids.push(program.pid);
      this.onStop(() => program.stop());
    }
  }

  startCallees(): void {
    this.callees = this.ports.callees.map((port) => new Callee(port));
    this.onStop(() => {
      for (const callee of this.callees) callee.close();
    });
  }

  onStop(stop: () => unknown): void {
    this.#stops.push(stop);
  }

  async stop(): Promise<void> {
    await Promise.all(this.#stops.splice(0).map(async (stop) => await stop()));
  }
}

/** Creates a folder that is removed when the benchmark ends. */
export function temporaryFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'sailring-bench-'));
  process.on('exit', () => rmSync(folder, { recursive: true, force: true, maxRetries: 3 }));
  return folder;
}
