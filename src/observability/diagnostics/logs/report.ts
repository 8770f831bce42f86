import type { Quality } from '../../../proxy/media/quality.ts';
import type { ShownOutcome } from '../../../sessions/recovery/outcomes.ts';
import type { StatedReason } from '../stated-reason.ts';
import { recordLimits } from './limits.ts';

/** A request as it entered the cluster. */
export interface SeenRequest {
  /** Unix time in ms by the clock of the reporting peer, like every `atMs` in a report. */
  readonly atMs: number;
  readonly peer: string;
  readonly callId: string;
  readonly from: string;
  readonly to: string;
  readonly uri: string;
  readonly source: string;
  readonly transport: string;
  /** Set if the peer has sent the request itself, to repair or hang up a call. Its source and transport are then made up. */
  readonly isStandIn?: true | undefined;
  readonly trunk: string | undefined;
  /** The instance that sent the request; undefined for a request from outside. */
  readonly sender: string | undefined;
  /** The hash of the From tag. */
  readonly party: string;
  /** The {@link dialogOf} of an in-dialog request; undefined for an initial request. */
  readonly dialog: string | undefined;
  /** The number of Via values, which grows each time that a server proxies the request through the cluster again. */
  readonly vias: number;
  /** The Reason of a BYE or CANCEL. */
  readonly endReason?: string | undefined;
}

/** A place to which a request was sent: an instance, or a `destination` outside the cluster. */
export interface SeenRoute {
  readonly atMs: number;
  readonly instance?: string;
  readonly reason?: string;
  readonly destination?: string;
  readonly engine?: string | undefined;
  readonly trunk?: string | undefined;
  /** Set if the request went to this instance in a failover. */
  readonly isFailover?: true;
}

/** A final response as it was returned to the sender of the request. */
export interface SeenResponse {
  readonly atMs: number;
  readonly status: number;
  readonly dialog: string;
  /** Why the peer responded itself; undefined for a forwarded response. */
  readonly cause?: string;
  readonly stated?: StatedReason;
}

/** A rejection that the sender did not get, because the request then went to another destination. */
export interface SeenFailover {
  readonly atMs: number;
  /** The instance or `host:port` that has rejected the request. */
  readonly from: string | undefined;
  readonly status: number;
  readonly stated: StatedReason;
}

/** A media session that a BYE has released. */
export interface SeenSession extends Quality {
  readonly atMs: number;
  readonly id: string;
  readonly engine: string;
}

/** The result of a peer's attempt to recover a call, to move its audio or to hang it up. */
export interface SeenRepair {
  readonly atMs: number;
  readonly outcome: ShownOutcome;
  /** The instance that had the call, and the one that has recovered it. */
  readonly instance: string;
  readonly newInstance: string | undefined;
  /** The response that has made the repair fail. */
  readonly status: number | undefined;
}

/** The facts about a transaction, each of which a different peer may see. */
export interface Facts {
  request?: SeenRequest | undefined;
  /** The trunk that has logged in, which was not known yet when the request entered. */
  login?: string | undefined;
  routes?: readonly SeenRoute[] | undefined;
  /** Whether there has been a provisional response, which ends the sender's Timer B (RFC 3261 section 17.1.1.2). */
  isProceeding?: boolean | undefined;
  /** The time of the first provisional response other than 100. */
  ringingMs?: number | undefined;
  /** The final responses, earliest first. A forked INVITE can have several. */
  responses?: readonly SeenResponse[] | undefined;
  failovers?: readonly SeenFailover[] | undefined;
  /** The instance that sent a 2xx to the INVITE. */
  answeredBy?: string | undefined;
  /** The `scriptDecision` of the request. */
  script?: string | undefined;
  /** Why a peer dropped the request. */
  dropCause?: string | undefined;
  sessions?: readonly SeenSession[] | undefined;
  /** The repairs of a call are all in one report, which has no request. */
  repairs?: readonly SeenRepair[] | undefined;
}

/** What is known about one SIP transaction. Reports can be merged in any order and any number of times. */
export interface Report extends Facts {
  /** The {@link callName} of the Call-ID. */
  readonly call: string;
  /** Identifies the transaction within its call, and is the same at every peer. */
  readonly id: string;
  readonly method: string;
  readonly cseq: number;
  /** Set in a handover if the record has been written, so that the next recorder ignores retransmissions. */
  readonly isWritten?: boolean;
}

