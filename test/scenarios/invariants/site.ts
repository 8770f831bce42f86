import { barredStatus } from '../rig/site-script.ts';
import type { Evidence, Invariant } from './invariant.ts';

/** docs/reference/http.md: a web request stays in its pool, and only the peer describes the client and the routing. */
function* webRequests({ plan, journal, servers, browserHost }: Evidence): Iterable<string> {
  for (const request of journal.webRequests) {
    const { instance, target } = request;
    const { pool } = servers.find(({ name }) => name === instance)!;
    if (pool !== plan.pool) yield `${target} reached ${instance} in the pool ${pool}`;
    const expected = {
      'X-Forwarded-For': browserHost,
      'X-Real-IP': undefined,
      'Client-Cert': undefined,
      'proxy-keep': undefined,
    };
    for (const [name, value] of Object.entries(expected)) {
      const found = request.header(name);
      if (found !== value)
        yield `${instance} got ${target} with ${name} "${found}" instead of "${value}"`;
    }
  }
  for (const path of journal.pages.keys()) {
    const { length } = journal.webRequests.filter(({ target }) => target === path);
    if (length > 1) yield `${path} was delivered ${length} times`;
  }
}

/** docs/reference/status.md: only 5xx, missing responses and certain rejections are errors. */
function* healthyServers({ journal, servers, overviews }: Evidence): Iterable<string> {
  for (const server of servers.filter((it) => !journal.unhealthy.has(it))) {
    for (const { instances } of overviews) {
      const { state = 'missing', errorRatio } =
        instances.find((it) => it.name === server.name) ?? {};
      if (!['up', 'slow', 'draining'].includes(state))
        yield `the overview calls the healthy server ${server.name} ${state}`;
      else if (errorRatio) yield `the overview shows errors at the healthy server ${server.name}`;
    }
  }
}

/** docs/reference/status.md: no scenario blocks a port, so drains, restarts and crashes must raise no such alarm. */
function* openPorts({ overviews }: Evidence): Iterable<string> {
  for (const { kind, text } of overviews.flatMap(({ problems }) => problems))
    if (kind === 'path') yield `the overview says that ${text}`;
}

function* countsAtZero({ overviews, metrics }: Evidence): Iterable<string> {
  for (const { name, calls, connections } of overviews.at(-1)!.instances) {
    if (calls) yield `the overview still counts ${calls} calls at ${name}`;
    if (connections) yield `the overview still counts ${connections} connections at ${name}`;
  }
  for (const { name, incoming, outgoing } of overviews.at(-1)!.trunks) {
    const calls = (incoming?.calls ?? 0) + (outgoing?.calls ?? 0);
    if (calls > 0) yield `the overview still counts ${calls} calls on the trunk ${name}`;
  }
  for (const [line] of metrics.matchAll(/^sailring_window_waiting\{.*\} [1-9].*$/gmu))
    yield `requests are still waiting: ${line}`;
}

/** docs/reference/metrics.md: each request for an instance counts once, with its final response and last instance. */
function* requestCounts({ journal, metrics }: Evidence): Iterable<string> {
  // The counters of a dead peer are lost.
  if (journal.deadPeers.size > 0) return;
  const counts = new Map<string, { counted: number; sent: number }>();
  const add = (series: string, kind: 'counted' | 'sent', by: number): void => {
    const both = counts.get(series) ?? { counted: 0, sent: 0 };
    counts.set(series, { ...both, [kind]: both[kind] + by });
  };
  // A peer may respond to a CANCEL itself and still pass it on, so either of them may count as serving it.
  // After a handover, a request counts at the instance to which its ingress peer sent it, which may have forwarded it.
  const hasHandover = [...journal.replaced].some((it) => !journal.deadServers.has(it));
  const seriesOf = (method: string, status: string, instance: string): string =>
    `${method} ${status}${method === 'CANCEL' || hasHandover ? '' : ` at ${instance}`}`;
  const sample =
    /^sailring_requests_total\{protocol="\w+",method="(\w+)",status="(\w+)",served_by="(.+)"\} ([1-9]\d*)$/gmu;
  for (const [, method, status, instance, count] of metrics.matchAll(sample))
    add(seriesOf(method!, status!, instance!), 'counted', Number(count));
  for (const { method, sent, final, receivers, setsResumePoint } of journal.exchanges) {
    const last = receivers.at(-1);
    if (sent === undefined || method === 'ACK') continue;
    if (sent.party.role === 'server' && last?.role !== 'server' && !setsResumePoint) continue;
    // The rejections by a trunk's limits and by the script, which no server has seen, have their own metrics.
    if (last === undefined && [486, barredStatus].includes(final?.message.status ?? 0)) continue;
    const status = final === undefined ? 'none' : `${Math.floor(final.message.status / 100)}xx`;
    add(seriesOf(method, status, last?.name ?? 'none'), 'sent', 1);
  }
  for (const { target, instance } of journal.webRequests)
    add(seriesOf('GET', journal.pages.has(target) ? '2xx' : '1xx', instance), 'sent', 1);
  for (const { instance } of journal.internalRequests)
    add(seriesOf('GET', '2xx', instance), 'sent', 1);
  for (const [series, { counted, sent }] of counts) {
    if (counted !== sent)
      yield `sailring_requests_total has ${counted} instead of ${sent} for ${series}`;
  }
}

function* noDefects({ defects }: Evidence): Iterable<string> {
  for (const defect of defects) yield `an error was logged by ${defect}`;
}

export const siteInvariants: readonly Invariant[] = [
  webRequests,
  healthyServers,
  openPorts,
  countsAtZero,
  requestCounts,
  noDefects,
];
