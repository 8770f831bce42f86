import type { Counters } from '../base/counters.ts';
import type { Core } from '../host/core/core.ts';
import type { World } from '../host/core/world.ts';
import { linkLimits } from '../cluster/limits.ts';
import { Queries, type QueryLane } from '../cluster/queries.ts';
import { pathRequest } from '../observability/diagnostics/paths/ports.ts';
import { transactionLimits } from '../protocol/sip/limits.ts';
import type { RequestHead, RequestReceiver, ResponseReceiver } from '../protocol/http/index.ts';
import type { Envelope } from '../cluster/routing/envelope.ts';
import type { LinkHandler } from '../host/io/link/index.ts';
import type { Clock } from './clock.ts';
import { scheduleIn } from './simulated-process.ts';
import { LinkExchange, type ExchangeEnd } from './link-exchange.ts';
import type { Hop, Trace } from './trace.ts';

/** A peer, as the simulated links see it. */
export interface LinkEnd {
  readonly name: string;
  readonly core: Pick<Core, 'linkHandler' | 'peerUp' | 'membership'>;
  readonly counters: Counters;
  readonly defects: unknown[];
  /** Runs an action in the peer's process: now, after a stall, or never if the process has ended. */
  run(action: () => void): void;
}

/**
 * The way a peer's links ended. With `reset` the other peers notice at once. With `silent` their frames vanish until a
 * keep-alive times out.
 */
type Ending = 'reset' | 'silent';

/** The time after which the link to a peer that has stopped responding counts as down. */
export const linkSilenceMs: number = linkLimits.keepaliveIntervalMs + linkLimits.keepaliveTimeoutMs;

export interface LinksOptions {
  readonly clock: Clock;
  readonly trace: Trace;
  readonly random: () => number;
}

/**
 * Simulates the links between all peers. They are ordered and reliable, but frames in flight are lost if an end dies.
 */
export class SimulatedLinks {
  readonly #options: LinksOptions;
  readonly #ends = new Map<string, LinkEnd>();
  readonly #ended = new Map<LinkEnd, Ending>();
  /** The live members that each peer knows, and so keeps links to. */
  readonly #known = new Map<string, ReadonlySet<string>>();
  /** The arrival time of the last frame in each direction, which later frames must not overtake. */
  readonly #arrivals = new Map<string, number>();
  /** The link directions that a test has taken down although both peers are alive, with the time at which it did so. */
  readonly #cut = new Map<string, number>();
  /** The peers that have been unresponsive for so long that their links have timed out. */
  readonly #silent = new Set<LinkEnd>();
  /** The active HTTP exchanges, with the names of their two ends. */
  readonly #exchanges = new Map<LinkExchange, readonly [asker: string, server: string]>();
  /** The link directions that a test has slowed down, with their delay in ms. */
  readonly #delaysMs = new Map<string, number>();
  /** The link directions whose send queue a test has filled. */
  readonly #full = new Set<string>();
  /** The link directions that a test has blocked, where `*` stands for any sender, with the time at which it did so. */
  readonly #blocked = new Map<string, number>();
  /** Simulates a failed transaction directory: all notifications between peers are lost, and no query gets a reply. */
  isDirectoryDown = false;
  /** Returns the delay in ms of each copy of a `Tables` frame that arrives, so that a test can lose, repeat or reorder it. */
  interceptTables: ((from: string, to: string, text: string) => readonly number[]) | undefined;

  constructor(options: LinksOptions) {
    this.#options = options;
  }

  attach(end: LinkEnd): void {
    this.#breakExchanges(end.name);
    this.#ends.set(end.name, end);
    this.#known.delete(end.name);
  }