/** Adds the facts of a report to those that are known. Of two copies of a message, the earlier one counts. */
export function merge(known: Facts, added: Facts): void {
  const { request, routes, responses, ringingMs } = added;
  if (request !== undefined && request.atMs < (known.request?.atMs ?? Infinity))
    known.request = request;
  if (routes !== undefined) known.routes = union(known.routes, routes, isSameRoute);
  if (responses !== undefined) known.responses = union(known.responses, responses, isSameResponse);
  if (ringingMs !== undefined) known.ringingMs = Math.min(known.ringingMs ?? Infinity, ringingMs);
  mergeMarks(known, added);
}

function mergeMarks(known: Facts, added: Facts): void {
  known.isProceeding ??= added.isProceeding;
  known.login ??= added.login;
  known.answeredBy ??= added.answeredBy;
  known.script ??= added.script;
  known.dropCause ??= added.dropCause;
  if (added.sessions !== undefined)
    known.sessions = union(known.sessions, added.sessions, (one, other) => one.id === other.id);
  if (added.failovers !== undefined)
    known.failovers = union(known.failovers, added.failovers, isSameFailover);
  if (added.repairs !== undefined)
    known.repairs = union(known.repairs, added.repairs, isSameRepair);
}

function union<Seen extends { readonly atMs: number }>(
  known: readonly Seen[] | undefined,
  added: readonly Seen[],
  isSame: (one: Seen, other: Seen) => boolean,
): readonly Seen[] {
  if (known === undefined) return added;
  return [...known, ...added]
    .sort((one, other) => one.atMs - other.atMs)
    .filter((seen, at, all) => all.findIndex((other) => isSame(seen, other)) === at)
    .slice(0, recordLimits.branchesMax);
}

/** A call that returns to its first instance gets a further route, so that this instance is the last one tried. */
function isSameRoute(later: SeenRoute, earlier: SeenRoute): boolean {
  return isSamePlace(later, earlier) && (earlier.isFailover === true || later.isFailover !== true);
}

function isSamePlace(one: SeenRoute, other: SeenRoute): boolean {
  return one.instance === other.instance && one.destination === other.destination;
}

function isSameResponse(one: SeenResponse, other: SeenResponse): boolean {
  return one.status === other.status && one.dialog === other.dialog;
}

function isSameFailover(one: SeenFailover, other: SeenFailover): boolean {
  return one.from === other.from && one.status === other.status;
}

function isSameRepair(one: SeenRepair, other: SeenRepair): boolean {
  return one.atMs === other.atMs && one.outcome === other.outcome;
}

export function isSuccess({ status }: SeenResponse): boolean {
  return status < 300;
}

/** Returns the response that decides a transaction. A 2xx counts even after a failure (RFC 3261 section 16.7). */
export function finalOf({ responses }: Facts): SeenResponse | undefined {
  return responses?.find(isSuccess) ?? responses?.[0];
}

/** Returns the members of a line that say where a request came from and where it went. */
export function routingOf(facts: Facts): Record<string, string | number | undefined> {
  const { request, routes = [], answeredBy } = facts;
  const answering = routes.find(
    (route) => answeredBy !== undefined && route.instance === answeredBy,
  );
  const { instance, destination, trunk }: Partial<SeenRoute> = answering ?? routes.at(-1) ?? {};
  const { source, transport, sender, peer, trunk: origin }: Partial<SeenRequest> = request ?? {};
  return {
    direction: request && directionOf(sender, instance),
    ...(request?.isStandIn ? { sentBy: 'peer' } : { source, transport }),
    peer,
    trunk: [origin, facts.login, trunk].find(Boolean),
    instance: instance ?? sender,
    destination,
    reason: routes[0]?.reason,
    attempts: request && union([], routes, isSamePlace).length,
  };
}

function directionOf(sender: string | undefined, receiver: string | undefined): string {
  if (sender === undefined) return 'incoming';
  return receiver === undefined ? 'outgoing' : 'internal';
}

/** Returns the members of a line that say how a request has ended, and why. */
export function resultOf(facts: Facts): object {
  const final = finalOf(facts);
  return {
    status: final?.status,
    ...final?.stated,
    cause: causeOf(facts),
    failovers: facts.failovers?.map(({ from, status, stated }) => ({ from, status, ...stated })),
  };
}

/** Returns why a peer rejected or dropped a request, or undefined if none did. */
function causeOf(facts: Facts): string | undefined {
  const final = finalOf(facts);
  return final === undefined ? facts.dropCause : final.cause;
}
