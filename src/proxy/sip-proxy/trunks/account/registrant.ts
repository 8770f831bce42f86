import type { Counters } from '../../../../base/counters.ts';
import type { Log } from '../../../../base/log.ts';
import { Timer } from '../../../../base/timer.ts';
import {
  globalShard,
  type SharedTable,
  type SharedTables,
} from '../../../../cluster/tables/index.ts';
import { hash64, type SipMessage } from '../../../../protocol/sip/index.ts';
import type { Arrival } from '../../arrival.ts';
import type { FlowId } from '../../flows/flow-id.ts';
import type { SipTarget } from '../../sip-target.ts';
import { addressOf, resolveGateways, type GatewayTools } from '../gateways.ts';
import type { Trunk, Trunks } from '../trunks.ts';
import { clusterOwner, listedCount, type Bindings } from './bindings.ts';
import { accountLimits } from './limits.ts';
import { resolveRedirection, type Registrar } from './redirected-register.ts';
import {
  RegisterClient,
  type RegisterOrder,
  type RegisterResult,
  type RegisterTools,
} from './register-client.ts';

/*
 * Keeps the cluster registered at each trunk with `register`.
 *
 * The latest attempt for each trunk is an entry of a shared table, which says who made it and when the next one is due.
 * Every peer ranks the live peers alike from that entry. The first one acts when the attempt is due, or when the peer in
 * the entry has gone. Each further one acts a little later, so a peer that lacks the trunk or has hung blocks nothing. If
 * two peers register during a partition, the later entry wins afterwards. The other side may have lost its entry in a
 * restart, so the winner then registers again.
 *
 * A successor registers first, which usually just refreshes the binding. A registrar that corrects Contacts for NAT has
 * one binding for each source address instead, so it lists one more or rejects the successor. Only then does the former
 * process remove its binding, and the successor registers again at once.
 */

/** A live process that could register. */
export interface Candidate {
  readonly name: string;
  /** Whether its host has the floating addresses, from which connections to carriers must leave. */
  readonly isHolder: boolean;
  readonly isDraining: boolean;
}

/** The latest attempt to register at a trunk. */
export interface Attempt {
  readonly peer: string;
  readonly state: 'registering' | RegisterResult['state'];
  /** The reason of the latest failure, or an empty string after a success. */
  readonly cause: string;
  /** The number of failures since the last success. */
  readonly failures: number;
  /** The time from this attempt to the next one. */
  readonly waitMs: number;
  /** Set once the peer drains, so that the next one takes the registration over. */
  readonly isPassedOn?: true;
  /** The number of bindings that the registrar has listed, if there were several. */
  readonly listed?: number;
}

export interface RegistrantParts {
  readonly tables: SharedTables;
  readonly bindings: Bindings;
  readonly trunks: Trunks;
  readonly counters: Counters;
  readonly log: Log<'info' | 'warn'>;
  /** Returns the live processes, including this one; none while this process must not register. */
  readonly candidates: () => readonly Candidate[];
  /** Returns the peers that gossip has declared dead. */
  readonly failedPeers: () => readonly string[];
  /** Whether this host has the floating addresses. */
  readonly isHolder: () => boolean;
  readonly isClosed: (connection: FlowId) => boolean;
}

type Registering = RegisterOrder['trunk'];
type Tools = RegisterTools & GatewayTools;

/** What this process has done for one trunk. */
interface OwnWork {
  isBusy: boolean;
  /** The time since which this process has seen that an attempt is due. */
  dueSinceMs: number;
  /** The trunk's settings at the latest attempt of this process. */
  used?: Registering;
  /** That attempt, for as long as the binding that it has made may be this process's to remove. */
  accepted?: { readonly order: RegisterOrder; readonly listed: number; readonly atMs: number };
  isRemoving?: boolean;
  /** Whether the host had the floating addresses at that attempt, and the connection on which it was accepted. */
  wasHolder?: boolean;
  connection?: FlowId | undefined;
  /** Whether a closed connection has caused that attempt. */
  wasReconnect?: boolean;
}

