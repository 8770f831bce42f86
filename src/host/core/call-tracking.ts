import { Timer } from '../../base/timer.ts';
import { callName, callOf, dialogOf } from '../../cluster/calls/call-names.ts';
import type { CallTracker } from '../../cluster/calls/call-tracker.ts';
import type { Direction } from '../../cluster/calls/dialogs.ts';
import { callCountLimits } from '../../cluster/calls/limits.ts';
import type { ClosedPort } from '../../cluster/calls/server-history.ts';
import type { Presence } from '../../cluster/presence/index.ts';
import { hostOf, type SharedTables } from '../../cluster/tables/index.ts';
import type { ClusterView } from '../../cluster/view/index.ts';
import { isOfStandIn } from '../../sessions/recovery/messages.ts';
import type { Envelope } from '../../cluster/routing/envelope.ts';
import type { Located } from '../../cluster/routing/locate.ts';
import type { Stamper } from '../../cluster/routing/stamp.ts';
import type { SipRequest } from '../../proxy/sip-proxy/request.ts';
import { otherOwnerOf } from '../../proxy/sip-proxy/rewrite/route-owner.ts';
import { splitHostPort, type SipMessage } from '../../protocol/sip/index.ts';
import type { RemoteServers } from './remote-servers.ts';
import type { World } from './world.ts';

interface CallTrackingParts {
  readonly instance: string;
  readonly world: Pick<World, 'clock' | 'sipServers'>;
  readonly view: () => ClusterView;
  readonly hasJoined: () => boolean;
  readonly tables: SharedTables;
  readonly tracker: CallTracker;
  readonly servers: Pick<RemoteServers, 'servers'>;
  readonly presence: Presence;
  readonly stamper: Stamper;
}

/** Passes the messages of all instances, and the changes of their health, to the call tracker. */
export class CallTracking {
  readonly #parts: CallTrackingParts;
  readonly #timer: Timer;
  /** The instances that were down in the previous view. */
  readonly #down = new Set<string>();
  /**
   * The instances with entries in the tables that were missing or joining in the previous view. The value is true if this
   * peer has been with the majority ever since.
   */
  #absent = new Map<string, boolean>();
  /** The instances whose SIP port is closed, if this peer has recorded that. */
  readonly #closed = new Set<string>();
  /** For each instance whose SIP port is closed, the time at which this peer first found it so. */
  readonly #closedSinceMs = new Map<string, number>();
  /** For each remote server, the names of all that have its IP address. */
  #neighbours = new Map<string, readonly string[]>();
  /** Whether this process has joined with a server of its own. */
  #hasServed = false;

  constructor(parts: CallTrackingParts) {
    const { clock } = parts.world;
    this.#parts = parts;
    this.#timer = new Timer(clock, () => this.#tick());
    this.#timer.set(clock.now() + callCountLimits.reportIntervalMs);
  }

  /** @param envelope the envelope of a request to the instance */
  observe(instance: string, message: SipMessage, direction: Direction, envelope?: Envelope): void {
    const { instance: own, tracker } = this.#parts;
    // The re-INVITE of a repair may overtake the call's first 2xx, so only the repair can judge its 481.
    if (message.status === 481 && isOfStandIn(message)) return;
    const dialogs = instance === own ? tracker.own : tracker.of(instance);
    tracker.probeSafety.observe(dialogs, message, direction);
    dialogs.observe(message, direction, envelope);
    if (message.isRequest && message.method === 'BYE')
      this.#endAtOtherPorts(instance, message, direction);
  }

