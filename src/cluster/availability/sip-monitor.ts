import type { Counters } from '../../base/counters.ts';
import type { Health, ProbeResult, Unavailability } from '../../base/health.ts';
import type { Log } from '../../base/log.ts';
import { viaTransports, type Server } from '../../base/server.ts';
import {
  attemptParameter,
  calleeIn,
  hash64,
  isCalleeFailure,
  parseSipMessage,
  viaParameter,
} from '../../protocol/sip/index.ts';
import { healthLimits } from './limits.ts';
import { ServerHealth, type HealthCause, type HealthRules } from './server-health.ts';
import {
  SourceChoice,
  type SourceChoiceOptions,
  type SourceSockets,
} from './shared-source/source-choice.ts';
import { SipProbe, type SipProbeOptions } from './sip-probe.ts';

/** The properties of a SIP server that its health checks need. */
export interface MonitoredServer extends NonNullable<Server['sip']> {
  readonly instance: string;
  /** Whether the server is treated as down (health `gone`) until it has responded to an OPTIONS probe. */
  readonly isUnproven?: boolean;
}

/** Sends messages to one server, over UDP, TCP or TLS. */
export interface SipServerTransport extends SourceSockets {
  /** Sends a response. Returns false if it was not sent. */
  deliverResponse(message: Buffer): boolean;
  /** Records that the requests so far have arrived, so that a later transport error does not make them fail over. */
  confirmDelivery?(): void;
  /** Returns the number of connections that the transport has begun to open. */
  connectionCount?(): number;
  /** Checks at the transport level that the server is listening, without requiring a SIP response. */
  keepAlive(): void;
  stop(): void;
}

export interface SipMonitorOptions extends Omit<SipProbeOptions, 'transport'> {
  readonly server: MonitoredServer;
  readonly health: HealthRules;
  readonly counters: Counters;
  readonly now: () => number;
  readonly log: Log<'info' | 'warn'>;
  readonly healthChanged: () => void;
  /** Creates the transport to the server. The transport reports its errors and its traffic to the monitor. */
  readonly open: (monitor: SipMonitor) => SipServerTransport;
  /** Resolves the server's host name again, because an unreachable server may have moved. */
  readonly resolve: () => void;
  /** Reports whether the server's host responds to a TCP connection, or undefined if that cannot be found out. */
  readonly probeHost?: ((done: (isUp: boolean | undefined) => void) => void) | undefined;
  /** Queries one peer, or else all, and calls `passed` if {@link SipMonitor.hasPassed} is true there. */
  readonly queryPeers: (test: string, passed: () => void, peer?: string) => void;
  /** Without this, requests leave from the shared address whenever the transport has it. */
  readonly sourceChoice?:
    | Pick<SourceChoiceOptions, 'peer' | 'hasJoined' | 'isEmergency' | 'forward'>
    | undefined;
}

export type SignsOfLife = Pick<SipMonitor, 'ping' | 'responses'>;

/** The log message for each change of a server's health. */
const healthMessages = {
  refused:
    'Upstream SIP server is unreachable, so its requests fail over; check that it is running at this host and port',
  silent:
    'Upstream SIP server is not responding, so it gets no new sessions; check its load and the network',
  'silent-for-long':
    'Upstream SIP server is still not responding, so its existing sessions fail over too',
  status: 'Upstream SIP server is rejecting requests, so it gets no new sessions; check its log',
  returned: 'Upstream SIP server has recovered and gets requests again',
  found:
    'SIP server of another peer is reachable from this peer, so its calls can continue if that peer fails',
} as const;

/** These requests belong to an existing call, so their responses do not show whether the server accepts new calls. */
const continuing: ReadonlySet<string> = new Set(['BYE', 'CANCEL', 'PRACK', 'UPDATE', 'INFO']);

/** The code of the error for an ICMP Port Unreachable or a reset connection attempt. */
const closedPort = 'ECONNREFUSED';

/**
 * Runs the health checks of one SIP server. All messages to and from the server pass through its monitor, which decides
 * when to send a probe or a keep-alive, and passes the evidence to `ServerHealth`.
 */