  end(name: string, ending: Ending): void {
    const end = this.#ends.get(name);
    if (end === undefined) return;
    this.#ended.set(end, ending);
    if (ending === 'reset') {
      this.#breakExchanges(name);
      for (const other of this.#ends.values())
        this.#options.clock.after(0, () => other.run(() => other.core.membership.refresh()));
    } else {
      this.#options.clock.after(linkSilenceMs, () => {
        this.#silent.add(end);
        this.#breakExchanges(name);
      });
    }
  }

  /** Takes down the links of a stalled peer, or restores them when it resumes. */
  silence(name: string, isSilent: boolean): void {
    const end = this.#ends.get(name);
    if (end === undefined) return;
    if (isSilent) this.#silent.add(end);
    else if (this.#silent.delete(end)) {
      for (const other of this.#known.get(name) ?? []) this.#reportUp(name, other);
    }
    if (isSilent) this.#breakExchanges(name);
  }

  /** Takes down the link between two peers, and leaves their other links up. */
  cut(peer: string, other: string): void {
    const { nowMs } = this.#options.clock;
    this.#cut.set(`${peer}>${other}`, nowMs).set(`${other}>${peer}`, nowMs);
    this.#breakExchanges(peer, other);
  }

  /**
   * Takes down the links to a peer, from all peers or from one. Replies still reach it on the links that it has opened
   * itself.
   */
  block(peer: string, from = '*'): void {
    this.#blocked.set(`${from}>${peer}`, this.#options.clock.nowMs);
  }

  #blockedSinceMs(from: string, to: string): number | undefined {
    if (this.#blocked.size === 0) return undefined;
    return this.#blocked.get(`*>${to}`) ?? this.#blocked.get(`${from}>${to}`);
  }

  /** Delays the frames from one peer to another. If `isFull` is set, the link stays up but accepts no frames. */
  congest(from: string, to: string, delayMs: number, isFull: boolean): void {
    this.#delaysMs.set(`${from}>${to}`, delayMs);
    if (isFull) this.#full.add(`${from}>${to}`);
    else this.#full.delete(`${from}>${to}`);
  }

  /** Restores a link that was cut, or blocked from `peer` to `other`. */
  join(peer: string, other: string): void {
    this.#blocked.delete(`${peer}>${other}`);
    this.#cut.delete(`${peer}>${other}`);
    this.#cut.delete(`${other}>${peer}`);
    this.#reportUp(peer, other);
  }

  /** Returns the links of one peer, as its core uses them. */
  endOf(own: LinkEnd): World['links'] {
    const { name: from } = own;
    const { trace } = this.#options;
    const sendSip = (
      to: string,
      message: Buffer,
      arrive: (handler: LinkHandler, copy: Buffer) => void,
      envelope?: Envelope,
    ): boolean =>
      this.#send(trace.sip('link', from, to, message, envelope), ({ core }) =>
        arrive(core.linkHandler, Buffer.from(message)),
      );
    return {
      setPeers: (peers) =>
        this.#setPeers(
          own,
          peers.map(({ name }) => name),
        ),
      isUp: (to) => this.isUp(from, to),
      isSilent: (to) => this.isSilent(from, to),
      isCongested: (to) => this.#full.has(`${from}>${to}`),
      hasEnded: (to) => this.#ended.get(this.#ends.get(to)!) === 'reset',
      findings: (to) => {
        const sinceMs = this.#blockedSinceMs(from, to);
        const isOneWay = this.#blockedSinceMs(to, from) !== undefined && this.isUp(from, to);
        return {
          failure:
            sinceMs === undefined ? undefined : { details: 'silent', isDistrust: false, sinceMs },
          ...(isOneWay ? { isOneWay } : {}),
        };
      },
      sendSipRequest: (to, message, envelope) =>
        sendSip(to, message, (end, copy) => end.sipRequest(copy, envelope), envelope),
      sendSipResponse: (to, message) => sendSip(to, message, (end, copy) => end.sipResponse(copy)),
      sendToApplication: (to, message) =>
        sendSip(to, message, (end, copy) => end.toApplication(copy)),
      sendToFlow: (to, flow, target, message) =>
        sendSip(to, message, (end, copy) => end.toFlow(copy, flow, target)),
      sendNote: (to, transaction, assignment) => {
        const hop = trace.word('note', from, to, transaction);
        if (this.isDirectoryDown) hop.fate = 'lost';
        else this.#send(hop, ({ core }) => core.linkHandler.note(transaction, { ...assignment }));
      },
      sendTables: (to, json) => this.#sendTables(from, to, json),
      ask: this.#askOf(own),
      openHttp: (to, ...exchange) => this.openHttp(from, to, ...exchange),
      clientGone: () => undefined,
    };
  }

  #sendTables(from: string, to: string, json: Buffer): boolean {
    const { clock, trace } = this.#options;
    const hop = trace.word('tables', from, to, '');
    const intercepted = this.isDirectoryDown ? [] : this.interceptTables?.(from, to, String(json));
    if (intercepted?.length === 0) hop.fate = 'lost';
    return this.#send(hop, (end) => {
      const arrive = (): void => end.core.linkHandler.tables(json);
      for (const delayMs of intercepted ?? [0]) {
        if (delayMs === 0) arrive();
        else clock.after(delayMs, () => end.run(arrive));
      }
    });
  }

  /** Replaces the live members that a peer knows. A link comes up once both of its ends know each other. */
  #setPeers(own: LinkEnd, others: readonly string[]): void {
    const former = this.#known.get(own.name) ?? new Set();
    this.#known.set(own.name, new Set(others));
    for (const gone of former) if (!others.includes(gone)) this.#breakExchanges(own.name, gone);
    for (const name of others) if (!former.has(name)) this.#reportUp(own.name, name);
  }

  /** Reports a link to both of its ends if it is up, asynchronously as the real links do. */
  #reportUp(one: string, other: string): void {
    this.#options.clock.after(0, () => {
      for (const [from, to] of [
        [one, other],
        [other, one],
      ] as const) {
        const end = this.#ends.get(from);
        if (this.isUp(from, to)) end?.run(() => end.core.peerUp(to));
      }
    });
  }

  /** Whether a frame could be sent now. */
  isUp(from: string, to: string): boolean {
    if (this.#blockedSinceMs(from, to) !== undefined) return false;
    const end = this.#ends.get(to);
    const isOpen = end !== undefined && this.#ended.get(end) !== 'reset' && !this.#silent.has(end);
    return isOpen && this.#areMembers(from, to) && !this.#cut.has(`${from}>${to}`);
  }

  /**
   * Returns whether the link to the peer `to` has stopped responding without being reset. That peer may then be stalled
   * rather than dead.
   */
  isSilent(from: string, to: string): boolean {
    const end = this.#ends.get(to);
    const isStill = end !== undefined && this.#silent.has(end);
    const cutMs = this.#cut.get(`${from}>${to}`) ?? -Infinity;
    const isCut = this.#options.clock.nowMs - cutMs < linkLimits.silenceMs;
    return this.#known.get(from)?.has(to) === true && (isStill || isCut);
  }

  /** Returns the function with which a peer queries others, through the production `Queries`. */
  #askOf(own: LinkEnd): World['links']['ask'] {
    const { name: from, counters } = own;
    const { clock, trace } = this.#options;
    const schedule = scheduleIn(clock, own);
    const queries = new Queries({
      limits: { ...linkLimits, ...transactionLimits },
      counters,
      log: { error: (fields) => own.defects.push(fields) },
      clock: { now: clock.now, schedule },
      defer: (callback) => void schedule(clock.nowMs, callback),
    });
    const laneTo = (peer: string): QueryLane | undefined => {
      const ask: QueryLane['outbox']['ask'] = (id, transaction, proposal) =>
        this.#send(trace.word('ask', from, peer, transaction), ({ core }) => {
          if (this.isDirectoryDown) return;
          const found = core.linkHandler.ask(transaction, proposal);
          // The reply travels on the gRPC stream of the query, so it is sent even if the queried peer does not know the
          // sender as a member.
          this.#carryHop(trace.word('answer', peer, from, transaction), (end) => {
            if (end === own) queries.answer(lane, id, found);
          });
        });
      const lane = { outbox: { ask } };
      return this.isUp(from, peer) ? lane : undefined;
    };
    return (questions, answered) =>
      queries.ask(questions, laneTo, (assignment, unanswered) =>
        answered(assignment, this.isDirectoryDown ? [] : unanswered),
      );
  }

  /** Opens an HTTP exchange. Returns undefined if the link is down. */
  openHttp(
    from: string,
    to: string,
    request: RequestHead,
    envelope: Envelope,
    response: ResponseReceiver,
  ): RequestReceiver | undefined {
    const hop = this.#options.trace.word('http', from, to, `${request.method} ${request.target}`);
    if (!this.isUp(from, to)) {
      hop.fate = 'refused';
      return undefined;
    }
    const server = this.#ends.get(to)!;
    // Nothing reports a lost frame. The exchange breaks when the link is reset or times out.
    const lost = (): void => undefined;
    // Like the frames of the tables, those of the port probes draw no random number.
    const jitterMs = request.target === pathRequest.path ? 0.5 : undefined;
    const endOf = (end: LinkEnd, other: string): ExchangeEnd => ({
      carry: (action) => {
        if (!this.#carry(other, end.name, action, lost, jitterMs)) exchange.break();
      },
      run: (action) => end.run(action),
    });
    const asker = endOf(this.#ends.get(from)!, to);
    const exchange = new LinkExchange(response, asker, endOf(server, from));
    for (const former of this.#exchanges.keys()) {
      if (former.isOver) this.#exchanges.delete(former);
    }
    this.#exchanges.set(exchange, [from, to]);
    return exchange.open((answering) => server.core.linkHandler.http(request, envelope, answering));
  }

  /** Breaks the exchanges between `peer` and `other`, or all exchanges of `peer` if `other` is undefined. */
  #breakExchanges(peer: string, other?: string): void {
    for (const [exchange, ends] of this.#exchanges) {
      if (ends.includes(peer) && (other === undefined || ends.includes(other))) exchange.break();
    }
  }

  #areMembers(one: string, other: string): boolean {
    // A peer accepts links only from members that it knows.
    return this.#known.get(one)?.has(other) === true && this.#known.get(other)?.has(one) === true;
  }

  /** Sends a frame between two members. Returns false if it was not sent. */
  #send(hop: Hop, arrive: (end: LinkEnd) => void): boolean {
    const isBlocked =
      this.#blockedSinceMs(hop.from, hop.to) !== undefined && hop.message?.isRequest !== false;
    if (!isBlocked && this.#areMembers(hop.from, hop.to)) return this.#carryHop(hop, arrive);
    hop.fate = 'refused';
    return false;
  }

  #carryHop(hop: Hop, arrive: (end: LinkEnd) => void): boolean {
    const lost = (): void => {
      hop.fate = 'lost';
    };
    // The frames of the tables draw no random number, so that a seed gives the same calls however many there are.
    const isPeriodic = hop.word === 'tables';
    const isSent = this.#carry(hop.from, hop.to, arrive, lost, isPeriodic ? 0.5 : undefined);
    if (!isSent) hop.fate = 'refused';
    return isSent;
  }

  /**
   * Delivers a frame from one peer to another over the simulated link.
   * @param lost called if the frame was sent but does not arrive
   */
  #carry(
    from: string,
    to: string,
    arrive: (end: LinkEnd) => void,
    lost: () => void,
    jitterMs?: number,
  ): boolean {
    const { clock, random } = this.#options;
    const direction = `${from}>${to}`;
    const end = this.#ends.get(to);
    const isDown = this.#cut.has(direction) || this.#full.has(direction) || end === undefined;
    if (isDown || this.#ended.get(end) === 'reset') return false;
    // No frame can be sent to a peer that has stalled for so long that its links have timed out.
    if (this.#silent.has(end) && !this.#ended.has(end)) return false;
    const sender = this.#ends.get(from);
    const delayMs = this.#delaysMs.get(direction) ?? 0;
    const atMs = Math.max(
      clock.nowMs + delayMs + 0.1 + (jitterMs ?? random()),
      this.#arrivals.get(direction) ?? 0,
    );
    this.#arrivals.set(direction, atMs);
    clock.at(atMs, () => {
      // A frame in flight is lost if either end has died meanwhile.
      const isCut = this.#ended.has(end) || (sender !== undefined && this.#ended.has(sender));
      if (isCut) lost();
      else end.run(() => arrive(end));
    });
    return true;
  }
}