  /**
   * Each port of a server is an instance. The server may hang up from another port than the one that has the call, and a
   * re-INVITE from there makes the call count at both.
   */
  #endAtOtherPorts(instance: string, bye: SipMessage, direction: Direction): void {
    const { tracker, tables, stamper, view } = this.#parts;
    const owner = direction === 'from' ? otherOwnerOf(bye, instance, stamper) : undefined;
    if (owner !== undefined && view().instances.has(owner)) this.missedBye(owner, bye);
    const poolOf = (name: string): string | undefined => view().instances.get(name)?.pool;
    // A peer cannot read the calls of every instance. A server needs a further port only for another pool.
    const mayCount = (other: string): boolean =>
      tables.keeps(other)
        ? tracker.of(other).get(callOf(bye)) !== undefined
        : poolOf(other) !== poolOf(instance);
    for (const other of this.#neighbours.get(instance) ?? [])
      if (other !== instance && mayCount(other)) this.missedBye(other, bye);
  }

  /**
   * Implements `SipEvents.delivering`. This peer records a BYE itself unless it relays it. The calls of a module need no
   * repair, because they end with its process or move with their sessions.
   */
  delivering({ message, recognised }: SipRequest, located: Located, instance: string): void {
    if (!recognised.isStampOfDialog || recognised.stamp?.beroute !== instance) return;
    const { instance: own, tracker, view } = this.#parts;
    const { sessions, isServer } = view().instances.get(instance) ?? {};
    const isRelayed = instance !== own && isServer !== true;
    const isEvidence = message.method === 'ACK' || (message.method === 'BYE' && isRelayed);
    if (isEvidence && sessions !== 'module')
      tracker.lostRecords.keep(instance, message, located.keyDigest);
  }

  /** Observes that a request could not be delivered to an instance after all. */
  undelivered(instance: string, request: SipMessage): void {
    const { tracker } = this.#parts;
    tracker.of(instance).undelivered(request);
  }

  /** Ends a call although its BYE has not reached its instance. */
  missedBye(instance: string, bye: SipMessage): void {
    const { tracker } = this.#parts;
    tracker.of(instance).ended(callName(bye.callId), dialogOf(bye));
  }

