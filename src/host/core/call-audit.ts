import type { Affinity } from '../../cluster/affinity/affinity.ts';
import { parseAddress } from '../../base/network.ts';
import { Timer } from '../../base/timer.ts';
import type { CallLimits } from '../../cluster/calls/call-limits.ts';
import {
  applyQuery,
  callsRequest,
  type CallQuery,
  type FoundCalls,
} from '../../cluster/calls/call-query.ts';
import type { CallTracker } from '../../cluster/calls/call-tracker.ts';
import { DialogProbes } from '../../cluster/calls/dialog-probes.ts';
import {
  InstanceAudit,
  type Circumstances,
  type InstanceAuditParts,
} from '../../cluster/calls/instance-audit.ts';
import { probeLimits } from '../../cluster/calls/limits.ts';
import type { TrunkCalls } from '../../cluster/calls/trunk-calls.ts';
import type { MessageDispatcher } from '../../cluster/messages/index.ts';
import type { Presence } from '../../cluster/presence/index.ts';
import type { SharedTables } from '../../cluster/tables/index.ts';
import type { ClusterView, InstanceStatus } from '../../cluster/view/index.ts';
import { isLoopback, parseHostPort } from '../config/address.ts';
import { poolHealth, type Config } from '../config/index.ts';
import { hash64, readUri } from '../../protocol/sip/index.ts';
import { addressOf } from '../../proxy/sip-proxy/addressed.ts';
import type { RemoteServers } from './remote-servers.ts';
import type { World } from './world.ts';

interface CallAuditParts {
  readonly config: Config;
  readonly instance: string;
  readonly world: Pick<World, 'clock' | 'counters' | 'epoch' | 'sipServers'>;
  readonly view: () => ClusterView;
  readonly ownStatus: () => InstanceStatus;
  readonly dispatcher: Pick<MessageDispatcher, 'serve'>;
  readonly tables: SharedTables;
  readonly tracker: CallTracker;
  readonly servers: Pick<RemoteServers, 'servers'>;
  readonly presence: Presence;
  readonly trunkCalls: TrunkCalls;
  readonly limits: Pick<CallLimits, 'isFull'>;
  readonly affinity: Pick<Affinity, 'shared'>;
}

/*
 * Compares the tracked calls with their servers, because a peer may miss the BYE of a call, or the restart of a server.
 *
 * An answered call is a lease, which each successful request in its dialog renews. The owner of an
 * instance's shard sends a server that tolerates it a probe (`sip/dialog-probe.ts`) for each call that is in doubt: while a drain or a limit
 * depends on it, after the server or a peer has been away, and after a long silence. A probe only corrects the table.
 *
 * This class decides which instances are audited, and when. `calls/instance-audit.ts` decides about each call.
 */
export class CallAudit {
  readonly probes: DialogProbes;
  readonly #parts: CallAuditParts;
  readonly #auditParts: InstanceAuditParts;
  /** The audits of the instances whose shard this peer owns. */
  readonly #audits = new Map<string, InstanceAudit>();
  /** The audits whose routing keys must be ranked again once they are verified. */
  readonly #unverified = new WeakSet<InstanceAudit>();
  readonly #timer: Timer;
  #steppedAtMs: number;
  /** The latest time at which this peer may have missed the messages that other peers saw. */
  #awayAtMs: number;
  /** The start of this process. A refresh from before it may not have been recorded. */
  readonly #startedAtMs: number;
  /** The latest time at which other peers may have adopted this peer's server. */
  #bypassedAtMs = -Infinity;

  constructor(parts: CallAuditParts) {
    const { config, world, tracker, trunkCalls } = parts;
    const { clock, counters, epoch } = world;
    this.#parts = parts;
    this.probes = new DialogProbes({
      ...{ clock, counters, token: hash64(config.name, ` ${epoch}`) },
      send: (instance, build) => world.sipServers?.sendProbe(instance, build),
    });
    this.#auditParts = {
      ...{ clock, counters, tracker, trunkCalls, probes: this.probes },
      isEnabled: (name) => this.#settingOf(name) ?? tracker.probeSafety.isAsterisk(name),
      isHarmless: (name, call, { uri, isCaller }) =>
        this.#settingOf(name) ??
        ((!isCaller || tracker.probeSafety.sparesCallee(call)) && this.#mayBeOwnContact(name, uri)),
    };
    parts.dispatcher.serve(callsRequest, this.apply);
    this.#steppedAtMs = this.#awayAtMs = this.#startedAtMs = clock.now();
    this.#timer = new Timer(clock, () => this.#step());
    this.#timer.set(clock.now() + probeLimits.roundPauseMs);
  }

  /** Returns the audit of an instance if this peer owns its shard. */
  of(instance: string): InstanceAudit | undefined {
    const { tables } = this.#parts;
    if (!tables.owns(instance)) return undefined;
    let audit = this.#audits.get(instance);
    if (audit === undefined) {
      this.#audits.set(instance, (audit = new InstanceAudit(instance, this.#auditParts)));
      // The former owner may have left questions open.
      audit.doubt();
    }
    return audit;
  }

  /** Applies an operator's query to the instances whose shard this peer owns. */
  readonly apply = (query: CallQuery): FoundCalls[] => {
    const { tables, tracker } = this.#parts;
    this.#timer.noLaterThan(this.#steppedAtMs + probeLimits.stepMs);
    return (query.instance === undefined ? tables.keptInstances() : [query.instance]).flatMap(
      (name) => {
        const audit = this.of(name);
        return audit === undefined ? [] : [applyQuery(query, tracker.of(name), audit)];
      },
    );
  };

