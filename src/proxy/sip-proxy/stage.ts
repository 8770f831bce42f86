import type { Rejection, SipMessage } from '../../protocol/sip/index.ts';
import type { Arrival } from './arrival.ts';
import type { RequestEditor, SipRequest } from './request.ts';
import type { Waiter, Waiting, WaitKind, WaitQueue } from './waiting.ts';

/**
 * One feature of the SIP pipeline. `stages.ts` lists the stages in the order in which a message passes them. A stage
 * sees retransmissions too, unless an earlier stage has absorbed them.
 */
export interface SipStage {
  readonly name: string;
  /** Handles a request at its ingress peer. */
  readonly request?: (request: SipRequest) => Outcome<SipRequest>;
  /** Handles a response at every peer that it passes. */
  readonly response?: (response: SipResponse) => Outcome<SipResponse>;
  /** Changes each copy of a request that is sent. The rules see these changes too. */
  readonly edit?: RequestEditor;
  /** Must be set if the stage ever returns a {@link Wait}. */
  readonly waitsFor?: StageWaitKind;
}

/** While a message waits at a stage, the later messages with its Call-ID wait in front of that stage. */
export interface StageWaitKind extends WaitKind {
  /** Returns false for a message that may overtake a waiting one. */
  readonly appliesTo?: (waiter: Waiter) => boolean;
}

/** A SIP response in the pipeline. */
export interface SipResponse {
  readonly message: SipMessage;
  /** The transport details, if the response came from one of this peer's listeners. */
  readonly arrival: Arrival | undefined;
  /** The instance whose application sent the response, if this peer serves that application. */
  readonly sender: string | undefined;
  /** The message before the values of a trunk's call were converted in it. */
  readonly untranslated?: SipMessage;
}

/** The result of a stage. To pass a message on, a stage returns the message or a changed copy of it. */
export type Outcome<Item> = Item | Stop<Item>;

type Stop<Item> = Verdict | typeof handled | Wait<Item>;

/** The outcome for a message that this peer does not forward. */
export type Verdict =
  | { readonly kind: 'drop'; readonly reason: string }
  /** The peer sends its own response. An ACK or a response is dropped instead. */
  | { readonly kind: 'answer'; readonly answer: Rejection };

/** The outcome for a message that the stage has sent or absorbed. */
export const handled: { readonly kind: 'handled' } = { kind: 'handled' };

/** The outcome of a stage that waits for I/O. `waiting.ts` takes care of the message meanwhile. */
export interface Wait<Item> {
  readonly kind: 'wait';
  /** Starts the I/O. `resume` takes the final outcome, at once or later, and ignores further calls. */
  readonly start: (resume: (outcome: Outcome<Item>) => void) => void;
  /** Returns the outcome if the queue is full, in which case `start` is not called, or if the wait times out. */
  readonly otherwise: (cause: 'full' | 'timeout') => Item | Verdict;
}

/** Replaces a stage that a reload has turned off with one that only keeps later messages behind its waiting ones. */
export function orderOnly(stage: SipStage | undefined): SipStage | undefined {
  if (stage?.waitsFor === undefined) return undefined;
  const { name, waitsFor, request, response } = stage;
  const pass = <Item>(item: Item): Item => item;
  return { name, waitsFor, ...(request && { request: pass }), ...(response && { response: pass }) };
}

/** The parts of the pipeline that a {@link StageChain} calls. */
export interface ChainHost<Item> {
  end(item: Item, verdict: Verdict): void;
  readonly waiting: Waiting;
}

interface Step<Item> {
  readonly stage: SipStage;
  readonly handle: (item: Item) => Outcome<Item>;
  readonly queue: WaitQueue | undefined;
}

/** Runs requests or responses through the stages that handle them. */
export class StageChain<Item extends Waiter> {
  readonly #steps: readonly Step<Item>[];
  readonly #host: ChainHost<Item>;

  constructor(
    stages: readonly SipStage[],
    handlerOf: (stage: SipStage) => Step<Item>['handle'] | undefined,
    host: ChainHost<Item>,
  ) {
    this.#host = host;
    this.#steps = stages.flatMap((stage) => {
      const handle = handlerOf(stage);
      const queue = stage.waitsFor && host.waiting.queueOf(stage.waitsFor);
      return handle === undefined ? [] : { stage, handle, queue };
    });
  }

  /** Runs a message that has passed the earlier stages before. */
  runFrom(name: string, item: Item): void {
    this.run(
      item,
      this.#steps.findIndex(({ stage }) => stage.name === name),
    );
  }

  run(first: Item, from = 0): void {
    const steps = this.#steps;
    let item = first;
    for (let at = from; at < steps.length; at++) {
      const { handle, queue } = steps[at]!;
      if (queue?.has(item.message.callId) === true && this.#follows(item, at, queue)) return;
      const outcome = handle(item);
      if (outcome === item) continue;
      if (outcome === handled) return;
      if (isStop(outcome)) return this.#apply(item, outcome, at);
      item = outcome;
    }
  }

  #follows(item: Item, at: number, queue: WaitQueue): boolean {
    if (this.#steps[at]!.stage.waitsFor?.appliesTo?.(item) === false) return false;
    return queue.follow(item.message.callId, item, () => this.run(item, at));
  }

  #apply(item: Item, outcome: Outcome<Item>, at: number): void {
    if (!isStop(outcome)) return this.run(outcome, at + 1);
    if (outcome.kind === 'handled') return;
    if (outcome.kind !== 'wait') return this.#host.end(item, outcome);
    const { stage, queue } = this.#steps[at]!;
    if (queue === undefined) throw new Error(`the stage ${stage.name} waits, but has no waitsFor`);
    const goOn = (next: Outcome<Item>): void => this.#apply(item, next, at);
    const leave = queue.hold(item.message.callId, item, () => goOn(outcome.otherwise('timeout')));
    if (leave === undefined) goOn(outcome.otherwise('full'));
    else outcome.start((later) => leave(() => goOn(later)));
  }
}

function isStop<Item extends object>(outcome: Outcome<Item>): outcome is Stop<Item> {
  return 'kind' in outcome;
}