export class Registrant {
  readonly #parts: RegistrantParts;
  readonly #attempts: SharedTable<Attempt>;
  readonly #work = new Map<string, OwnWork>();
  #running: { tools: Tools; client: RegisterClient; timer: Timer } | undefined;
  #failedPeers: readonly string[] = [];
  /** The time by which the tables have merged after the latest return of a failed peer. */
  #reunitedAtMs = -Infinity;

  constructor(parts: RegistrantParts) {
    this.#parts = parts;
    this.#attempts = parts.tables.define<Attempt>({
      name: 'trunk-registrants',
      entriesMax: accountLimits.bindingsMax,
      onEvicted: () => parts.counters.count('trunk_logins', 'bindings-full'),
      lifeMs: ({ waitMs }) => waitMs + accountLimits.rejectedMaxMs,
      // The account may have no binding until this attempt is made.
      onChange: ({ value }) => {
        if (value?.waitMs === 0) this.#running?.timer.noLaterThan(this.#running.tools.clock.now());
      },
    });
  }

  start(tools: Tools): void {
    const timer = new Timer(tools.clock, () => this.check());
    this.#running = { tools, client: new RegisterClient(tools), timer };
    this.check();
  }

  /** The number of bindings that a shutdown waits for, because this process may still have to remove them. */
  get pending(): number {
    return [...this.#work].filter(([trunk, { accepted, isRemoving }]) => {
      const isRecent = this.#attempts.ageMs(globalShard, trunk) < accountLimits.nextGatewayMs;
      const isTakenOver = isRecent && this.#successorAt(trunk) !== undefined;
      return isRemoving === true || (accepted !== undefined && isTakenOver);
    }).length;
  }

  /** A binding that no successor has taken over stays at the carrier, so that calls arrive during a restart. */
  stop(): void {
    this.#running?.timer.stop();
    this.#running?.client.requests.clear();
    this.#running = undefined;
  }

  takeResponse(response: SipMessage, arrival: Arrival | undefined): boolean {
    return this.#running?.client.requests.takeResponse(response, arrival) === true;
  }

  attemptAt(trunk: string): Attempt | undefined {
    return this.#attempts.get(globalShard, trunk);
  }

  /** Starts the attempts that are due. It repeats itself, and must also be called after a reload. */
  check(): void {
    if (this.#running === undefined) return;
    const { tools, timer } = this.#running;
    const registering = this.#parts.trunks.all.filter(registers);
    if (registering.length + this.#work.size === 0) return;
    timer.set(tools.clock.now() + accountLimits.checkMs);
    // Another peer may have taken the registration over while this one was paused.
    if (this.#parts.tables.isCatchingUp()) return;
    for (const [name, work] of this.#work) {
      if (!work.isBusy) this.#withdrawOutdated(name, work);
      if (!work.isBusy) this.#giveWay(name, work, tools.clock.now());
    }
    const failedPeers = this.#parts.failedPeers();
    if (this.#failedPeers.some((peer) => !failedPeers.includes(peer)))
      this.#reunitedAtMs = tools.clock.now() + accountLimits.standInMs;
    this.#failedPeers = failedPeers;
    const candidates = this.#parts.candidates();
    const isDraining = candidates.some((it) => it.name === tools.names.self && it.isDraining);
    for (const trunk of registering) {
      if (isDraining) this.#passOn(trunk.name, tools.names.self);
      this.#checkTrunk(trunk, candidates, tools);
    }
  }

  #passOn(trunk: string, self: string): void {
    const attempt = this.attemptAt(trunk);
    if (attempt?.peer !== self || attempt.state !== 'registered' || attempt.isPassedOn) return;
    const waitMs = Math.max(
      0,
      Math.round(attempt.waitMs - this.#attempts.ageMs(globalShard, trunk)),
    );
    this.#attempts.set(globalShard, trunk, { ...attempt, waitMs, isPassedOn: true });
  }

  #successorAt(trunk: string): Attempt | undefined {
    const attempt = this.attemptAt(trunk);
    return attempt?.peer === this.#running?.tools.names.self ? undefined : attempt;
  }

  /** Removes the binding of this process if it blocks or shadows that of its successor (RFC 3261 section 10.2.2). */
  #giveWay(trunk: string, work: OwnWork, nowMs: number): void {
    const { accepted } = work;
    const successor = this.#successorAt(trunk);
    if (accepted === undefined || successor === undefined) return;
    const { state, cause, listed = 1 } = successor;
    if (state === 'registered' && listed <= accepted.listed) {
      delete work.accepted;
      // Only the registrar knows the order of two REGISTERs that have crossed.
      const gapMs = nowMs - this.#attempts.ageMs(globalShard, trunk) - accepted.atMs;
      if (gapMs < accountLimits.standInMs) this.#repeat(trunk);
    }
    if (state === 'registering' || work.accepted === undefined) return;
    // A full account gets 403 from Asterisk and 503 from Kamailio. A removal would not help after a timeout or a failed login.
    if (state !== 'registered' && !/^\d+$/u.test(cause)) return;
    // A successor that has its binding registers again too, in case the removal has hit that binding.
    this.#remove(accepted.order, work, () => this.#repeat(trunk));
  }

  /** Makes the successor register again at once. */
  #repeat(trunk: string): void {
    const latest = this.#successorAt(trunk);
    if (latest !== undefined)
      this.#attempts.set(globalShard, trunk, { ...latest, state: 'registering', waitMs: 0 });
  }

  #remove(accepted: RegisterOrder, work: OwnWork, done?: () => void): void {
    const { bindings } = this.#parts;
    const { name } = accepted.trunk;
    const bound = bindings.of(name, clusterOwner);
    if (bound !== undefined && bound.peer === this.#running?.tools.names.self)
      bindings.set(name, clusterOwner, { ...bound, lifetimeMs: 0 });
    delete work.accepted;
    work.isBusy = work.isRemoving = true;
    const order = { ...accepted, lifetimeMs: 0, formerContact: undefined, isLast: false };
    this.#running?.client.register(order, () => {
      work.isBusy = work.isRemoving = false;
      done?.();
    });
  }

  #checkTrunk(trunk: Registering, candidates: readonly Candidate[], tools: Tools): void {
    const work = this.#work.getOrInsert(trunk.name, { isBusy: false, dueSinceMs: Infinity });
    const attempt = this.attemptAt(trunk.name);
    const order = ranked(trunk.name, candidates, attempt);
    const rank = order.indexOf(tools.names.self);
    const isDue = rank >= 0 && !work.isBusy && this.#isDue(trunk, work, order, tools);
    const nowMs = tools.clock.now();
    // A grant of one second would expire between two checks.
    const leftMs = (attempt?.waitMs ?? 0) - this.#attempts.ageMs(globalShard, trunk.name);
    if (rank === 0 && leftMs > 0) this.#running?.timer.noLaterThan(nowMs + Math.ceil(leftMs));
    work.dueSinceMs = isDue ? Math.min(work.dueSinceMs, nowMs) : Infinity;
    if (nowMs - work.dueSinceMs >= rank * accountLimits.standInMs) this.#begin(trunk, work, tools);
  }

  #isDue(trunk: Registering, work: OwnWork, order: readonly string[], tools: Tools): boolean {
    const { self } = tools.names;
    const attempt = this.attemptAt(trunk.name);
    if (attempt === undefined) return true;
    const ageMs = this.#attempts.ageMs(globalShard, trunk.name);
    if (ageMs >= attempt.waitMs) return true;
    const isChanged = work.used !== undefined && settingsOf(work.used) !== settingsOf(trunk);
    if (attempt.state === 'unreachable') return attempt.peer === self && isChanged;
    const position = order.indexOf(attempt.peer);
    if (attempt.peer !== self) return position < 0 || order.indexOf(self) < position;
    if (this.#mayBeReplaced(attempt, ageMs, tools.clock.now())) return true;
    // After a restart, the connection that the carrier knows is gone, and the password may have been corrected.
    return work.used === undefined || isChanged || this.#hasLostPath(trunk, work);
  }

  /** Whether a peer that had failed has returned since a successful attempt, and may have registered meanwhile. */
  #mayBeReplaced({ state }: Attempt, ageMs: number, nowMs: number): boolean {
    const reunitedForMs = nowMs - this.#reunitedAtMs;
    return state === 'registered' && 0 <= reunitedForMs && reunitedForMs < ageMs;
  }

  /** Whether calls can no longer take the path of the REGISTER, which a carrier may insist on (RFC 5626 section 4.4). */
  #hasLostPath(trunk: Trunk, work: OwnWork): boolean {
    const { isHolder } = this.#parts;
    if ((isHolder() && work.wasHolder === false) || this.#isAtDeadGateway(trunk, work)) return true;
    const waitMs = work.wasReconnect === true ? accountLimits.reconnectMs : 0;
    return this.#isDisconnected(work) && this.#attempts.ageMs(globalShard, trunk.name) >= waitMs;
  }

  #isDisconnected({ connection }: OwnWork): boolean {
    return connection !== undefined && this.#parts.isClosed(connection);
  }

  #isAtDeadGateway(trunk: Trunk, { accepted }: OwnWork): boolean {
    const target = accepted?.order.target;
    const health = this.#parts.trunks.healthOf(trunk);
    const isDown = health.some(
      (it) => target && it.address === addressOf(target) && it.state === 'down',
    );
    return isDown && health.some(({ state }) => state === 'up');
  }

  #begin(trunk: Registering, work: OwnWork, tools: Tools): void {
    const { trunks, bindings, counters } = this.#parts;
    const before = this.attemptAt(trunk.name);
    const { cause = '', failures = 0 } = before ?? {};
    const announce = (): void =>
      this.#attempts.set(globalShard, trunk.name, {
        ...{ peer: tools.names.self, state: 'registering', cause, failures },
        waitMs: accountLimits.retryMaxMs,
      });
    work.wasReconnect = this.#isDisconnected(work);
    Object.assign(work, { isBusy: true, dueSinceMs: Infinity, used: trunk, connection: undefined });
    work.wasHolder = this.#parts.isHolder();
    announce();
    const bound = bindings.of(trunk.name, clusterOwner);
    // Some registrars reject a REGISTER with two Contacts, so the attempt after a failure has only ours.
    const formerContact = failures === 0 ? bound?.contact : undefined;
    let redirects = 0;
    const tryTargets = ([registrar, ...others]: readonly Registrar[]): void => {
      if (registrar === undefined)
        return this.#end(trunk, work, before, {
          state: 'unreachable',
          cause: 'no gateway has an address in DNS',
        });
      const { expiresMs: lifetimeMs } = trunk.register;
      const order = { trunk, ...registrar, lifetimeMs, formerContact, isLast: !others.length };
      this.#running?.client.register(order, (result) => {
        if (result.state === 'rejected' && result.contacts !== undefined) {
          const fail = (why: string): void =>
            this.#end(trunk, work, before, { ...result, cause: `${result.cause}: ${why}` }, order);
          if (++redirects > accountLimits.redirectsMax) {
            counters.count('trunk_logins', 'too-many-redirects');
            return fail('too many redirections');
          }
          return resolveRedirection(result.contacts, order, trunks, tools, (found) => {
            if (found.length === 0)
              return fail("no Contact has the trunk's transport and an address in its sources");
            announce();
            tryTargets([...found, ...others]);
          });
        }
        if (result.state !== 'unreachable' || order.isLast)
          return this.#end(trunk, work, before, result, order);
        announce();
        tryTargets(others);
      });
    };
    // The same seed gives the same machine for each refresh, whichever peer sends it.
    resolveGateways(trunk, trunk.name, tools, (targets) => {
      const isDown = (it: SipTarget): number => Number(trunks.isDown(trunk.name, addressOf(it)));
      const ordered = targets.toSorted((one, other) => isDown(one) - isDown(other));
      tryTargets(ordered.map((target) => ({ target })));
    });
  }

  #end(
    { name: trunk }: Trunk,
    work: OwnWork,
    before: Attempt | undefined,
    result: RegisterResult,
    order?: RegisterOrder,
  ): void {
    const { bindings, counters, log } = this.#parts;
    if (this.#running === undefined) return;
    const peer = this.#running.tools.names.self;
    const { state } = result;
    work.isBusy = false;
    delete work.accepted;
    counters.count('trunk_registrations', state);
    const gateway = order && addressOf(order.target);
    if (result.state === 'registered' && order !== undefined) {
      const { contact, lifetimeMs, response } = result;
      const listed = Math.max(1, listedCount(response));
      work.accepted = { order, listed, atMs: this.#running.tools.clock.now() };
      work.connection = result.connection;
      const binding = { peer, target: order.target, contact, lifetimeMs };
      bindings.set(trunk, clusterOwner, binding, response);
      const attempt = { peer, state, cause: '', failures: 0, waitMs: refreshMs(lifetimeMs) };
      this.#attempts.set(globalShard, trunk, { ...attempt, ...(listed > 1 && { listed }) });
      if (before?.state !== state || before.peer !== peer)
        log.info({ trunk, gateway, lifetimeMs }, 'registered at a trunk');
    } else if (result.state !== 'registered') {
      const { cause } = result;
      const failures = (before?.state === state ? before.failures : 0) + 1;
      const waitMs = backOffMs(result, failures);
      this.#attempts.set(globalShard, trunk, { peer, state, cause, failures, waitMs });
      log.warn({ trunk, gateway, cause, retryMs: waitMs }, advice[result.state]);
    }
  }

  /** Removes the registration of a trunk that no longer registers, or that now has another account or Contact. */
  #withdrawOutdated(name: string, work: OwnWork): void {
    const { trunks, bindings } = this.#parts;
    const trunk = trunks.named(name);
    const { used, accepted } = work;
    if (trunk?.register === undefined) this.#work.delete(name);
    else if (used === undefined || accountOf(used) === accountOf(trunk)) return;
    const bound = bindings.of(name, clusterOwner);
    if (accepted === undefined || bound?.peer !== this.#running?.tools.names.self) return;
    this.#attempts.delete(globalShard, name);
    this.#remove(accepted.order, work);
  }
}

const advice = {
  rejected:
    "a trunk has rejected the registration; check the trunk's credentials, register.user and domain",
  unreachable:
    "no gateway of a trunk has answered the registration; check the trunk's gateways and your firewall",
} as const;

function registers(trunk: Trunk): trunk is Registering {
  return trunk.register !== undefined;
}

/**
 * Orders the processes by their claim to a trunk's registration. It stays where it is for as long as it can. A peer that
 * reaches no gateway passes it on, because the route to a carrier may fail for one host only.
 */
function ranked(trunk: string, candidates: readonly Candidate[], attempt?: Attempt): string[] {
  const positionOf = (name: string): string => hash64(hash64(trunk, name));
  const circle = candidates.toSorted((a, b) => (positionOf(a.name) < positionOf(b.name) ? -1 : 1));
  const at = circle.findIndex(({ name }) => name === attempt?.peer);
  const isPassedOn = attempt?.state === 'unreachable' || attempt?.isPassedOn === true;
  const first = at < 0 ? 0 : at + Number(isPassedOn);
  const classOf = ({ isHolder, isDraining }: Candidate): number =>
    2 * Number(isDraining) + Number(!isHolder);
  return [...circle.slice(first), ...circle.slice(0, first)]
    .sort((one, other) => classOf(one) - classOf(other))
    .map(({ name }) => name);
}

/** Leaves time for a failed attempt and a retry before the registration expires. */
function refreshMs(lifetimeMs: number): number {
  return Math.round(Math.max(lifetimeMs / 2, lifetimeMs - 2 * accountLimits.retryMaxMs));
}

function backOffMs(
  failure: Exclude<RegisterResult, { state: 'registered' }>,
  count: number,
): number {
  const { retryMinMs, retryMaxMs, rejectedMinMs, rejectedMaxMs } = accountLimits;
  const [leastMs, mostMs] =
    failure.state === 'rejected' ? [rejectedMinMs, rejectedMaxMs] : [retryMinMs, retryMaxMs];
  const askedMs = Math.min(failure.retryAfterMs ?? 0, rejectedMaxMs);
  return Math.max(askedMs, Math.min(mostMs, leastMs * 2 ** (count - 1)));
}

/** Returns the settings that identify a binding at the carrier. */
function accountOf({ register, domain, gateways, advertise, transport, listener }: Trunk): string {
  const { user, contactUser } = register ?? {};
  return JSON.stringify([user, contactUser, domain ?? gateways[0], advertise, transport, listener]);
}

function settingsOf(trunk: Trunk): string {
  const { credentials, register, gateways, tls, outgoingHeaders } = trunk;
  return JSON.stringify([accountOf(trunk), credentials, register, gateways, tls, outgoingHeaders]);
}
