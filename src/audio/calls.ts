import type { ApplicationContext, CallAnswer, Dialog, EmbeddedSipRequest } from '../index.ts';
import { Call } from './call/call.ts';
import type { Channel } from './call/channel.ts';
import { descriptionFor, isUsable, offerOf, rejectOffer } from './call/negotiation.ts';
import {
  signallingOf,
  signallingOfCallee,
  storedCallOf,
  valueNames,
  type StoredCall,
} from './call/stored-call.ts';
import type { Consult } from './call/transfer.ts';
import { Channels } from './channels.ts';
import type { Audio, CallOptions, VoiceApplication } from './interface.ts';

const noPort: CallAnswer = {
  status: 503,
  dialog: undefined,
  body: new Uint8Array(),
  header: () => undefined,
  headers: () => [],
  addresses: () => [],
};

/** Implements {@link Audio}: it begins the calls of one instance, and takes over those that have moved to it. */
export class Calls implements Audio {
  readonly context: ApplicationContext;
  readonly channels: Channels;
  readonly #talk: VoiceApplication['talk'];
  /** A call that leaves and returns has a new `Dialog` object. */
  readonly #calls = new WeakMap<Dialog, Call>();

  constructor(context: ApplicationContext, talk: VoiceApplication['talk']) {
    this.context = context;
    this.channels = new Channels(context);
    this.#talk = talk;
  }

  readonly canAnswer: Audio['canAnswer'] = (request) => isUsable(offerOf(request, this.context));

  readonly answer: Audio['answer'] = async (request, { data, headers = [] } = {}) => {
    if (request.method !== 'INVITE' || request.dialog !== undefined)
      throw new TypeError(
        `answer() needs an initial INVITE; use respond() for this ${request.method}`,
      );
    const offer = offerOf(request, this.context);
    if (!isUsable(offer)) {
      rejectOffer(request, this.context);
      return undefined;
    }
    const channel = await this.channels.open();
    if (channel === undefined) {
      request.respond({ status: 503 });
      return undefined;
    }
    try {
      const own = descriptionFor(this.context, channel, offer);
      const dialog = request.accept({ ...own, headers: [...headers, ...own.headers] });
      this.#begin(dialog, { data, signalling: signallingOf(request) }, channel);
      return dialog.signal.aborted ? undefined : dialog;
    } catch (error) {
      channel.close();
      throw error;
    }
  };

  readonly call: Audio['call'] = async ({ data, ...call }) => this.#place(call, { data });

  readonly take = (dialog: Dialog, { data }: CallOptions = {}): void => {
    if (dialog.method !== 'INVITE') throw new TypeError('take() needs a call, not a subscription');
    if (this.of(dialog) === undefined) this.#begin(dialog, { data });
  };

  /** Also takes over a call that has moved here, because one of its requests may precede `resumed`. */
  readonly of = (dialog: Dialog): Call | undefined => {
    const known = this.#calls.get(dialog);
    if (known !== undefined || dialog.signal.aborted) return known;
    const stored = storedCallOf(dialog);
    if (stored?.isConsulted === undefined) return stored && this.#track(dialog, stored);
    // The caller's dialogue runs again, and calls the person anew.
    if (dialog.partner === undefined) void dialog.end();
    return undefined;
  };

  readonly consult: Consult = async (call) => {
    const { status, dialog } = await this.#place(call, { isConsulted: true });
    if (dialog === undefined) return { status };
    const person = this.#calls.get(dialog)!;
    return (await person.whenReady()) ? { status, person } : { status: 488 };
  };

  whenRecorded(dialog: Dialog): Promise<unknown> | undefined {
    return this.#calls.get(dialog)?.whenRecorded();
  }

  /** Responds to a request that the library handles itself, and resolves with whether it is one. */
  async intercept(request: EmbeddedSipRequest): Promise<boolean> {
    return (await (request.dialog && this.of(request.dialog))?.take(request)) === true;
  }

  async #place(call: Parameters<Audio['call']>[0], given: StoredCall): Promise<CallAnswer> {
    const stored = { ...given, signalling: signallingOfCallee(call.uri) };
    const channel = await this.channels.open();
    if (channel === undefined) return noPort;
    try {
      const { body } = descriptionFor(this.context, channel, undefined);
      // Without this value, a new primary would leave the call silent.
      const values = { [valueNames.call]: stored };
      const answer = await this.context.call({ ...call, body, values });
      if (answer.dialog === undefined) channel.close();
      else this.#begin(answer.dialog, stored, channel);
      return answer;
    } catch (error) {
      channel.close();
      throw error;
    }
  }

  /** A call whose `data` cannot be stored would have no dialogue, so it is hung up. */
  #begin(dialog: Dialog, stored: StoredCall, channel?: Channel): void {
    try {
      dialog.set(valueNames.call, stored);
    } catch (error) {
      if (channel !== undefined) void dialog.end();
      throw error;
    }
    this.#track(dialog, stored, channel);
  }

  #track(dialog: Dialog, { isConsulted }: StoredCall, channel?: Channel): Call {
    const call = new Call(this, dialog, channel);
    this.#calls.set(dialog, call);
    if (isConsulted === undefined) void call.converse(this.#talk);
    return call;
  }
}
