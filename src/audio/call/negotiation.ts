import type { ApplicationContext, Content, Dialog, EmbeddedSipRequest } from '../../index.ts';
import type { Channels } from '../channels.ts';
import type { RemoteMedia } from '../engine/messages.ts';
import { audioLimits } from '../limits.ts';
import { AudioEndedError, pause, unlessAborted } from './abort.ts';
import type { Channel } from './channel.ts';
import { answerTo, hasSdp, offerAfter, readDescription, type RemoteDescription } from './sdp.ts';
import { presentSignalling, valueNames } from './stored-call.ts';

export interface CallServices {
  readonly context: ApplicationContext;
  readonly channels: Channels;
}

/** The `Reason` of a BYE for a call whose audio cannot be set up (RFC 3326). */
const noAudio: Pick<Content, 'headers'> = {
  headers: [['Reason', 'SIP;cause=488;text="No audio"']],
};

export function offerOf(
  request: EmbeddedSipRequest,
  context: ApplicationContext,
): RemoteDescription | undefined {
  const text = Buffer.from(request.body).toString();
  return hasSdp(text) ? readDescription(text, context.audio) : undefined;
}

/** Whether the library can respond to a request with this offer, or without one. */
export function isUsable(offer: RemoteDescription | undefined): boolean {
  return offer === undefined || offer.media !== undefined;
}

export function rejectOffer(request: EmbeddedSipRequest, context: ApplicationContext): void {
  context.count('audio-offer-rejected');
  const family = context.audio.address.includes(':') ? 'IPv6' : 'IPv4';
  const warning = `305 sailring "Only G.711 over plain RTP and ${family} is supported"`;
  request.respond({ status: 488, headers: [['Warning', warning]] });
}

/** Returns the answer to an offer, or else an offer that follows the description `present`. */
export function descriptionFor(
  { audio: { address } }: ApplicationContext,
  { port }: Channel,
  offer: RemoteDescription | undefined,
  present = '',
): Required<Content> {
  const local = { address, port };
  const body = offer?.media
    ? answerTo(offer, offer.media, local)
    : offerAfter(readDescription(present, local), local);
  return { headers: [['Content-Type', 'application/sdp']], body };
}

/**
 * Keeps a channel and the SDP of a dialog in step. The call has audio whenever it is at this instance and has no partner,
 * so the library releases the channel for a bridge, and offers a new one after a bridge or a move.
 */
export class Negotiation {
  readonly #services: CallServices;
  readonly #dialog: Dialog;
  #opening: Promise<Channel | undefined> | undefined;
  #channel: Channel | undefined;
  /** What the party has last said for `#channel`. It is undefined until the first exchange is complete. */
  #media: RemoteMedia | undefined;
  #ready: PromiseWithResolvers<void> = Promise.withResolvers();
  /** Whether the party may lack the SDP of `#channel`. An exchange that the party begins settles that too. */
  #owesOffer = false;
  #isOffering = false;
  /** The number of exchanges that the party has begun. */
  #acceptedCount = 0;

