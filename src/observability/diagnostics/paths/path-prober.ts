import { BoundedCache } from '../../../base/bounded-cache.ts';
import { pathLimits } from './limits.ts';
import {
  nameOfPort,
  type PathResult,
  type PathResults,
  type ProbedPort,
  type ProbePort,
} from './ports.ts';

/** An unbroken series of probes of one port at one peer. */
interface Series {
  readonly peer: string;
  requestedAtMs: number;
  isOpen: boolean;
  failures: number;
  failingSinceMs: number;
  cause: string;
}

/** Probes the ports of the peers that ask for it; `path-watch.ts` has the overview. */
export class PathProber {
  readonly #probe: ProbePort;
  readonly #now: () => number;
  readonly #series = new BoundedCache<Series>(pathLimits.portsRemembered);
  /** The ports that have ever responded. A floating address keeps its entry when it moves to another host. */
  readonly #reached = new BoundedCache<true>(pathLimits.portsRemembered);

  constructor(probe: ProbePort, now: () => number) {
    this.#probe = probe;
    this.#now = now;
  }

  /** Starts a probe of each port, and returns the results of the earlier probes. */
  serve(peer: string, ports: readonly ProbedPort[]): PathResults {
    return ports.slice(0, pathLimits.portsMax).map((port) => {
      const name = nameOfPort(port);
      const series = this.#seriesOf(name, peer);
      this.#probe(port, (cause) => this.#record(name, series, cause));
      return this.#resultOf(name, series);
    });
  }

  /** Earlier results say nothing about a floating address that has moved, or about a peer that has restarted. */
  #seriesOf(name: string, peer: string): Series {
    const nowMs = this.#now();
    const known = this.#series.get(name);
    const goesOn = known?.peer === peer && nowMs - known.requestedAtMs < 2 * pathLimits.intervalMs;
    const series = goesOn
      ? known
      : { peer, requestedAtMs: 0, isOpen: false, failures: 0, failingSinceMs: 0, cause: '' };
    series.requestedAtMs = nowMs;
    this.#series.set(name, series);
    return series;
  }

  #record(name: string, series: Series, cause: string | undefined): void {
    if (cause === undefined) {
      this.#reached.set(name, true);
      series.isOpen = true;
      series.failures = 0;
      return;
    }
    if (series.failures++ === 0) series.failingSinceMs = series.requestedAtMs;
    series.cause = cause;
  }

  #resultOf(name: string, { isOpen, failures, failingSinceMs, cause }: Series): PathResult | null {
    const hasWorked = this.#reached.get(name) === true;
    if (failures < pathLimits.failuresMin) return isOpen ? { hasWorked } : null;
    return { hasWorked, failure: { cause, forMs: Math.round(this.#now() - failingSinceMs) } };
  }
}
