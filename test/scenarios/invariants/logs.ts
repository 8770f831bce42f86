import { listenerPorts } from '../../sim/site/peer-sockets.ts';
import { uriOf } from '../../sim/site/text-message.ts';
import { isAtLimit } from '../call-duration.ts';
import type { Exchange } from '../rig/journal.ts';
import { domain } from '../rig/plan.ts';
import type { Evidence } from './invariant.ts';

/* The access log and the call records, as docs/reference/logs.md describes them. */

type Line = Evidence['records'][number];

export function* noRecords({ records }: Evidence): Iterable<string> {
  if (records.length > 0) yield `${records.length} lines were logged although the logs are off`;
}

export function* callRecords(evidence: Evidence): Iterable<string> {
  const { journal, records } = evidence;
  const lines = Map.groupBy(
    records.filter(({ type }) => type === 'call'),
    ({ callId }) => callId,
  );
  const calls = Map.groupBy(
    journal.exchanges.filter(({ sent }) => sent),
    ({ callId }) => callId,
  );
  for (const [callId, exchanges] of calls) {
    const invite = exchanges.findLast((it) => it.method === 'INVITE' && !it.message.tag('to'));
    if (invite === undefined) continue;
    const ofPeers = journal.exchanges.filter((it) => it.callId === callId && it.message.standIn);
    const bye = [...exchanges, ...ofPeers].find(({ method }) => method === 'BYE');
    const found = lines.get(callId) ?? [];
    const name = `the call record of ${callId}`;
    lines.delete(callId);
    // The recorder of the call may have died, and the next one knows only the BYE, if that was accepted.
    if (isBeforeDeath(evidence, invite) && found.every(({ partial }) => partial)) {
      if (found.length > 0 || bye?.final?.message.status === 200)
        yield* compare(name, found, { end: bye?.message.standIn ? 'server-lost' : 'bye' });
      continue;
    }
    yield* compare(name, found, {
      ...routingOf(evidence, invite),
      ...endOf(evidence, invite, bye),
      caller: shortUri(invite.message.first('from')),
      callee: shortUri(invite.message.first('to')),
      partial: undefined,
      reasonPhrase: (it: unknown) => (it !== undefined) === Number(found[0]?.['status']) >= 300,
      repairs: (it: unknown) => outcomesIn(it) === repairsOf(ofPeers),
    });
  }
  for (const callId of lines.keys())
    yield `there is a call record of ${String(callId)}, which is not a call`;
}

function outcomesIn(repairs: unknown = []): string {
  return (repairs as Line[]).map(({ outcome }) => outcome).join();
}

/** Returns the outcomes that the peers' own requests in a call amount to. Each repair ends with a request to the party. */
function repairsOf(ofPeers: readonly Exchange[]): string {
  const isRecovered = ofPeers.some(({ isRecovery }) => isRecovery);
  const outcomes: Readonly<Record<string, string>> = {
    INVITE: isRecovered ? 'recovered' : 'moved',
    BYE: 'hung-up',
  };
  const accepted = ofPeers.filter(
    ({ message, replies }) =>
      message.standIn === 'server' &&
      !isAtLimit(message) &&
      replies.some((it) => it.message.status === 200),
  );
  // A browser whose answer has no ICE candidate gets a second re-INVITE in the same recovery.
  const repairs = Map.groupBy(accepted, (request) =>
    isRecovered && request.method === 'INVITE'
      ? ofPeers.findLast((it) => it.isRecovery && it.atMs < request.atMs)
      : request,
  );
  return [...repairs.values()].flatMap(([first]) => outcomes[first!.method] ?? []).join();
}

export function* accessLog(evidence: Evidence): Iterable<string> {
  yield* sipLines(evidence);
  yield* httpLines(evidence);
}

