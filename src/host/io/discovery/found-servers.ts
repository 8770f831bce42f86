import { hash } from 'node:crypto';
import { defaultPool } from '../../../base/pool.ts';
import type { Server } from '../../../base/server.ts';
import { compareText } from '../../../cluster/state/entry.ts';
import { serverAddressText } from '../../../cluster/state/index.ts';
import { serverLimits } from '../../../cluster/state/limits.ts';
import { tagOfPool } from '../../../protocol/ring/index.ts';
import type { InstancesDnsConfig } from '../../config/index.ts';

/** The maximum length of an instance's name. */
const nameLengthMax = 64;

/** One address of a server, as found in DNS. */
export interface ServerEndpoint {
  /** The host name in the SRV record. */
  readonly target?: string;
  readonly host: string;
  readonly port: number;
  /** The SRV priority (RFC 2782). Lower values are preferred. */
  readonly priority: number;
  /** The SRV weight, relative to the other records with the same priority. */
  readonly weight: number;
}

/**
 * Converts DNS results to servers. Each name is built from the address or SRV target and the port, so that all peers
 * use the same name for a server. Priorities are renumbered 1, 2, 3…, and weights are scaled so that the smallest of each
 * priority is 1.
 */
export function serversAt(
  endpoints: readonly ServerEndpoint[],
  { name, transport, httpPort, nameBy, pool = defaultPool }: InstancesDnsConfig,
): readonly Server[] {
  const ranks = [...new Set(endpoints.map(({ priority }) => priority))].sort((a, b) => a - b);
  const isHttp = /^_https?\./iu.test(name);
  // One address may serve several pools, so the name includes the pool's tag. A pool's name could be too long.
  const suffix = pool === defaultPool ? '' : `_${tagOfPool(pool).slice(-7)}`;
  const lightest = new Map<number, number>();
  for (const { priority, weight } of endpoints) {
    if (weight > 0) lightest.set(priority, Math.min(weight, lightest.get(priority) ?? weight));
  }
  const byTarget = Map.groupBy(endpoints, ({ target }) => target);
  return endpoints.map((endpoint) => {
    const { target, host, port, priority } = endpoint;
    const sip = isHttp || port === 0 ? {} : { sip: { host, port, transport } };
    const http = isHttp ? port : httpPort;
    const end = `_${port === 0 ? String(httpPort) : port}${suffix}`;
    const nameByAddress = `${host.replaceAll(':', '-')}${end}`;
    // If a target has several addresses, all peers must give its name to the same one.
    const isNamed = nameBy === 'target' && byTarget.get(target)!.every((it) => host <= it.host);
    const machine = isNamed ? target?.toLowerCase() : undefined;
    return {
      ...(machine === undefined
        ? { name: nameByAddress }
        : { name: validName(machine, end), machine }),
      ...(pool === defaultPool ? {} : { pool }),
      ...sip,
      ...(http === undefined ? {} : { http: { host, port: http } }),
      weight: weightOf(endpoint.weight, lightest.get(priority)),
      priority: Math.min(ranks.indexOf(priority) + 1, serverLimits.priorityMax),
    };
  });
}

/** A target that is too long for a name, or has other characters, is cut and made unique again by its hash. */
function validName(target: string, end: string): string {
  const start = target.replaceAll(/[^\w.-]/gu, '-');
  if (start === target && start.length + end.length <= nameLengthMax) return `${start}${end}`;
  const rest = `-${hash('sha256', target).slice(0, 8)}${end}`;
  return `${start.slice(0, nameLengthMax - rest.length)}${rest}`;
}

/**
 * Returns a server's SRV weight relative to the smallest positive weight of the same priority, limited to 0.1 to 100. A
 * server with weight 0 thus gets a very small share (RFC 2782). If all weights of the priority are 0, the result is 1.
 */
function weightOf(weight: number, lightest: number | undefined): number {
  if (lightest === undefined) return 1;
  const share = weight / lightest;
  return Math.min(Math.max(Math.round(share * 100) / 100, 0.1), 100);
}

/**
 * Tracks the servers found in DNS. A server that is no longer listed drains for `dnsForgottenMs` before it is removed,
 * because it may still have calls. It is removed at once if another name has its address.
 */
export class FoundServers {
  #seen: ReadonlyMap<string, { readonly server: Server; readonly atMs: number }> = new Map();

  /**
   * Records a DNS result and returns all current servers.
   * @param nowMs monotonic time in ms
   */
  take(listed: readonly Server[], nowMs: number): readonly Server[] {
    const taken = new Set(listed.map(serverAddressText));
    const kept = [...this.#seen].filter(
      ([, { server, atMs }]) =>
        nowMs - atMs < serverLimits.dnsForgottenMs && !taken.has(serverAddressText(server)),
    );
    const names = listed.map((server) => [server.name, { server, atMs: nowMs }] as const);
    this.#seen = new Map([...kept, ...names]);
    // The first of two targets with one address wins, so their order must be the same at all peers.
    return [...this.#seen.values()]
      .sort((one, other) => compareText(one.server.machine ?? '', other.server.machine ?? ''))
      .map(({ server, atMs }) => (atMs === nowMs ? server : { ...server, status: 'draining' }));
  }
}
