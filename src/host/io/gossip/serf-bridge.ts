import type { Counters } from '../../../base/counters.ts';
import { gossipLimits } from '../../../protocol/gossip/limits.ts';
import {
  SerfDelegate,
  type Endpoint,
  type KeyAnswer,
  type KeyAnswers,
  type KeyOperation,
  type Member,
  type SerfEffect,
  type SerfInput,
  type SwimInput,
} from '../../../protocol/gossip/index.ts';

export interface SerfBridgeOptions {
  readonly name: string;
  readonly endpoint: Endpoint;
  /** The gossip interval, from which the timeout of a query is derived. */
  readonly gossipIntervalMs: number;
  readonly counters: Counters;
  readonly members: () => readonly Member[];
  /** Passes an input to the SWIM state machine. */
  readonly onInput: (input: SwimInput) => void;
  /** Receives the cluster state that another Sailring peer sent in a full sync. */
  readonly onOwnState: (bytes: Uint8Array, from: string | undefined) => void;
  /** Applies an operation to this peer's keyring. It must not throw. */
  readonly onKeys: (operation: KeyOperation) => KeyAnswer | Promise<KeyAnswer>;
}

/** Runs the Serf delegate on real timers and connects it to the SWIM state machine. */
export class SerfBridge {
  readonly #options: SerfBridgeOptions;
  readonly #delegate: SerfDelegate;
  readonly #asking = new Map<number, (answers: KeyAnswers) => void>();
  readonly #wakes = new Set<NodeJS.Timeout>();
  #tickets = 0;

  constructor(options: SerfBridgeOptions) {
    this.#options = options;
    const { name, endpoint, members } = options;
    this.#delegate = new SerfDelegate({ name, endpoint, members, random: Math.random });
  }

  /** Sets the cluster state that full syncs carry to other peers. Throws a RangeError above 4 MiB. */
  setOwnState(bytes: Uint8Array): void {
    this.#input({ kind: 'setOwnState', bytes });
  }

  /** Passes the Serf state that arrived in a full sync to the Serf delegate. */
  state(bytes: Uint8Array, from: string | undefined): void {
    this.#input({ kind: 'state', bytes, from });
  }

  /** Passes a received Serf message to the Serf delegate. */
  message(bytes: Uint8Array): void {
    this.#input({ kind: 'message', bytes });
  }

  /** Sends Serf's announcement that this peer is leaving, and then makes SWIM broadcast the leave. */
  leave(): void {
    this.#input({ kind: 'leave' });
  }

  /**
   * Applies an operation on the gossip encryption keys at all members, this peer first. Resolves when all members have
   * responded or the query times out.
   */
  askKeys(operation: KeyOperation): Promise<KeyAnswers> {
    const ticket = ++this.#tickets;
    const rounds =
      gossipLimits.serfQueryTimeoutMult * Math.ceil(Math.log10(this.#options.members().length + 1));
    const timeoutMs = rounds * this.#options.gossipIntervalMs;
    return new Promise((resolve) => {
      this.#asking.set(ticket, resolve);
      this.#input({ kind: 'askKeys', operation, ticket, timeoutMs });
    });
  }

  /** Cancels all timers. Pending operations on the gossip encryption keys resolve with no responses. */
  stop(): void {
    for (const wake of this.#wakes) clearTimeout(wake);
    this.#wakes.clear();
    for (const resolve of this.#asking.values()) resolve({ answers: new Map(), of: 0 });
    this.#asking.clear();
  }

  #input(input: SerfInput): void {
    for (const effect of this.#delegate.handle(input, performance.now())) this.#do(effect);
  }

  #do(effect: SerfEffect): void {
    switch (effect.kind) {
      case 'broadcast':
      case 'sendUser':
        this.#options.onInput(effect);
        return;
      case 'userState':
        this.#options.onInput({ kind: 'setUserState', bytes: effect.bytes });
        return;
      case 'leaveIntent':
        this.#options.onInput({ kind: 'leave', intent: effect.bytes });
        return;
      case 'ownState':
        this.#options.onOwnState(effect.bytes, effect.from);
        return;
      case 'keys':
        void this.#keys(effect);
        return;
      case 'keyAnswers':
        this.#asking.get(effect.ticket)?.(effect.answers);
        this.#asking.delete(effect.ticket);
        return;
      case 'wake':
        this.#wakeAt(effect.at);
        return;
      case 'count':
        this.#options.counters.count(effect.name, effect.reason);
        return;
    }
  }

  async #keys({ operation, query }: Extract<SerfEffect, { kind: 'keys' }>): Promise<void> {
    const answer = await this.#options.onKeys(operation);
    this.#input({ kind: 'keysDone', query, answer });
  }

  #wakeAt(at: number): void {
    const wake = setTimeout(
      () => {
        this.#wakes.delete(wake);
        // Node's timers have a resolution of 1 ms and can fire slightly early.
        if (performance.now() < at) this.#wakeAt(at);
        else this.#input({ kind: 'timer' });
      },
      Math.max(0, Math.ceil(at - performance.now())),
    );
    this.#wakes.add(wake);
  }
}
