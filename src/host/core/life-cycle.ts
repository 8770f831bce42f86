import type { Clock } from '../../base/clock.ts';
import { Timer } from '../../base/timer.ts';
import { lifeLimits } from './limits.ts';
import type { Config } from '../config/index.ts';
import type { Log } from '../../base/log.ts';
import type { Dialogs } from '../../cluster/calls/dialogs.ts';
import type { InstanceStatus } from '../../cluster/view/index.ts';
import type { DrainStage } from '../../sessions/replication/index.ts';
import { clusterLimits } from '../../cluster/state/limits.ts';

/** The runtime override of the local instance's status, which an operator has set for the whole cluster. */
export interface Orders {
  readonly status: 'enabled' | 'draining' | 'disabled';
  /** The time in ms for which a disabled instance keeps its sessions. The default is 64 times T1. */
  readonly quiesceMs?: number;
}

/** The work that a drain is waiting for, and its remaining time. */
export interface DrainProgress {
  /** The active calls of the instance. */
  readonly calls: number;
  /** The active HTTP exchanges and tunnels of the instance. */
  readonly exchanges: number;
  /** The time in ms since the instance last had a call or a SIP request. */
  readonly quietMs: number;
  /** The time in ms until the drain times out. */
  readonly leftMs: number;
}

interface Drain {
  readonly beganAtMs: number;
  readonly endsAtMs: number;
  readonly mayStop: (nowMs: number) => boolean;
  /** The time at which the progress of the drain was last logged. */
  loggedAtMs: number;
  readonly over: PromiseWithResolvers<void>;
}

/** The calls that a handover waits for. The instance keeps getting new calls, so it never becomes idle. */
interface Handover {
  /** Counts the remaining calls of those that were active when the handover began. */
  readonly active: () => number;
  /** Counts the calls that still ring, of those that rang when the other peers took over. */
  ringing?: () => number;
}

/** The last stage of a shutdown, in which the peer waits for the SIP transactions that it relays. */
interface Relaying {
  readonly count: () => number;
  loggedAtMs: number;
  readonly over: PromiseWithResolvers<void>;
}

export interface LifeCycleOptions {
  readonly config: Pick<Config, 'drainTimeoutMs' | 'drainQuietMs' | 'shutdown'>;
  readonly log: Log<'info' | 'warn'>;
  readonly dialogs: Pick<Dialogs, 'size' | 'watch'>;
  /** Returns the number of active HTTP exchanges and tunnels of the application. */
  readonly exchanges: () => number;
  /** Returns the number of SIP requests to and from the application so far, excluding OPTIONS. */
  readonly served: () => number;
  /** Whether another ready worker process serves this instance, so that its calls survive the end of this process. */
  readonly hasOtherWorker: () => boolean;
  /** Returns why other peers cannot deliver to the instance's server while this peer is away; see `handover.ts`. */
  readonly handoverObstacle: () => string | undefined;
  /** Called periodically to move a module's sessions to their replicas. Returns whether any is still to be moved. */
  readonly handOverSessions?: (stage: DrainStage) => boolean;
  /** Returns the number of sessions that would be lost with this instance, because the others have no room for them. */
  readonly strandedSessions?: () => number;
  /** Returns the number of sessions with writes or `ended` handlers that only this process can still get into the database. */
  readonly unsavedSessions?: () => number;
  /** Publishes a new status of the instance to the cluster. */
  readonly announce: (status: InstanceStatus) => void;
  readonly clock: Clock;
  /** Starts or stops asking HTTP clients to reconnect to another peer. */
  readonly turnAway: (isLeaving: boolean) => void;
}

/**
 * Tracks the status of the local instance: joining, ready, draining or disabled.
 *
 * A draining instance gets no new sessions. It keeps its existing ones, unless its module can resume them at another
 * instance. The sessions of a disabled instance fail over. In both states the peer still relays requests for other
 * instances. The status is derived from three inputs, of which the most restrictive wins: a local drain (a signal or the
 * admin API), a runtime override, and the end of the process.
 */
export class LifeCycle {
  readonly #options: LifeCycleOptions;
  readonly #poll: Timer;
  #status: InstanceStatus = 'joining';
  #isJoined = false;
  /** Whether a drain was requested at this peer, as opposed to by a runtime override. */
  #isDrained = false;
  #isEnding = false;
  #orders: Orders = { status: 'enabled' };
  /** The time at which a runtime override makes the instance give up its sessions. */
  #disabledAtMs = Infinity;
  /**
   * The time at which the instance was disabled at the end of a drain before shutdown, so that its sessions fail over.
   */
  #retiredAtMs = Infinity;
  #isMovingSessions = false;
  #servedBefore = 0;
  #busyAtMs: number;
  #drain: Drain | undefined;
  #handover: Handover | undefined;
  #relaying: Relaying | undefined;