export class SipMonitor {
  /** The transport as written in a Via header. */
  readonly transport: 'UDP' | 'TCP' | 'TLS';
  readonly sender: SipServerTransport;
  lastProbe: ProbeResult | undefined;
  /** The number of responses from the server so far. */
  responses = 0;
  readonly #options: SipMonitorOptions;
  readonly #health: ServerHealth;
  readonly #probe: SipProbe;
  readonly #ping: SipProbe;
  readonly #source: SourceChoice | undefined;
  #onPingResponse: (() => void) | undefined;
  /**
   * The time until which each response from the server is checked to see whether it belongs to an OPTIONS probe; 0 if
   * no probe is outstanding.
   */
  #probedUntilMs = 0;
  /** For each sent-by address that was tested, whether the response to a probe with that address has arrived. */
  readonly #sentBys = new Map<string, boolean>();
  #sentByRetriesUntilMs = 0;
  /** The time at which the oldest probe without a response was sent. */
  #probedAtMs = Infinity;
  #keptAliveMs: number;
  #requestedAtMs = -Infinity;
  #reason = '';

  constructor(options: SipMonitorOptions) {
    const { server, now } = options;
    this.#options = options;
    this.transport = viaTransports[server.transport];
    this.#health = new ServerHealth(
      options.health,
      now(),
      (health, cause) => {
        if (health === 'gone') this.#source?.forget();
        this.#changed(health, cause);
      },
      server.isUnproven,
    );
    this.#probe = new SipProbe({ ...options, transport: this.transport });
    this.#ping = new SipProbe({
      ...options,
      token: `${options.token}p`,
      transport: this.transport,
    });
    this.#keptAliveMs = now();
    this.sender = options.open(this);
    this.#source =
      this.transport === 'UDP' && options.sourceChoice !== undefined
        ? new SourceChoice({
            ...{ ...options, ...options.sourceChoice, token: `${options.token}s` },
            ...{ transport: this.transport, instance: server.instance, sockets: this.sender },
          })
        : undefined;
  }

  get instance(): string {
    return this.#options.server.instance;
  }

  get health(): Health {
    return this.#health.health;
  }

  get unavailability(): Unavailability | undefined {
    return this.#health.unavailability;
  }

  /** Undefined unless the server's port is closed. It then says whether this peer has ever had a response from there. */
  get closedPort(): 'was-open' | 'never-open' | undefined {
    const isClosed =
      this.unavailability?.cause === 'sip-refused' && this.#reason.includes(closedPort);
    if (!isClosed) return undefined;
    return this.responses > 0 ? 'was-open' : 'never-open';
  }

  /** Whether the server is silent, and its host has ignored a probe too. */
  get isHostSilent(): boolean {
    return this.#options.probeHost !== undefined && this.#health.isHostSilent;
  }

  /** Whether the server was found unreachable, so that only probes may be sent to it. */
  get isRefusing(): boolean {
    return this.#health.isRefusing;
  }

  /**
   * Returns whether the server's responses are known to reach this peer if the Via has a sent-by address that is not
   * this peer's. That requires the server to implement `received`, and `rport` too if the port differs. The first call
   * for an address sends a probe, which is repeated until its response arrives or another peer reports that result.
   */
  acceptsSentBy(sentBy: string): boolean {
    if (!this.#sentBys.has(sentBy)) {
      this.#sentBys.set(sentBy, false);
      this.#probeSentBy(sentBy);
      this.#sentByRetriesUntilMs = this.#options.now() + healthLimits.sentByRetriesMs;
    }
    return this.#sentBys.get(sentBy) === true;
  }

  /** Answers another peer's query for the result of a sent-by test. */
  hasPassed(test: string): boolean {
    return [...this.#sentBys].some(([sentBy, isOk]) => isOk && this.#testOf(sentBy) === test);
  }

  /**
   * Queries one peer, or else all, for the sent-by tests that have no result here. The server may be paused or the probe
   * lost, and meanwhile this peer's copy of a request would not match the transaction that another peer has begun.
   */
  learnSentBys(peer?: string): void {
    for (const [sentBy, isAccepted] of this.#sentBys) {
      if (isAccepted) continue;
      this.#options.queryPeers(this.#testOf(sentBy), () => this.#sentByAccepted(sentBy), peer);
    }
  }

  /** Sends a fully rewritten request. Returns false if it was not sent. */
  deliver(message: Buffer): boolean {
    if (!isAck(message)) {
      this.#health.asked();
      this.#requestedAtMs = this.#options.now();
    }
    if (this.#source === undefined || this.isRefusing) return this.sender.deliver(message, true);
    return this.#source.deliver(message);
  }

  /** Sends an OPTIONS whose status does not affect the server's health. `responded` replaces an earlier callback. */
  ping(responded = this.#onPingResponse ?? ((): void => undefined)): void {
    this.#onPingResponse = responded;
    this.sender.probe(this.#ping.next());
  }

  refused(reason: string): void {
    const before = this.#health.unavailability?.cause === 'sip-refused' ? this.#reason : reason;
    this.#reason = reason;
    this.#health.refused();
    // A host that reboots is unreachable at first, and then has a closed port.
    if (reason.includes(closedPort) && !before.includes(closedPort)) this.#options.healthChanged();
  }

  connected(): void {
    this.#health.connected();
  }

  /** Records that the server sent a request or a keep-alive. Only its configured transport affects its health. */
  heard(transport: string): void {
    if (transport === this.transport) this.#health.heard();
  }

  /**
   * Records a response from the server. Only its configured transport affects its health.
   * @returns true if the response must not be forwarded, as that to a probe
   */
  responded(message: Buffer, transport: string): boolean {
    if (transport !== this.transport) return false;
    this.#countResponse();
    // The port is open again, even if the server needs further responses to count as up.
    this.#reason = '';
    const status = statusOf(message);
    if (this.#probedUntilMs > 0 && this.#probe.isAnswer(message)) {
      const sentBy = [...this.#sentBys.keys()].find((each) => this.#probe.isAnswer(message, each));
      if (sentBy !== undefined) this.#sentByAccepted(sentBy);
      else if (status >= 200) this.#probeAnswered(status);
      return true;
    }
    this.#health.heard();
    if (this.#onPingResponse !== undefined && this.#ping.isAnswer(message)) {
      this.#onPingResponse();
      return true;
    }
    if (this.#source?.takes(message, status) === true) return true;
    if (status >= 200 && this.#health.needsStatus(status)) this.#judgeFinal(message);
    return false;
  }

  /**
   * Records a response that the server has sent to the shared address at another peer. It cannot bring a server back,
   * because peers also respond in the name of a dead one.
   */
  respondedElsewhere(message: Buffer): void {
    this.sender.confirmDelivery?.();
    if (this.health === 'up') this.responded(message, 'UDP');
  }

  /** Returns true if a response that another peer has relayed belongs to a test of the shared address, and must not be forwarded. */
  takesRelayed(message: Buffer): boolean {
    return this.#source?.takesOwn(message, statusOf(message)) === true;
  }

  /** Sends a probe or a keep-alive if one is due. Call it every `healthLimits.tickMs`. */
  tick(nowMs: number): void {
    if (nowMs >= this.#probedUntilMs) this.#probedUntilMs = 0;
    if (nowMs - this.#probedAtMs >= healthLimits.probeAnswerMs) this.#probeEnded(0);
    if (nowMs < this.#sentByRetriesUntilMs) {
      if (this.health === 'up') this.#repeatSentByProbes();
      this.learnSentBys();
    }
    this.#source?.tick(nowMs, this.health === 'up');
    if (this.#health.tick(nowMs)) {
      this.#probedAtMs = Math.min(this.#probedAtMs, nowMs);
      this.#health.asked();
      this.#options.counters.count('sip_upstream', 'probe');
      this.#probedUntilMs = nowMs + healthLimits.probeAnswerMs;
      // The sent-by probes go first, so that their result is known when the server gets its first call.
      if (this.health !== 'up') this.#repeatSentByProbes();
      this.sender.probe(this.#probe.next());
      if (this.health === 'gone') this.#options.resolve();
    } else if (this.health === 'up' && nowMs - this.#keptAliveMs >= healthLimits.keepAliveMs) {
      this.#keptAliveMs = nowMs;
      this.sender.keepAlive();
    }
  }

  /** Records that the transport has refreshed the server's address, which it does periodically, and can send to it. */
  resolved(): void {
    if (this.health === 'up') this.#repeatSentByProbes();
  }

  #countResponse(): void {
    // A firewall may admit only UDP, which the peer can tell from a dead host only while the server responds.
    if (this.responses++ === 0 && this.transport === 'UDP')
      this.#options.probeHost?.((isUp) => (this.#health.isHostFiltered = isUp === false));
  }

  #judgeFinal(bytes: Buffer): void {
    const parsed = parseSipMessage(bytes);
    if (!parsed.ok) return;
    const { message } = parsed;
    const { status, cseqMethod, cseqNumber, topVia } = message;
    const isDialogProbe = cseqMethod === 'OPTIONS' && cseqNumber === 0;
    if (isDialogProbe || continuing.has(cseqMethod)) return;
    // A call that another server has rejected before is likely to fail here too, however healthy this server is.
    const isRetry = topVia && viaParameter(topVia.parameters, attemptParameter) !== undefined;
    if (isRetry && this.#options.health.statuses.includes(status)) return;
    // The request to which this responds is at least as old as the latest one.
    const isSlow = this.#options.now() - this.#requestedAtMs > healthLimits.ownRejectionMsMax;
    const isPassedOn = (isSlow || isCalleeFailure(message)) && cseqMethod !== 'REGISTER';
    this.#health.answered(status, calleeIn(message.header('to')), isPassedOn);
  }

  #probeAnswered(status: number): void {
    this.#probeEnded(status);
    this.#health.probeAnswered(status);
  }

  #probeEnded(status: number): void {
    this.#probedAtMs = Infinity;
    const atMs = this.#options.now();
    const acceptedAtMs = status >= 200 && status < 300 ? atMs : this.lastProbe?.acceptedAtMs;
    this.lastProbe = { status, atMs, acceptedAtMs };
  }

  /** Names a sent-by test. Its result holds at every peer that reaches the same server and equally depends on `rport`. */
  #testOf(sentBy: string): string {
    const { hostPort, localAddress } = this.#options;
    const needsRport = !localAddress().endsWith(sentBy.slice(sentBy.lastIndexOf(':')));
    return hash64(`${hostPort} ${sentBy} ${needsRport}`);
  }

  #repeatSentByProbes(): void {
    for (const [sentBy, isAccepted] of this.#sentBys) if (!isAccepted) this.#probeSentBy(sentBy);
  }

  #probeSentBy(sentBy: string): void {
    this.#probedUntilMs = this.#options.now() + healthLimits.probeAnswerMs;
    this.sender.probe(this.#probe.next(sentBy));
  }

  #sentByAccepted(sentBy: string): void {
    if (this.#sentBys.get(sentBy) === true) return;
    this.#sentBys.set(sentBy, true);
    this.#options.healthChanged();
  }

  #changed(health: Health, cause: HealthCause | undefined): void {
    if (health === 'avoided' && cause === 'silent')
      this.#options.probeHost?.((isUp) => (this.#health.isHostUp ||= isUp === true));
    const { counters, log, server, healthChanged } = this.#options;
    const { instance, host, port, transport } = server;
    const isForLong = cause === 'silent' && health === 'gone';
    const good = server.isUnproven === true ? 'found' : 'returned';
    const reason = isForLong ? 'silent-for-long' : (cause ?? good);
    counters.count('sip_upstream', reason);
    const error = cause === 'refused' ? { error: this.#reason } : {};
    const level = reason === 'found' ? 'info' : 'warn';
    log[level]({ ...error, instance, host, port, transport }, healthMessages[reason]);
    // Any message makes a server count as up. Until the sent-by test has passed, a CANCEL may get another sent-by than its INVITE.
    if (health === 'up') this.#repeatSentByProbes();
    healthChanged();
    if (cause === 'refused') this.#options.resolve();
  }
}

function isAck(message: Buffer): boolean {
  return message[0] === 0x41 && message[1] === 0x43 && message[2] === 0x4b && message[3] === 0x20;
}

/** Reads the three digits after `SIP/2.0 `. The result is meaningless for a malformed response. */
function statusOf(response: Buffer): number {
  return (response[8]! - 48) * 100 + (response[9]! - 48) * 10 + response[10]! - 48;
}
