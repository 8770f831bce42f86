import { healthLimits } from '../../cluster/availability/limits.ts';
import type { Clock } from '../../base/clock.ts';
import { defaultProbePath, type HealthConfig } from '../config/sections/health.ts';
import type { AnnouncedMember, WebServer } from '../../cluster/view/index.ts';
import { HeaderBlock, type ResponseReceiver } from '../../protocol/http/index.ts';
import { emptyEnvelope } from '../../cluster/routing/envelope.ts';
import { presenceLimits } from '../../cluster/limits.ts';
import type { HttpServers } from './world.ts';

export interface AdoptedWebServersParts {
  readonly clock: Clock;
  readonly http: () => Pick<HttpServers, 'setAdopted' | 'adoptedPoolOf'>;
  readonly healthOf: (pool: string | undefined) => HealthConfig;
  /** Called with the result of a probe, possibly before {@link AdoptedWebServers.follow} has returned. */
  readonly onProbed: (instance: string, isReached: boolean) => void;
}

interface Probe {
  readonly server: WebServer;
  readonly pool: string | undefined;
  /** Undefined until the probe has a result. */
  result?: 'reached' | 'forbidden' | 'failed';
  isHandedOver: boolean;
}

/** Finds out which web servers of other sidecar peers this peer can reach. */
export class AdoptedWebServers {
  readonly #parts: AdoptedWebServersParts;
  #probes = new Map<string, Probe>();

  constructor(parts: AdoptedWebServersParts) {
    this.#parts = parts;
  }

  isReached(instance: string): boolean {
    if (this.#probes.get(instance)?.result !== 'reached') return false;
    return this.#parts.http().adoptedPoolOf(instance)?.isDown !== true;
  }

  /** Whether the first probe of a web server has no result yet. */
  isUndecided(instance: string): boolean {
    const probe = this.#probes.get(instance);
    return probe !== undefined && probe.result === undefined;
  }

  /** Whether a web server has been tried in vain, so that its sessions need not wait for its peer. */
  hasFailed(instance: string): boolean {
    const result = this.#probes.get(instance)?.result;
    return result === 'failed' || (result === 'reached' && !this.isReached(instance));
  }

  stop(): void {
    this.#probes.clear();
  }

  /** Probes the web servers of the given members, whose peers are gone or may soon be gone. */
  follow(leaving: readonly AnnouncedMember[], members: readonly AnnouncedMember[]): void {
    const before = this.#probes;
    this.#probes = new Map();
    for (const { name, announced } of leaving) {
      const { webServer: server, pool, isHandingOver } = { ...announced };
      if (server === undefined || isAmbiguous(server, members)) continue;
      const known = before.get(name);
      const isHandedOver = isHandingOver === true;
      const isKnown =
        known?.server.address === server.address && (known.isHandedOver || !isHandedOver);
      this.#probes.set(name, isKnown ? known : { server, pool, isHandedOver });
    }
    const servers = Array.from(this.#probes, ([name, { server }]) => [name, server] as const);
    this.#parts.http().setAdopted(new Map(servers));
    for (const [name, probe] of this.#probes)
      if (probe !== before.get(name)) this.#probe(name, probe);
  }

  #probe(instance: string, probe: Probe): void {
    if (this.#probes.get(instance) !== probe) return;
    const { clock } = this.#parts;
    const ignore = (): void => undefined;
    let isSettled = false;
    const settle = (result: NonNullable<Probe['result']>): void => {
      if (isSettled || this.#probes.get(instance) !== probe) return;
      isSettled = true;
      // A failed peer may never return. One failed probe then ends the adoption, before the address can pass to another server.
      if (result === 'reached' && !probe.isHandedOver)
        clock.schedule(clock.now() + presenceLimits.webProbeMs, () => this.#probe(instance, probe));
      if (probe.result === result) return;
      probe.result = result;
      this.#parts.onProbed(instance, result === 'reached');
    };
    if (!probe.isHandedOver)
      clock.schedule(clock.now() + healthLimits.httpProbeMs, () => settle('failed'));
    const response: ResponseReceiver = {
      ...{ data: ignore, end: ignore, pause: ignore, resume: ignore },
      // A server that admits only its own peer responds with 403.
      head: ({ status }) =>
        settle(status === 403 ? 'forbidden' : status < 500 ? 'reached' : 'failed'),
      reset: () => settle('failed'),
    };
    const { path: target = defaultProbePath, host = probe.server.address } = this.#parts.healthOf(
      probe.pool,
    );
    // An IPv6 address needs brackets (RFC 9110 section 7.2).
    const headers = HeaderBlock.of([
      ['Host', /^[^[]*:.*:/u.test(host) ? `[${host}]` : host],
      ['User-Agent', 'sailring-health-check'],
    ]);
    const request = { method: 'HEAD', target, headers, framing: { kind: 'none' } } as const;
    const pool = this.#parts.http().adoptedPoolOf(instance);
    if (pool === undefined) settle('failed');
    else pool.serve(request, { ...emptyEnvelope, instance }, response).end([]);
  }
}

/** An address that several peers announce, such as that of a container bridge, leads each of them to its own server. */
export function isAmbiguous({ address }: WebServer, members: readonly AnnouncedMember[]): boolean {
  return members.filter(({ announced }) => announced?.webServer?.address === address).length > 1;
}