  constructor(options: LifeCycleOptions) {
    this.#options = options;
    this.#busyAtMs = options.clock.now() - options.config.drainQuietMs;
    this.#poll = new Timer(options.clock, () => {
      const nowMs = options.clock.now();
      this.#poll.set(nowMs + lifeLimits.pollIntervalMs);
      this.#tick(nowMs);
    });
    this.#poll.set(options.clock.now() + lifeLimits.pollIntervalMs);
  }

  get status(): InstanceStatus {
    return this.#status;
  }

  /** Whether the peer has joined its cluster, regardless of the instance's status. */
  get hasJoined(): boolean {
    return this.#isJoined;
  }

  /** The time in ms until the drain times out, or 0 if {@link drained} has not been called. */
  get leftMs(): number {
    return Math.max(0, Math.round((this.#drain?.endsAtMs ?? 0) - this.#options.clock.now()));
  }

  /** Whether {@link drained} has been called. */
  get isStopping(): boolean {
    return this.#drain !== undefined;
  }

  /** Whether the peer is shutting down and serves no more requests. */
  get isEnding(): boolean {
    return this.#isEnding;
  }

  /** Whether the peer is about to stop while its instance stays on the ring. */
  get isHandingOver(): boolean {
    return this.#handover !== undefined;
  }

  /** Records that the peer has joined its cluster and can serve. */
  joined(): void {
    this.#isJoined = true;
    this.#settle();
  }

  /** Sends new sessions to other instances, until {@link undrain}. */
  drain(): void {
    this.#cancelHandover();
    this.#beginDrain();
  }

  /**
   * Prepares a restart of this peer during which its server keeps running. The peer stops being ready, as in a drain,
   * but its instance stays on the ring. Returns the reason if that is impossible.
   */
  handOver(): string | undefined {
    const { handoverObstacle, dialogs, log } = this.#options;
    if (this.#handover !== undefined) return undefined;
    const obstacle =
      this.#status === 'ready' ? handoverObstacle() : `the instance is ${this.#status}`;
    if (obstacle !== undefined) return obstacle;
    this.#handover = { active: dialogs.watch('active') };
    log.info(
      {},
      'the server keeps its routing keys and gets new sessions through the other peers; run "sailring instance drain" if it will stop too',
    );
    this.#beginDrain();
    return undefined;
  }

  /** Turns a handover into a drain, because a peer cannot deliver to the web server. */
  webServerUnreachable(peer: string): void {
    if (this.#handover === undefined) return;
    this.#options.log.warn(
      { peer },
      `${peer} cannot reach the HTTP server, so the instance drains instead of being handed over; check application.http.host and the firewall`,
    );
    this.#cancelHandover();
  }

  /** Turns a handover into an ordinary drain, because an operator wants to empty the server. */
  #cancelHandover(): void {
    if (this.#handover === undefined) return;
    this.#handover = undefined;
    this.#options.announce(this.#status);
  }

  #beginDrain(): void {
    if (this.#isDrained) return;
    this.#isDrained = true;
    this.#settle();
    this.#options.turnAway(true);
  }

  /** Accepts new sessions again, unless the peer is draining in order to shut down. */
  undrain(): void {
    if (!this.#isDrained || this.#drain !== undefined || this.#isEnding) return;
    this.#isDrained = false;
    this.#handover = undefined;
    this.#settle();
    this.#options.turnAway(false);
  }

  /**
   * Applies an operator's runtime override of the local instance's status. Repeating the current override has no
   * effect.
   */
  order(orders: Orders): void {
    const before = this.#orders;
    this.#orders = orders;
    if (orders.status === before.status && orders.quiesceMs === before.quiesceMs) return;
    if (orders.status !== 'enabled') this.#cancelHandover();
    this.#disabledAtMs = this.#disabledAt(orders);
    this.#options.log.info({ ...orders }, 'a runtime override changed the status of this instance');
    this.#moveSessions(this.#options.clock.now());
    this.#settle();
  }

  #disabledAt({ status, quiesceMs = clusterLimits.quiesceMs }: Orders): number {
    if (status !== 'disabled') return Infinity;
    const nowMs = this.#options.clock.now();
    // A peer that has just started has no sessions, and sessions that have already failed over do not return.
    if (!this.#isJoined || this.#disabledAtMs <= nowMs) return nowMs;
    return nowMs + quiesceMs;
  }

  /**
   * Drains the instance before a shutdown. Once it has had no call and no SIP request for `drainQuietMs`, it is
   * disabled, so that its HTTP sessions fail over. The promise settles when its last HTTP exchange has ended, after
   * `drainTimeoutMs`, or when {@link end} is called.
   *
   * After {@link handOver}, the peer waits only for the calls that were active then, and at the end for those that ring
   * through it.
   *
   * @param mayStop is polled, and ends the quiet period early by returning true
   */
  async drained(mayStop: Drain['mayStop'] = () => false): Promise<void> {
    if (this.#options.config.shutdown === 'handover') this.handOver();
    this.#beginDrain();
    const nowMs = this.#options.clock.now();
    const { drainTimeoutMs } = this.#options.config;
    this.#drain ??= {
      beganAtMs: nowMs,
      endsAtMs: nowMs + drainTimeoutMs,
      mayStop,
      loggedAtMs: nowMs,
      over: Promise.withResolvers(),
    };
    this.#tick(nowMs);
    await this.#drain.over.promise;
  }

  /**
   * Waits, after {@link drained}, for the SIP transactions that the peer only relays. The promise settles when `count`
   * returns 0, when the drain times out, or when {@link end} is called.
   */
  async relayed(count: () => number): Promise<void> {
    if (this.#isEnding) return;
    this.#relaying ??= { count, loggedAtMs: -Infinity, over: Promise.withResolvers() };
    const { over } = this.#relaying;
    this.#endRelaying(this.#relaying, this.#options.clock.now());
    await over.promise;
  }

  #endRelaying(relaying: Relaying, nowMs: number): void {
    const { log } = this.#options;
    const fields = { transactions: relaying.count(), leftMs: this.leftMs };
    if (fields.transactions > 0 && fields.leftMs > 0) {
      if (nowMs - relaying.loggedAtMs < lifeLimits.progressIntervalMs) return;
      relaying.loggedAtMs = nowMs;
      return log.info(fields, 'waiting for relayed calls that still ring; new calls are rejected');
    }
    if (fields.transactions > 0) {
      log.warn(
        fields,
        'closing while relayed calls may still ring; raise drainTimeoutMs to wait longer',
      );
    }
    this.#relaying = undefined;
    relaying.over.resolve();
  }

  /** Returns the progress of the drain, or undefined if {@link drained} has not been called. */
  progress(): DrainProgress | undefined {
    if (this.#drain === undefined) return undefined;
    const nowMs = this.#options.clock.now();
    return {
      calls: this.#awaitedCalls(),
      exchanges: this.#options.exchanges(),
      quietMs: Math.max(0, Math.round(nowMs - this.#busyAtMs)),
      leftMs: this.leftMs,
    };
  }

  /** Disables the instance for good, and ends a running drain. */
  end(): void {
    this.#poll.stop();
    this.#isEnding = true;
    this.#settle();
    this.#drain?.over.resolve();
    this.#relaying?.over.resolve();
  }

  /** Records whether the instance was busy, and advances a quiesce period or a drain. */
  #tick(nowMs: number): void {
    const { served, hasOtherWorker } = this.#options;
    const servedNow = served();
    const hasServed = servedNow !== this.#servedBefore && this.#handover === undefined;
    const isWorking = hasServed || this.#awaitedCalls() > 0;
    const isBusy = isWorking && !hasOtherWorker();
    this.#servedBefore = servedNow;
    if (isBusy) this.#busyAtMs = nowMs;
    this.#moveSessions(nowMs);
    if (this.#disabledAtMs <= nowMs) this.#settle();
    if (this.#relaying !== undefined) this.#endRelaying(this.#relaying, nowMs);
    else if (this.#drain !== undefined) this.#endDrain(this.#drain, nowMs);
  }

  /** The replicas take over from a disabled instance whatever its handlers are doing, so its sessions move first. */
  #moveSessions(nowMs: number): void {
    const drain = this.#drain;
    const isClosing =
      drain !== undefined &&
      (this.#isQuiet(drain, nowMs) || drain.endsAtMs - nowMs <= lifeLimits.lastHandoverMs);
    const isEnding = isClosing || this.#disabledAtMs <= nowMs || this.#retiredAtMs <= nowMs;
    const before = this.#isDrained || this.#orders.status !== 'enabled' ? 'draining' : 'none';
    this.#isMovingSessions =
      this.#options.handOverSessions?.(isEnding ? 'ending' : before) === true;
  }

  #isQuiet(drain: Drain, nowMs: number): boolean {
    if (drain.mayStop(nowMs)) return true;
    const quietMs = nowMs - Math.max(this.#busyAtMs, drain.beganAtMs);
    return quietMs >= Math.max(this.#options.config.drainQuietMs, lifeLimits.gossipDelayMs);
  }

  #awaitedCalls(): number {
    const handover = this.#handover;
    if (handover === undefined) return this.#options.dialogs.size;
    return (handover.ringing ?? handover.active)();
  }

  /** Whether the server will still send this peer the final response to an INVITE that it delivered during a handover. */
  #isRinging(): boolean {
    const handover = this.#handover;
    if (handover === undefined) return false;
    handover.ringing ??= this.#options.dialogs.watch('ringing');
    return handover.ringing() > 0;
  }

  #endDrain(drain: Drain, nowMs: number): void {
    const { config, log, exchanges, hasOtherWorker } = this.#options;
    if (this.#isQuiet(drain, nowMs)) this.#retire(nowMs);
    const isRetired = nowMs - this.#retiredAtMs >= lifeLimits.gossipDelayMs;
    const isOver = isRetired && exchanges() === 0 && !this.#isRinging() && this.#unsaved === 0;
    if (isOver || nowMs >= drain.endsAtMs) {
      const calls = this.#awaitedCalls();
      const isCut = (calls > 0 && !hasOtherWorker()) || exchanges() > 0;
      const message = `drain timed out after ${config.drainTimeoutMs / 1_000} s with ${calls} calls and ${exchanges()} HTTP requests still active; raise drainTimeoutMs to wait longer`;
      if (isCut) log.warn(this.progress() ?? {}, message);
      this.#reportStranded();
      this.#reportUnsaved();
      drain.over.resolve();
    } else if (nowMs - drain.loggedAtMs >= lifeLimits.progressIntervalMs) {
      drain.loggedAtMs = nowMs;
      this.#logProgress();
    }
  }

  /**
   * Disables the instance at the end of a drain, so that its HTTP sessions fail over. A drain cannot wait for HTTP
   * sessions, because the peer does not see them end.
   */
  #retire(nowMs: number): void {
    if (this.#retiredAtMs < Infinity || this.#isMovingSessions || this.#stranded > 0) return;
    this.#retiredAtMs = nowMs;
    this.#settle();
  }

  get #unsaved(): number {
    return this.#options.unsavedSessions?.() ?? 0;
  }

  #logProgress(): void {
    const unsavedSessions = this.#unsaved;
    const details = { ...this.progress(), ...(unsavedSessions > 0 && { unsavedSessions }) };
    this.#options.log.info(details, 'draining');
  }

  #reportUnsaved(): void {
    if (this.#unsaved === 0) return;
    this.#options.log.warn(
      { sessions: this.#unsaved },
      'the drain timed out, and writes that waited for the session store are lost, including those of ended; repair the database before you stop another peer',
    );
  }

  #reportStranded(): void {
    if (this.#stranded === 0) return;
    this.#options.log.warn(
      { sessions: this.#stranded },
      'the drain timed out, and sessions are lost because no other instance has room for them; add an instance before you stop another peer',
    );
  }

  get #stranded(): number {
    return this.#options.strandedSessions?.() ?? 0;
  }

  #settle(): void {
    const status = this.#due();
    if (status === this.#status) return;
    this.#status = status;
    this.#options.announce(status);
  }

  #due(): InstanceStatus {
    const nowMs = this.#options.clock.now();
    const movingMs = this.#isMovingSessions ? lifeLimits.lastHandoverMs : 0;
    // The sessions of a disabled instance fail over, so those without a replica would begin again empty.
    const graceMs = this.#status === 'disabled' ? 0 : this.#stranded > 0 ? Infinity : movingMs;
    if (this.#isEnding || Math.min(this.#disabledAtMs + graceMs, this.#retiredAtMs) <= nowMs)
      return 'disabled';
    if (this.#isDrained || this.#orders.status !== 'enabled') return 'draining';
    return this.#isJoined ? 'ready' : 'joining';
  }
}
