import { withoutExtras } from './http-pipeline-parts.ts';
import assert from 'node:assert/strict';
import { Counters } from '../../src/base/counters.ts';
import type { Rules } from '../../src/protocol/dcr/index.ts';
import {
  HeaderBlock,
  noBody,
  parseRequestHead,
  type ReceivedRequest,
  type ResponseHead,
} from '../../src/protocol/http/index.ts';
import type { HttpRemote } from '../../src/proxy/http-proxy/forward.ts';
import { HttpPipeline, type HttpPipelineParts } from '../../src/proxy/http-proxy/pipeline.ts';
import { defaultHttpRouting, type HttpRouting } from '../../src/proxy/http-proxy/routing.ts';
import { KeyDeriver } from '../../src/cluster/routing/routing-key.ts';
import { Stamper, type StampKey } from '../../src/cluster/routing/stamp.ts';
import {
  jvmRoutesOf,
  type ClusterView,
  type InstanceStatus,
} from '../../src/cluster/view/index.ts';
import { instanceOf, clusterView } from './pipeline-parts.ts';
import type { HttpRoute } from '../../src/proxy/http-proxy/route.ts';

/** A client of no special trust, in clear text. */
export const httpClient: HttpRemote = {
  address: '192.0.2.7',
  port: 4711,
  isTls: false,
  isTrusted: false,
};

/** Rules that take the key from the query parameter `room`; of a number they wait for ENUM. */
export const roomRules: Rules = {
  kind: 'rule',
  sipKey: () => null,
  httpKey: (subject) => {
    const room = subject.parameter('room');
    if (room?.startsWith('+') === true) return { number: room };
    return room ?? null;
  },
};

/** A view of instances that announce a jvmRoute, `''` for none. */
export function viewWithRoutes(
  instances: Readonly<Record<string, readonly [InstanceStatus, jvmRoute: string]>>,
  self = 'p1',
): ClusterView {
  const statuses = Object.fromEntries(
    Object.entries(instances).map(([name, [status]]) => [name, status]),
  );
  const listed = Object.entries(instances).map(([name, [status, jvmRoute]], at) =>
    instanceOf(name, at + 1, { status, ...(jvmRoute === '' ? {} : { jvmRoute }) }),
  );
  return clusterView(self, statuses, {
    instances: new Map(listed.map((instance) => [instance.name, instance])),
    jvmRoutes: jvmRoutesOf(listed),
  });
}

/** What the clock of these peers says. */
export const epochSeconds = 1_800_000_000;

export interface JourneySetting {
  readonly view: ClusterView;
  readonly rules?: Rules;
  readonly routing?: Partial<HttpRouting>;
  readonly newTraceIds?: HttpPipelineParts['newTraceIds'];
  readonly epochSeconds?: () => number;
  /** Whose turn it is at this peer. */
  readonly turn?: number;
  readonly stampKeys?: readonly StampKey[];
  readonly windows?: HttpPipelineParts['windows'];
}

/** The stamps that all these peers sign with. */
export const stampKeys: readonly StampKey[] = [{ id: 'a', secret: Buffer.alloc(32, 1) }];

export interface JourneyRig {
  readonly pipeline: HttpPipeline;
  readonly counters: Counters;
  readonly setView: (view: ClusterView) => void;
}

/** A peer's journey, its view to be replaced. */
export function journeyOf(setting: JourneySetting): JourneyRig {
  let { view } = setting;
  const counters = new Counters();
  const keys = new KeyDeriver(setting.rules);
  const { newTraceIds } = setting;
  const pipeline = new HttpPipeline({
    ...withoutExtras(),
    ...(setting.windows && { windows: setting.windows }),
    view: () => view,
    keys: () => keys,
    stamper: new Stamper(setting.stampKeys ?? stampKeys),
    counters,
    routing: { ...defaultHttpRouting, ...setting.routing },
    turn: { next: setting.turn ?? 0 },
    epochSeconds: setting.epochSeconds ?? (() => epochSeconds),
    ...(newTraceIds === undefined ? {} : { newTraceIds }),
  });
  return { pipeline, counters, setView: (next) => (view = next) };
}

/** A request as the parser gives it. @param headers lines, each with its CRLF */
export function httpRequest(target: string, headers = '', method = 'GET'): ReceivedRequest {
  const raw = `${method} ${target} HTTP/1.1\r\nHost: shop.example:8080\r\n${headers}\r\n`;
  const progress = parseRequestHead(Buffer.from(raw, 'latin1'));
  assert.ok(progress.kind === 'head', `${method} ${target} ${headers}`);
  return progress.head;
}

/** The decision for a request that must have an instance. */
export function routed(pipeline: HttpPipeline, target: string, headers = ''): HttpRoute {
  const decision = pipeline.decide(httpRequest(target, headers), httpClient);
  assert.ok(decision.kind === 'route', decision.kind);
  return decision;
}

/** 200 with these Set-Cookie headers. */
export function httpResponse(...cookies: string[]): ResponseHead {
  const headers = HeaderBlock.of(cookies.map((value) => ['Set-Cookie', value] as const));
  return { status: 200, reason: 'OK', headers, framing: noBody };
}

/** Names and plain values of the stamps that a response gets, `[]` for none. */
export function stampsOf(
  pipeline: HttpPipeline,
  route: HttpRoute,
  instance: string,
  head: ResponseHead = httpResponse(),
): string[] {
  const set = pipeline.responseCookies(route, instance, head).all('set-cookie');
  return set.map((value) => value.split('.')[0]!);
}

/** `Cookie` line with both stamps, or one of them. */
export function stampLine(bekey: string | undefined, beroute: string | undefined): string {
  const stamper = new Stamper(stampKeys);
  const pairs: string[] = [];
  if (bekey !== undefined) pairs.push(`BEKEY=${bekey}.${stamper.sign('bekey', bekey)}`);
  if (beroute !== undefined) pairs.push(`BEROUTE=${beroute}.${stamper.sign('beroute', beroute)}`);
  return pairs.length === 0 ? '' : `Cookie: ${pairs.join('; ')}\r\n`;
}
