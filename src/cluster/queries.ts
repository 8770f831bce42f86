import type { Clock } from '../base/clock.ts';
import type { Counters } from '../base/counters.ts';
import type { Log } from '../base/log.ts';
import { Timer } from '../base/timer.ts';
import type { Assignment } from '../protocol/sip/index.ts';
import type { PeerAsk } from './messages/index.ts';

/** The part of a lane that a query needs. A reply must arrive on the same lane object that carried the query. */
export interface QueryLane {
  /** `ask` queues a query, and returns false if the lane is too full for it. */
  readonly outbox: {
    ask(id: number, transaction: string, proposal: Assignment | undefined): boolean;
  };
}

export interface QueriesOptions {
  readonly limits: Readonly<Record<'asksMax' | 'askTimeoutMs' | 'queriesPerAskMax', number>>;
  readonly counters: Counters;
  readonly log: Log<'error'>;
  readonly clock: Clock;
  /** Calls back as soon as the caller has returned. A real timer would delay a request by a millisecond. */
  readonly defer: (callback: () => void) => void;
}

/** Receives the result of a query, and the peers that were too slow or whose lane was too full for it. */
export type Answered = (assignment: Assignment | undefined, unanswered: readonly string[]) => void;

/** The outcome of a query, used as a label of the counter `link_asks`. */
type Outcome = 'known' | 'unknown' | 'timeout' | 'limit';

interface PendingQuery {
  readonly firstId: number;
  readonly lastId: number;
  readonly deadlineMs: number;
  readonly answered: Answered;
  /** The number of queried peers whose reply is still outstanding. */
  waiting: number;
  readonly unanswered: string[];
}

interface PendingReply {
  readonly peer: string;
  readonly lane: QueryLane;
  readonly ask: PendingQuery;
}

/**
 * Tracks the queries that this peer has sent to other peers and matches their replies. Ids increase and all queries
 * have the same timeout, so the map's insertion order is the order of the deadlines, and one timer serves all.
 */
export class Queries {
  readonly #options: QueriesOptions;
  readonly #counters: Counters;
  readonly #timer: Timer;
  readonly #questions = new Map<number, PendingReply>();
  #pendingCount = 0;
  #lastId = 0;

  constructor(options: QueriesOptions) {
    this.#options = options;
    this.#counters = options.counters;
    this.#timer = new Timer(options.clock, () => this.#sweep());
  }

  /** The number of pending queries. */
  get size(): number {
    return this.#pendingCount;
  }

  /** Sends a query to several peers. `answered` is called exactly once, and never before this method returns. */
  ask(
    questions: readonly PeerAsk[],
    laneOf: (peer: string) => QueryLane | undefined,
    answered: Answered,
  ): void {
    const { asksMax, askTimeoutMs, queriesPerAskMax } = this.#options.limits;
    if (this.#pendingCount >= asksMax) return this.#completeLater(answered, 'limit', []);
    const asked = questions.slice(0, queriesPerAskMax);
    this.#counters.count('link_ask_drops', 'limit', questions.length - asked.length);
    const firstId = this.#lastId + 1;
    this.#lastId += asked.length;
    const ask: PendingQuery = {
      firstId,
      lastId: this.#lastId,
      deadlineMs: this.#options.clock.now() + askTimeoutMs,
      answered,
      waiting: 0,
      unanswered: [],
    };
    asked.forEach(({ peer, transaction, proposal }, index) => {
      const lane = laneOf(peer);
      if (lane === undefined) this.#counters.count('link_ask_drops', 'not_up');
      else if (lane.outbox.ask(firstId + index, transaction, proposal)) {
        this.#questions.set(firstId + index, { peer, lane, ask });
        ask.waiting += 1;
      } else ask.unanswered.push(peer);
    });
    if (ask.waiting === 0) return this.#completeLater(answered, 'unknown', ask.unanswered);
    this.#pendingCount += 1;
    this.#timer.noLaterThan(ask.deadlineMs);
  }

  /** Handles a reply. Returns false for a protocol violation: no query with that id was sent on this lane. */
  answer(lane: QueryLane, id: number, assignment: Assignment | undefined): boolean {
    const pending = this.#questions.get(id);
    if (pending === undefined) {
      if (id > this.#lastId) return false;
      this.#counters.count('link_ask_drops', 'late');
      return true;
    }
    if (pending.lane !== lane) return false;
    const sentMs = pending.ask.deadlineMs - this.#options.limits.askTimeoutMs;
    this.#counters.roundTrip(pending.peer).add((this.#options.clock.now() - sentMs) / 1_000);
    this.#settle(id, pending.ask, assignment);
    return true;
  }

  /** Treats the queries that were sent on a closed lane as answered with "not found". */
  laneGone(lane: QueryLane): void {
    for (const [id, pending] of this.#questions) {
      if (pending.lane !== lane) continue;
      this.#counters.count('link_ask_drops', 'broken');
      this.#settle(id, pending.ask, undefined);
    }
  }

  #settle(id: number, ask: PendingQuery, assignment: Assignment | undefined): void {
    this.#questions.delete(id);
    ask.waiting -= 1;
    if (assignment !== undefined) this.#end(ask, 'known', assignment);
    else if (ask.waiting === 0) this.#end(ask, 'unknown', undefined);
  }

  #end(ask: PendingQuery, outcome: Outcome, assignment: Assignment | undefined): void {
    for (let id = ask.firstId; id <= ask.lastId; id++) {
      const pending = this.#questions.get(id);
      if (pending !== undefined && outcome === 'timeout') ask.unanswered.push(pending.peer);
      this.#questions.delete(id);
    }
    this.#pendingCount -= 1;
    this.#complete(ask.answered, outcome, assignment, ask.unanswered);
  }

  #completeLater(answered: Answered, outcome: Outcome, unanswered: readonly string[]): void {
    this.#options.defer(() => this.#complete(answered, outcome, undefined, unanswered));
  }

  #complete(
    answered: Answered,
    outcome: Outcome,
    assignment: Assignment | undefined,
    unanswered: readonly string[],
  ): void {
    this.#counters.count('link_asks', outcome);
    try {
      answered(assignment, unanswered);
    } catch (error) {
      this.#counters.count('link_sip_drops', 'handler_failed');
      this.#options.log.error(
        { err: error },
        'internal error while handling the result of a peer query',
      );
    }
  }

  #sweep(): void {
    const nowMs = this.#options.clock.now();
    for (const { ask } of this.#questions.values()) {
      if (ask.deadlineMs > nowMs) return this.#timer.noLaterThan(ask.deadlineMs);
      this.#end(ask, 'timeout', undefined);
    }
  }
}
