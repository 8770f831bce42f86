import { performance } from 'node:perf_hooks';
import type { LinkFailure, LinkFindings } from '../../../base/link-findings.ts';
import { Connection, type ConnectionEnd } from './connection.ts';
import type { OutboundExchanges } from './exchanges.ts';
import type { Lane, LaneContext } from './lane.ts';
import type { LinkPeer } from './link.ts';
import type { Trust } from './trust.ts';
import { WatchedCredentials } from './watched-credentials.ts';

/** The disconnect reasons that indicate a problem with the peer's health. */
const failures: ReadonlySet<ConnectionEnd> = new Set(['unreachable', 'silent', 'violation']);

/**
 * The outbound link to one peer. It reconnects with backoff until it is closed, and reports whether it can take
 * requests.
 *
 * A link that breaks soon after coming up is flapping, and is avoided for `avoidMs` even if it reconnects. A link that
 * had been stable is not avoided: a peer that stalls briefly finds all its links broken, and avoiding them all would
 * route other peers' sessions to the wrong instances.
 */
export class OutboundLink {
  readonly #context: LaneContext;
  readonly #trust: Trust;
  readonly #onExchangeClosed: () => void;
  #peer: LinkPeer;
  #connection: Connection | undefined;
  #reconnectTimer: NodeJS.Timeout | undefined;
  #failures = 0;
  /** The time at which the link last came up, or 0 if it has never been up with the peer's current process. */
  #upSinceMs = 0;
  /**
   * The time since which the remote peer has been unresponsive. It is the time at which the link broke or, for a link
   * that has never been up, the time of the first connection attempt. It is -Infinity once an attempt has been refused
   * or the peer has left.
   */
  #silentSinceMs = performance.now();
  /**
   * True if the remote host has closed the last link itself, or has accepted a connection since. Otherwise a failed
   * reconnect may be due to a firewall or a missing route.
   */
  #isHostReachable = false;
  /** True if the link was up and a reachable host has refused the reconnect, so that the peer's process has exited. */
  #hasEnded = false;
  #avoidUntilMs = 0;
  /**
   * The start epoch that identifies the remote peer's process, if that process has announced that it is leaving the
   * cluster; otherwise -1.
   */
  #leavingEpoch = -1;
  #isClosed = false;
  #failure: LinkFailure | undefined;

  constructor(context: LaneContext, trust: Trust, peer: LinkPeer, onExchangeClosed: () => void) {
    this.#context = context;
    this.#trust = trust;
    this.#peer = peer;
    this.#onExchangeClosed = onExchangeClosed;
    this.#connect();
  }

  /** True if the link accepts new requests now. */
  get isUp(): boolean {
    const connection = this.#connection;
    return (
      connection !== undefined &&
      connection.isUp &&
      connection.epoch !== this.#leavingEpoch &&
      performance.now() >= this.#avoidUntilMs
    );
  }