  /** Whether the calls of an instance may have been lost in an outage of its server, and have not been confirmed since. */
  isUnverified(instance: string): boolean {
    const audit = this.of(instance);
    if (audit === undefined) return false;
    const { view, servers, tracker } = this.#parts;
    const returnedMs = tracker.history.sinceReturnMs(instance);
    if (!audit.isEnabled)
      return returnedMs <= probeLimits.unprobedDoubtMs && !this.#isOnLoopback(instance);
    const { health = 'up' } = view().instances.get(instance) ?? { health: 'gone' };
    if (health === 'gone' || audit.isVerified) return health === 'gone';
    // Every peer records the return of a remote server, so a new owner need not doubt one that has had no outage lately.
    const isRemote = servers.servers.some(({ name }) => name === instance);
    return !isRemote || returnedMs <= probeLimits.doubtMs;
  }

  /** Must be called when a server's port was found closed, or when the server has returned. */
  serverChanged(instance: string): void {
    this.#audits.get(instance)?.doubt();
    this.#timer.noLaterThan(this.#steppedAtMs + probeLimits.stepMs);
  }

  /** Must be called when a peer has come or gone, because the end of any call may have been lost with it. */
  peersChanged(): void {
    this.#awayAtMs = this.#parts.world.clock.now();
    this.#doubtAll();
  }

  stop(): void {
    this.#timer.stop();
  }

  /** Returns `health.probeCalls` for an instance. */
  #settingOf(instance: string): boolean | undefined {
    const { config, view } = this.#parts;
    return poolHealth(config, view().instances.get(instance)?.pool).probeCalls;
  }

  /**
   * A stateless proxy forwards even the 100 of an Asterisk, but the Contact then shows another address. Only the port can
   * be compared if the server is configured by a name or on loopback.
   */
  #mayBeOwnContact(instance: string, uri: string): boolean {
    const target = readUri(uri);
    const contact = target && parseHostPort(addressOf(target));
    const { applications = [] } = this.#parts.view().instances.get(instance) ?? {};
    return applications.some((address) => {
      const { host = '', port } = parseHostPort(address) ?? {};
      const isComparable = parseAddress(host) !== undefined && !isLoopback(host);
      return port === contact?.port && (!isComparable || host === contact?.host);
    });
  }

  /** Such a server is also away whenever its peer is, so its return is no sign that it has lost its calls. */
  #isOnLoopback(instance: string): boolean {
    const [address = ''] = this.#parts.view().instances.get(instance)?.applications ?? [];
    return isLoopback(parseHostPort(address)?.host ?? '');
  }

  #doubtAll(): void {
    for (const audit of this.#audits.values()) audit.doubt();
  }

  #step(): void {
    const { world, tables, affinity } = this.#parts;
    const nowMs = world.clock.now();
    this.#recordGaps(nowMs);
    this.#steppedAtMs = nowMs;
    this.#timer.set(nowMs + probeLimits.roundPauseMs);
    this.probes.expire();
    for (const instance of new Set([...tables.keptInstances(), ...this.#audits.keys()])) {
      const audit = this.of(instance);
      if (audit === undefined) this.#audits.delete(instance);
      if (audit === undefined || !tables.isCaughtUp(instance)) continue;
      const isSettled = (): boolean =>
        audit.isVerified && (audit.isEnabled || !this.isUnverified(instance));
      if (!isSettled()) this.#unverified.add(audit);
      if (!audit.step(this.#circumstancesOf(instance))) this.#timer.set(nowMs + probeLimits.stepMs);
      if (isSettled() && this.#unverified.delete(audit)) affinity.shared.rescan();
    }
  }

  /** Records the times at which messages may have gone unrecorded. */
  #recordGaps(nowMs: number): void {
    const { instance: own, presence, tracker } = this.#parts;
    const hasStalled = nowMs - this.#steppedAtMs > probeLimits.stalledMs;
    if (hasStalled) this.#doubtAll();
    if (presence.isAnyPeerAway) this.#awayAtMs = nowMs;
    // The record of an adoption reaches this peer only once it is back.
    const isAway = hasStalled || presence.own.isResuming() || presence.isInMinority();
    if (isAway || tracker.history.wasJustAdopted(own)) this.#bypassedAtMs = nowMs;
  }

  #mayMissAcks(instance: string): boolean {
    const { instance: own, config, world } = this.#parts;
    if (instance !== own || config.application.kind !== 'upstream') return false;
    if (this.#isOnLoopback(instance)) return false;
    return world.clock.now() - this.#bypassedAtMs < probeLimits.doubtMs;
  }

  #canProbe(instance: string): boolean {
    const health = this.#parts.world.sipServers?.healthOf(instance) ?? 'gone';
    return health !== 'gone' && this.#auditParts.isEnabled(instance);
  }

  #circumstancesOf(instance: string): Circumstances {
    const { instance: own, world, tables, tracker, limits, ownStatus, view } = this.#parts;
    const status = instance === own ? ownStatus() : view().instances.get(instance)?.status;
    const nowMs = world.clock.now();
    const isInformed = nowMs - this.#awayAtMs > probeLimits.informedMs && !tables.isCopying;
    const isClosed = world.sipServers?.closedPortOf(instance) !== undefined;
    const closedMs = isClosed ? tracker.history.sinceRestartMs(instance) : 0;
    return {
      canProbe: this.#canProbe(instance),
      matters: status === 'draining' || status === 'disabled' || limits.isFull(instance),
      isInformed,
      mayMissAcks: this.#mayMissAcks(instance),
      recordedMs: nowMs - this.#startedAtMs,
      isStopped:
        instance === own
          ? closedMs >= probeLimits.ownPortClosedMs
          : closedMs >= probeLimits.portClosedMs && isInformed,
    };
  }
}
