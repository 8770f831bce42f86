import { gossipLimits } from '../limits.ts';
import type { Endpoint } from '../address.ts';
import type { LamportClock } from './clock.ts';
import type { KeyAnswers, SerfContext } from './effect.ts';
import { encodeKeyResponse, keyOperation, keyQuery, type KeyOperation } from './keys.ts';
import { DuplicateFilter } from './duplicate-filter.ts';
import {
  decodeKeyAnswer,
  decodeNameFilter,
  encodeQuery,
  encodeResponse,
  type KeyAnswer,
  type Query,
  type QueryResponse,
  type Relay,
} from './message.ts';

/** A query from this peer that awaits responses. */
interface PendingQuery {
  readonly ticket: number;
  readonly endsAt: number;
  readonly answers: Map<string, KeyAnswer>;
  readonly of: number;
}

/**
 * Forwards Serf queries, responds to the queries that operate on gossip encryption keys, and sends such queries for
 * this peer.
 */
export class SerfQueries {
  readonly #context: SerfContext;
  readonly #clock: LamportClock;
  readonly #duplicates = new DuplicateFilter();
  readonly #pending = new Map<number, PendingQuery>();

  constructor(context: SerfContext, clock: LamportClock) {
    this.#context = context;
    this.#clock = clock;
  }

  /** Handles a received query. `bytes` is its encoded form, which is forwarded unchanged. */
  take(query: Query, bytes: Uint8Array): void {
    this.#clock.witness(query.time);
    const verdict = this.#duplicates.record(query.time, query.id, this.#clock.time);
    if (verdict === 'seen') return;
    if (verdict !== 'new') return this.#context.drop(`serf-${verdict}`);
    if (!query.isForUsAlone) this.#context.broadcast(bytes);
    if (!this.#isMeant(query.filters)) return;
    // Respond only to members. Otherwise any holder of the gossip key could make all members send packets to any
    // address.
    if (!this.#isMember(query.source)) return this.#context.drop('serf-stranger');
    if (query.isAckWanted) this.#acknowledge(query);
    const operation = keyOperation(query);
    if (operation !== undefined) this.#context.add({ kind: 'keys', operation, query });
  }

  /**
   * Sends the result of a keyring operation to the member that sent the query, or records the result if this peer sent
   * it.
   */
  keysDone(query: Query, answer: KeyAnswer): void {
    const { options, add } = this.#context;
    const pending = this.#pending.get(query.id);
    if (query.sourceNode === options.name) {
      if (pending !== undefined) this.#record(query.id, pending, options.name, answer);
      return;
    }
    add({
      kind: 'sendUser',
      to: query.source,
      bytes: encodeKeyResponse(query, options.name, answer),
    });
    add({ kind: 'count', name: 'gossip_queries', reason: 'answered' });
  }

  ask(operation: KeyOperation, ticket: number, timeoutMs: number): void {
    const { options, add, now, broadcast } = this.#context;
    const of = this.#liveCount();
    if (this.#pending.size >= gossipLimits.serfQueriesMax) {
      add({ kind: 'keyAnswers', ticket, answers: { answers: new Map(), of } });
      this.#context.drop('serf-questions-full');
      return;
    }
    const id = Math.floor(options.random() * 0x8000_0000);
    const query = keyQuery(operation, { id, time: this.#clock.time, timeoutMs, options });
    this.#clock.witness(query.time);
    this.#duplicates.record(query.time, id, this.#clock.time);
    const endsAt = now + timeoutMs;
    this.#pending.set(id, { ticket, endsAt, answers: new Map(), of });
    broadcast(encodeQuery(query));
    add({ kind: 'wake', at: endsAt });
    add({ kind: 'keys', operation, query });
  }

  response(response: QueryResponse): void {
    const pending = this.#pending.get(response.id);
    const answer = decodeKeyAnswer(response.payload);
    if (pending === undefined || answer === undefined) {
      this.#context.drop(pending === undefined ? 'serf-late' : 'serf-malformed');
      return;
    }
    const isKnown = this.#context.options.members().some(({ name }) => name === response.from);
    if (isKnown) this.#record(response.id, pending, response.from, answer);
    else this.#context.drop('serf-stranger');
  }

  /** Forwards a response to the query's originator. Only members can be reached through this relay. */
  relay({ to, body }: Relay): void {
    if (!this.#isMember(to)) this.#context.drop('serf-stranger');
    else this.#context.add({ kind: 'sendUser', to, bytes: body });
  }

  /** Completes the queries that have timed out, with the responses received so far. */
  expire(): void {
    for (const [id, pending] of this.#pending) {
      if (pending.endsAt <= this.#context.now) this.#finish(id, pending);
    }
  }

  #record(id: number, pending: PendingQuery, from: string, answer: KeyAnswer): void {
    if (!pending.answers.has(from)) pending.answers.set(from, answer);
    if (pending.answers.size >= pending.of) this.#finish(id, pending);
  }

  #finish(id: number, { ticket, answers, of }: PendingQuery): void {
    this.#pending.delete(id);
    const result: KeyAnswers = { answers, of };
    this.#context.add({ kind: 'keyAnswers', ticket, answers: result });
  }

  /**
   * Returns whether this peer matches all filters of a Serf query. Only filters by member name can match. A filter by
   * tag is a regular expression; this peer does not evaluate it and treats it as not matching.
   */
  #isMeant(filters: readonly Uint8Array[]): boolean {
    const { name } = this.#context.options;
    return filters.every((filter) => decodeNameFilter(filter)?.includes(name) ?? false);
  }

  #acknowledge({ time, id, source }: Query): void {
    const { options, add } = this.#context;
    const payload = new Uint8Array(0);
    const from = options.name;
    const bytes = encodeResponse({ kind: 'queryResponse', time, id, from, isAck: true, payload });
    add({ kind: 'sendUser', to: source, bytes });
    add({ kind: 'count', name: 'gossip_queries', reason: 'acknowledged' });
  }

  #isMember(endpoint: Endpoint): boolean {
    return this.#context.options
      .members()
      .some(({ address, port }) => address === endpoint.address && port === endpoint.port);
  }

  #liveCount(): number {
    const isLive = (state: string): boolean => state === 'alive' || state === 'suspect';
    return this.#context.options.members().filter(({ state }) => isLive(state)).length;
  }
}