  /**
   * True if the link has been down for less than `silenceMs` and no connection attempt has been refused in that time.
   * The remote peer may then be stalled or unreachable, and can still recover. If its process had exited, the
   * connection would be refused immediately.
   */
  get isSilent(): boolean {
    if (this.#connection?.isUp === true) return false;
    return performance.now() - this.#silentSinceMs < this.#context.limits.silenceMs;
  }

  /** True if the peer's process has exited. Gossip may not know this yet. */
  get hasEnded(): boolean {
    return this.#hasEnded;
  }

  /** The last connection failure. See {@link LinkFindings}. */
  get findings(): LinkFindings {
    return { failure: this.#failure };
  }

  /**
   * The outbound SIP lane. It is returned even while the link takes no new requests because it is flapping or the peer
   * is leaving.
   */
  get sip(): Lane | undefined {
    return this.#connection?.sip;
  }

  get exchanges(): OutboundExchanges | undefined {
    return this.#connection?.exchanges;
  }

  /** Applies a membership update for this peer. A new address or epoch replaces the connection. */
  update(peer: LinkPeer): void {
    const isMoved = peer.address !== this.#peer.address;
    // Any change of the start epoch means a restart, because the new epoch is lower if the peer's clock was set back.
    const isRestarted = peer.epoch !== this.#peer.epoch;
    this.#peer = peer;
    if (!isMoved && !isRestarted) return;
    if (!isMoved && this.#connection?.isUp === true && this.#connection.epoch === peer.epoch) {
      this.#avoidUntilMs = 0;
      return;
    }
    this.#failures = 0;
    this.#avoidUntilMs = 0;
    this.#upSinceMs = 0;
    this.#silentSinceMs = performance.now();
    this.#hasEnded = false;
    const old = this.#connection;
    this.#connection = undefined;
    old?.close();
    this.#connect();
  }

  /** Records that the peer is leaving, so that its current process gets no new requests. */
  leaving(): void {
    const greeted = this.#connection?.epoch ?? 0;
    const epoch = greeted === 0 ? this.#peer.epoch : greeted;
    // The peer's announcement that it is leaving arrives twice, on the inbound and on the outbound connection.
    if (epoch === this.#leavingEpoch) return;
    this.#leavingEpoch = epoch;
    this.#context.onPeerLeaving?.(this.#peer.name);
  }

  close(): void {
    this.#isClosed = true;
    clearTimeout(this.#reconnectTimer);
    const old = this.#connection;
    this.#connection = undefined;
    old?.close();
  }

  #connect(): void {
    clearTimeout(this.#reconnectTimer);
    const credentials = new WatchedCredentials(this.#trust.client(this.#peer.name));
    const connection: Connection = new Connection(
      this.#context,
      this.#peer,
      credentials,
      {
        up: () => {
          this.#failures = 0;
          this.#failure = undefined;
          this.#hasEnded = false;
          this.#upSinceMs = performance.now();
          const { log, onPeerUp } = this.#context;
          log.info({ peer: this.#peer.name }, 'link is up');
          if (this.#connection === connection) onPeerUp?.(this.#peer.name);
        },
        goodbye: () => this.leaving(),
        ended: (reason, wasUp, details) => {
          if (this.#connection !== connection) return;
          if (wasUp) this.#isHostReachable = credentials.isClosedRemotely;
          else this.#isHostReachable ||= credentials.hasConnected;
          this.#ended(reason, wasUp, details);
        },
      },
      this.#onExchangeClosed,
    );
    this.#connection = connection;
  }

  #ended(reason: ConnectionEnd, wasUp: boolean, details: string): void {
    this.#connection = undefined;
    if (this.#isClosed) return;
    this.#recordFailure(reason, details);
    const { counters, log, onPeerFailed } = this.#context;
    const peer = this.#peer.name;
    counters.count('link_failures', reason);
    this.#recordSilence(reason, wasUp);
    const isNewFailure = wasUp || this.#failures === 0;
    if (reason === 'left') log.info({ peer, reason }, 'link is down');
    else if (isNewFailure)
      log.warn({ peer, address: this.#peer.address, reason, details }, 'link is down');
    this.#reconnectTimer = setTimeout(
      () => this.#connect(),
      this.#pauseMs(wasUp && reason !== 'left'),
    );
    if (failures.has(reason) && isNewFailure) onPeerFailed?.(peer);
  }

  #recordFailure(reason: ConnectionEnd, details: string): void {
    if (reason === 'left') return;
    const { sinceMs = performance.now() } = this.#failure ?? {};
    const isDistrust = reason === 'distrusted';
    this.#failure = { details: details === '' ? reason : details, isDistrust, sinceMs };
  }

  #recordSilence(reason: ConnectionEnd, wasUp: boolean): void {
    const isLeaving = this.#leavingEpoch === this.#peer.epoch;
    if (wasUp && reason === 'unreachable' && !isLeaving) this.#silentSinceMs = performance.now();
    else if (reason !== 'silent') {
      const isPortClosed = reason === 'unreachable' && this.#isHostReachable;
      if (this.isSilent && this.#upSinceMs > 0 && isPortClosed) this.#recordExit();
      this.#silentSinceMs = -Infinity;
    }
  }

  #recordExit(): void {
    this.#hasEnded = true;
    // Defer the callback, because it may close this link before the reconnect timer has been set.
    queueMicrotask(() => this.#context.onPeerEnded?.(this.#peer.name));
  }

  /**
   * Returns the delay before reconnecting. If the link is flapping, it also starts the period in which the link takes
   * no new requests.
   */
  #pauseMs(hasBroken: boolean): number {
    const { steadyMs, avoidMs, reconnectBackoffMinMs, reconnectBackoffMaxMs } =
      this.#context.limits;
    const nowMs = performance.now();
    const wasSteady = hasBroken && nowMs - this.#upSinceMs >= steadyMs;
    if (hasBroken && !wasSteady) this.#avoidUntilMs = nowMs + avoidMs;
    const backoffMs = Math.min(reconnectBackoffMinMs * 2 ** this.#failures, reconnectBackoffMaxMs);
    this.#failures = Math.min(this.#failures + 1, 16);
    return wasSteady ? 0 : backoffMs;
  }
}