function* sipLines(evidence: Evidence): Iterable<string> {
  const keyOf = (...parts: unknown[]): string => parts.join(' ');
  const lines = Map.groupBy(
    evidence.records.filter(({ type, sentBy }) => type === 'sip' && sentBy !== 'peer'),
    ({ method, cseq, callId, from }) => keyOf(method, cseq, callId, from),
  );
  const takeLines = (exchange: Exchange): Line[] => {
    const { method, sent, outerSequence, callId, setsResumePoint } = exchange;
    const key = keyOf(method, outerSequence, callId, shortUri(sent!.message.first('from')));
    const found = lines.get(key) ?? [];
    // Each server of a call numbers its resume points anew, and no peer translates those numbers.
    if (setsResumePoint && found.length > 1) return found.splice(0, 1);
    lines.delete(key);
    return found;
  };
  // The line of a dropped request is written late, so it may still be missing.
  for (const exchange of evidence.journal.dropped) {
    for (const line of takeLines(exchange))
      yield* compare(`the access log line of ${exchange.toString()}`, [line], {
        status: undefined,
        cause: (it: unknown) => String(it).startsWith('banned-'),
      });
  }
  for (const exchange of evidence.journal.exchanges) {
    const { method, sent, final } = exchange;
    if (sent === undefined || method === 'ACK') continue;
    const found = takeLines(exchange);
    if (found.length === 0 && isBeforeDeath(evidence, exchange)) continue;
    // A CANCEL follows its INVITE, so it has no attempts of its own.
    const { attempts, ...routing } = routingOf(evidence, exchange);
    yield* compare(`the access log line of ${exchange.toString()}`, found, {
      ...routing,
      ...(method !== 'CANCEL' && { attempts }),
      end: final === undefined ? 'timeout' : 'completed',
    });
  }
  // The peer with the transaction of an INVITE may write the CANCEL anew, without the Via that marks it.
  const repaired = evidence.journal.exchanges.filter(
    ({ message, method, sent }) =>
      message.standIn !== undefined || (method === 'CANCEL' && sent === undefined),
  );
  for (const { sentBy, callId } of evidence.records)
    if (sentBy === 'peer' && repaired.every((it) => it.callId !== callId))
      yield `the access log has a peer's request in ${String(callId)}, which no party has got`;
  for (const key of lines.keys())
    yield `the access log has a line for ${key}, which no party has sent`;
}

function* httpLines({ plan, journal, records, browserHost }: Evidence): Iterable<string> {
  const lines = records.filter(({ type }) => type === 'http');
  const common = { method: 'GET', client: browserHost, pool: plan.pool };
  const loggedPathOf = (page: string): string => plan.webPrefix + page.split('?')[0]!;
  for (const [path, { status }] of journal.pages) {
    const { instance } = journal.webRequests.find(({ target }) => target === path) ?? {};
    const found = lines.filter((line) => line['path'] === loggedPathOf(path));
    yield* compare(`the access log line of ${path}`, found, {
      ...common,
      status,
      instance: instance && loggedInstance(journal, instance),
      end: 'completed',
    });
  }
  // A WebSocket is logged when it closes, which its peer cannot do after its death.
  if (journal.deadPeers.size > 0) return;
  const opened = journal.webRequests.filter(({ target }) => !journal.pages.has(target));
  const isInternal = (path: unknown): boolean =>
    journal.internalRequests.some(({ target }) => target === path);
  for (const line of lines.filter(({ path }) => isInternal(path)))
    yield* compare('the access log line of context.fetch', [line], {
      ...common,
      client: '127.0.0.1',
      status: 200,
    });
  const pagePaths = new Set<unknown>([...journal.pages.keys()].map(loggedPathOf));
  const logged = lines.filter(({ path }) => !isInternal(path) && !pagePaths.has(path));
  for (const line of logged)
    yield* compare('the access log line of a WebSocket', [line], { ...common, status: 101 });
  const instances = [logged.map((it) => it['instance']), opened.map((it) => it.instance)];
  const [actual, expected] = instances.map((all) => all.map(String).sort().join());
  if (actual !== expected)
    yield `the access log has WebSockets at ${actual} instead of ${expected}`;
}

function* compare(name: string, found: readonly Line[], expected: Line): Iterable<string> {
  if (found.length !== 1) {
    yield `${name} was written ${found.length} times`;
    return;
  }
  for (const [member, wanted] of Object.entries(expected)) {
    const value = found[0]![member];
    const isRight =
      typeof wanted === 'function' ? (wanted as (it: unknown) => boolean)(value) : value === wanted;
    if (!isRight)
      yield `${name} has ${member} ${String(value)}${typeof wanted === 'function' ? '' : ` instead of ${String(wanted)}`}`;
  }
}

