import type { Rejection, SipMessage } from '../sip/index.ts';
import type { Arrival } from './arrival.ts';
import type { RequestEditor, SipRequest } from './request.ts';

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
}

/** A SIP response in the pipeline. */
export interface SipResponse {
  readonly message: SipMessage;
  /** The transport details, if the response came from one of this peer's listeners. */
  readonly arrival: Arrival | undefined;
  /** The instance whose application sent the response, if this peer serves that application. */
  readonly sender: string | undefined;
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

/** The outcome of a stage that waits for I/O. Other messages pass meanwhile, so the stage must bound its waiting ones. */
export interface Wait<Item> {
  readonly kind: 'wait';
  /** Starts the work. `resume` takes the final outcome, at once or later, and ignores further calls. */
  readonly start: (resume: (outcome: Outcome<Item>) => void) => void;
}

/** The parts of the pipeline that a {@link StageChain} calls. */
export interface ChainHost<Item> {
  end(item: Item, verdict: Verdict): void;
  /** Runs a step, and catches its exceptions. */
  guard(step: () => void): void;
}

/** Runs requests or responses through the stages that handle them. */
export class StageChain<Item extends object> {
  readonly #names: string[] = [];
  readonly #handlers: ((item: Item) => Outcome<Item>)[] = [];
  readonly #host: ChainHost<Item>;

  constructor(
    stages: readonly SipStage[],
    handlerOf: (stage: SipStage) => ((item: Item) => Outcome<Item>) | undefined,
    host: ChainHost<Item>,
  ) {
    this.#host = host;
    for (const stage of stages) {
      const handler = handlerOf(stage);
      if (handler === undefined) continue;
      this.#names.push(stage.name);
      this.#handlers.push(handler);
    }
  }

  /** Runs a message that has passed the earlier stages before. */
  runFrom(name: string, item: Item): void {
    this.run(item, this.#names.indexOf(name));
  }

  run(first: Item, from = 0): void {
    const handlers = this.#handlers;
    let item = first;
    for (let at = from; at < handlers.length; at++) {
      const outcome = handlers[at]!(item);
      if (outcome === item) continue;
      if (outcome === handled) return;
      if (isStop(outcome)) return this.#apply(item, outcome, at);
      item = outcome;
    }
  }

  #apply(item: Item, outcome: Outcome<Item>, at: number): void {
    if (!isStop(outcome)) return this.run(outcome, at + 1);
    if (outcome.kind === 'handled') return;
    if (outcome.kind !== 'wait') return this.#host.end(item, outcome);
    let isResumed = false;
    outcome.start((later) => {
      if (isResumed) return;
      isResumed = true;
      this.#host.guard(() => this.#apply(item, later, at));
    });
  }
}

function isStop<Item extends object>(outcome: Outcome<Item>): outcome is Stop<Item> {
  return 'kind' in outcome;
}