  /**
   * Must be called when the health checks have a new result for an instance. A closed port shows that a server has lost
   * its calls. A firewall can look the same to one host, so a second one must confirm it if there is any.
   */
  healthChanged(instance: string): void {
    const { sipServers, clock } = this.#parts.world;
    const closedPort = sipServers?.closedPortOf(instance);
    if (closedPort === undefined) {
      this.#closed.delete(instance);
      this.#closedSinceMs.delete(instance);
      return;
    }
    if (!this.#closedSinceMs.has(instance)) this.#closedSinceMs.set(instance, clock.now());
    if (!this.#closed.has(instance)) this.#recordClosed(instance, closedPort);
  }

  /** Returns the time since this peer found the port of an instance closed, or Infinity if the port counts as open. */
  sinceClosedMs(instance: string): number {
    return this.#parts.world.clock.now() - (this.#closedSinceMs.get(instance) ?? -Infinity);
  }

  /** Confirms another host's report of a closed port, or tests that port, because an idle peer would not notice. */
  confirmClosed(instance: string): void {
    const { world, tracker, view } = this.#parts;
    if (tracker.history.openReports(instance, hostOf(view().self)).length === 0) return;
    const closedPort = world.sipServers?.closedPortOf(instance);
    if (closedPort === undefined) world.sipServers?.testPort(instance);
    else this.#recordClosed(instance, closedPort);
  }

  #recordClosed(instance: string, closedPort: ClosedPort): void {
    const { instance: own, presence, tables, tracker, view } = this.#parts;
    // An error that has waited while this process was paused says nothing about the calls that began meanwhile.
    if (presence.own.isResuming()) return;
    const host = hostOf(view().self);
    // A peer that has never reached the server may be behind a firewall for good, so it only confirms a report.
    const isEvidence =
      closedPort === 'was-open' || tracker.history.openReports(instance, host).includes('was-open');
    if (instance !== own && !isEvidence) return;
    this.#closed.add(instance);
    // A peer that a firewall has cut off from the server and from the other peers is not alone.
    const isAlone =
      !presence.isAnyPeerAway &&
      tables.keepersOf(instance).every((keeper) => hostOf(keeper) === host);
    if (instance === own || (isAlone && closedPort === 'was-open'))
      tracker.history.portClosed(instance);
    else tracker.history.reportClosed(instance, host, closedPort);
  }

  /**
   * Records the servers that were down and have returned. A sidecar peer judges its own server, which may also have
   * restarted with it.
   */
  viewChanged(): void {
    const { instance: own, tracker, servers, hasJoined, view } = this.#parts;
    const remote = servers.servers.map((server) => server.name);
    const byHost = Map.groupBy(
      remote,
      (name) => splitHostPort(view().instances.get(name)?.applications[0] ?? name)?.host,
    );
    this.#neighbours = new Map([...byHost.values()].flatMap((all) => all.map((it) => [it, all])));
    for (const name of hasJoined() ? [own, ...remote] : remote) {
      const { health, applications = [] } = view().instances.get(name) ?? {};
      if (health === 'gone') this.#down.add(name);
      else if (applications.length > 0 && this.#down.delete(name)) tracker.history.returned(name);
    }
    if (hasJoined() && !this.#hasServed) this.#recordOwnStart();
    this.#recordOtherReturns();
    this.#recordAdoptions();
  }

  #recordOwnStart(): void {
    const { instance: own, view } = this.#parts;
    this.#hasServed = (view().instances.get(own)?.applications.length ?? 0) > 0;
    if (this.#hasServed) this.#recordReturnOfPeer(own);
  }

  /** A server that has served throughout the absence of its peer keeps the rank of its calls. */
  #recordReturnOfPeer(instance: string): void {
    const { tracker } = this.#parts;
    if (!tracker.history.wasJustAdopted(instance)) tracker.history.returned(instance);
  }

  /**
   * Records the returns that a sidecar server's own peer cannot. A server that starts together with its peer is adopted, and
   * so gets calls first. A peer that was cut off takes the others for absent, so only the majority judges a partition.
   */
  #recordOtherReturns(): void {
    const { instance: own, tables, presence, view } = this.#parts;
    const { instances } = view();
    const isAbsent = (name: string): boolean =>
      (instances.get(name)?.status ?? 'joining') === 'joining';
    for (const [name, hadMajority] of this.#absent) {
      const { isServer, applications = [] } = instances.get(name) ?? {};
      const isBack = hadMajority && name !== own && !isAbsent(name) && applications.length > 0;
      if (isServer === true || isBack) this.#recordReturnOfPeer(name);
    }
    const absent = tables.keptInstances().filter(isAbsent);
    const hasMajority = absent.length > 0 && presence.hasMajority();
    this.#absent = new Map(
      absent.map((name) => [name, hasMajority && this.#absent.get(name) !== false]),
    );
  }

  stop(): void {
    this.#timer.stop();
  }

  #tick(): void {
    const { world, tables, tracker, view } = this.#parts;
    const { instances } = view();
    this.#timer.set(world.clock.now() + callCountLimits.reportIntervalMs);
    tracker.lostRecords.review();
    tracker.retain((name) => instances.has(name));
    for (const names of [this.#down, this.#closed, this.#closedSinceMs])
      for (const name of names.keys()) if (!instances.has(name)) names.delete(name);
    for (const { name, applications } of instances.values())
      if (applications.length > 0 && tables.owns(name)) tracker.history.renew(name);
    this.#recordAdoptions();
  }

  #recordAdoptions(): void {
    const { servers, tables, tracker, view } = this.#parts;
    const remote = new Set(servers.servers.map(({ name }) => name));
    for (const { name, isServer, health } of view().instances.values()) {
      const isAdopted = isServer === true && !remote.has(name) && health === undefined;
      if (isAdopted && tables.owns(name)) tracker.history.servesAdopted(name);
    }
  }
}