/** A module that has handed its sessions over is still named for the requests that it forwards. */
function loggedInstance(journal: Evidence['journal'], instance: string): unknown {
  const drained = [...journal.replaced].flatMap((it) =>
    journal.deadServers.has(it) ? [] : it.name,
  );
  return drained.length === 0 ? instance : (it: string) => [instance, ...drained].includes(it);
}

/** Returns the members that say where a request came from and where it went. */
function routingOf({ plan, journal }: Evidence, exchange: Exchange): Line {
  const from = exchange.sent!.party;
  const { receivers, final } = exchange;
  const to = journal.lastReceiverOf(exchange);
  const isIncoming = from.role !== 'server';
  // Only a trunk's limit rejects a server's call with 480 before any party has received it.
  const isLimited = !isIncoming && final?.message.status === 480;
  const isOutgoing =
    to === undefined ? isLimited || exchange.setsResumePoint : to.role !== 'server';
  const instance = isOutgoing ? from.name : to?.name;
  // No party sees an attempt at a dead server, or at the dead gateway with which a route begins.
  const isRouted =
    isOutgoing && exchange.message.uri.endsWith(`@${domain}`) && plan.hasRoutes === true;
  const unseenMax = journal.deadServers.size + Number(isRouted);
  const lastTrunk = isRouted && to === undefined ? 'spare' : undefined;
  return {
    status: final?.message.status,
    direction: isIncoming ? 'incoming' : isOutgoing ? 'outgoing' : 'internal',
    trunk: isFromTrunk(plan, exchange) || to?.role === 'gateway' ? plan.trunk : lastTrunk,
    ...(instance !== undefined && { instance: loggedInstance(journal, instance) }),
    attempts:
      unseenMax === 0
        ? receivers.length
        : (it: number) => it >= receivers.length && it <= receivers.length + unseenMax,
    ...(to?.role === 'gateway' &&
      exchange.message.tag('to') === undefined && {
        destination: `${to.host}:${listenerPorts[plan.transport]}`,
      }),
    ...(isIncoming && {
      transport: plan.transport,
      source: (it: unknown) => String(it).startsWith(`${from.host}:`),
    }),
  };
}

/** A request that the peer challenges has not proven its trunk. */
function isFromTrunk({ login }: Evidence['plan'], { sent, final, copies }: Exchange): boolean {
  const isChallenged = login !== undefined && final?.message.status === 407 && copies.length === 0;
  return sent!.party.role === 'gateway' && !isChallenged;
}

function endOf({ plan }: Evidence, invite: Exchange, bye: Exchange | undefined): Line {
  const { final, sent, receivers } = invite;
  if (final === undefined) return { end: 'timeout' };
  if (final.message.status === 487) return { end: 'cancelled', endedBy: 'caller', durationMs: 0 };
  if (bye === undefined)
    return { end: 'rejected', endedBy: receivers.length === 0 ? 'peer' : 'callee', durationMs: 0 };
  if (isAtLimit(bye.message)) return { end: 'max-duration', endedBy: 'peer' };
  if (bye.message.standIn !== undefined) return { end: 'server-lost', endedBy: 'peer' };
  const answeredMs = invite.replies.find(({ message }) => message.status === 200)!.atMs;
  // The new server of a recovered call has its own tag, but the callee keeps its tag.
  const isOfCaller =
    bye.message.tag('from') === sent!.message.tag('from') ||
    bye.message.tag('to') === final.message.tag('to');
  return {
    end: 'bye',
    endedBy: isOfCaller ? 'caller' : 'callee',
    ...(bye.sent &&
      plan.isTimeExact && {
        durationMs: (it: number) => Math.abs(it - (bye.sent!.atMs - answeredMs)) < toleranceMs,
      }),
  };
}

const toleranceMs = 1_000;

/** Returns whether a request began before the death of a peer, which may have held its unfinished record. */
function isBeforeDeath({ journal }: Evidence, { sent }: Exchange): boolean {
  return [...journal.deadPeers.values()].some((diedAtMs) => sent!.atMs <= diedAtMs);
}

/** Reduces the URI in a header to its scheme, user and host. */
function shortUri(value: string): string {
  return /^sips?:[^:;]*/u.exec(uriOf(value))![0];
}