  /** @param channel the channel that the call's first offer or answer has named */
  constructor(services: CallServices, dialog: Dialog, channel?: Channel) {
    this.#services = services;
    this.#dialog = dialog;
    dialog.signal.addEventListener('abort', () => this.#follow());
    dialog.onBridge(() => this.#follow());
    if (channel === undefined) this.#follow();
    else if (this.#use(channel) !== undefined) void this.#applyAfterAck(channel);
  }

  /** The channel, once the party has agreed to it. */
  get channel(): Channel | undefined {
    return this.#media && this.#channel;
  }

  get isHeld(): boolean {
    return this.#media?.receives === false;
  }

  /** @throws {AudioEndedError} if the call ends or moves first */
  async whenReady(): Promise<Channel> {
    const { signal } = this.#dialog;
    while (this.channel === undefined && !signal.aborted)
      await unlessAborted(signal, this.#ready.promise);
    if (this.channel === undefined) throw new AudioEndedError();
    return this.channel;
  }

  /** Responds to a re-INVITE or an UPDATE, such as a hold. A rejected offer leaves the audio as it was. */
  async respond(request: EmbeddedSipRequest): Promise<void> {
    const { context } = this.#services;
    const offer = offerOf(request, context);
    if (!isUsable(offer)) {
      rejectOffer(request, context);
      return;
    }
    if (offer === undefined && request.method === 'UPDATE') return void request.accept();
    const channel = await this.#open();
    if (channel === undefined) {
      request.respond({ status: 500, headers: [['Retry-After', '2']] });
      return;
    }
    request.accept(descriptionFor(context, channel, offer, this.#dialog.remoteSdp));
    this.#acceptedCount++;
    // Until the first ACK has come, the party's address may be forged.
    if (offer !== undefined && this.channel !== undefined) this.#apply(channel, offer.media);
    else void this.#applyAfterAck(channel);
  }

  get #needsAudio(): boolean {
    return !this.#dialog.signal.aborted && this.#dialog.partner === undefined;
  }

  #follow(): void {
    this.#owesOffer = this.#needsAudio;
    if (!this.#owesOffer) this.#channel?.close();
    else if (!this.#isOffering) void this.#offer();
  }

  async #open(): Promise<Channel | undefined> {
    if (this.#channel !== undefined) return this.#channel;
    return (this.#opening ??= this.#services.channels.open().then((channel) => {
      this.#opening = undefined;
      return channel && this.#use(channel);
    }));
  }

  #use(channel: Channel): Channel | undefined {
    if (!this.#needsAudio) channel.close();
    if (channel.signal.aborted) return undefined;
    channel.send({ kind: 'mute', isOn: this.#dialog.get(valueNames.isMuted) === true });
    channel.signal.addEventListener('abort', () => {
      this.#channel = this.#media = undefined;
      this.#follow();
    });
    return (this.#channel = channel);
  }

  /** A failure is often brief, such as an outage of the database. Without success, the call would be silent for good. */
  async #offer(): Promise<void> {
    const [{ context }, dialog] = [this.#services, this.#dialog];
    this.#isOffering = true;
    let failure = '';
    for (let attempt = 1; this.#owesOffer && attempt <= audioLimits.offerAttemptsMax; attempt++) {
      failure = await this.#offerOnce();
      if (failure !== '') await pause(audioLimits.offerPauseMs, dialog.signal);
    }
    this.#isOffering = false;
    if (!this.#owesOffer) return;
    context.count('audio-move-failed');
    context.report(
      new Error(`Cannot give the call audio, because ${failure}; it is hung up`),
      dialog,
    );
    await dialog.end(noAudio);
  }

  /** Returns why the offer has failed, or an empty string. */
  async #offerOnce(): Promise<string> {
    const dialog = this.#dialog;
    const channel = await this.#open();
    if (channel === undefined) return 'no port is free';
    const content = descriptionFor(this.#services.context, channel, undefined, dialog.remoteSdp);
    const acceptedBefore = this.#acceptedCount;
    const { status } = await dialog.send({ method: 'INVITE', ...content });
    if (status >= 300) return `the re-INVITE got ${status}`;
    // If the party has made an offer meanwhile, this answer may be a retransmission from before that offer.
    if (this.#acceptedCount !== acceptedBefore) this.#owesOffer = this.#needsAudio;
    else this.#apply(channel, this.#presentMedia());
    return channel.signal.aborted ? 'its port was closed' : '';
  }

  async #applyAfterAck(channel: Channel): Promise<void> {
    if (await this.#dialog.acknowledged()) this.#apply(channel, this.#presentMedia());
  }

  #presentMedia(): RemoteMedia | undefined {
    return readDescription(this.#dialog.remoteSdp ?? '', this.#services.context.audio).media;
  }

  /** An answer cannot be rejected, so one without usable audio ends the call (RFC 3261 section 13.2.2.4). */
  #apply(channel: Channel, media: RemoteMedia | undefined): void {
    const [{ context }, dialog] = [this.#services, this.#dialog];
    if (channel !== this.#channel) return;
    this.#owesOffer = false;
    if (media === undefined) {
      context.count('audio-answer-rejected');
      context.log(
        'warn',
        `hung up the call ${dialog.callId}, whose answer has no G.711 over plain RTP`,
      );
      return void dialog.end(noAudio);
    }
    this.#media = media;
    channel.send({ kind: 'negotiated', media, signalling: presentSignalling(dialog) });
    this.#ready.resolve();
    this.#ready = Promise.withResolvers();
  }
}
