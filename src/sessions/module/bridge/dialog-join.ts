import type { SipMessage } from '../../../protocol/sip/index.ts';
import { answerOf, isSuccess, localAnswer, withSdp } from '../dialogs/call-answer.ts';
import { plainAcknowledgement, type Acknowledgement } from '../dialogs/invitation.ts';
import type { JoinOptions, StoredDialog } from '../dialogs/stored-dialog.ts';
import type { Gate } from '../gates.ts';
import type { Side, SipAnswer } from '../interface.ts';
import { applicationLimits } from '../limits.ts';
import { partiesOf, type Party } from './identity.ts';
import { isEnding, Pairing, stopConnecting, type PairingServices } from './pairing.ts';
import { carriesSdp } from './relay.ts';

/** The parts of the user agent that a {@link DialogJoin} uses. */
export interface JoinServices extends PairingServices {
  /** Returns the peer's own SDP for a dialog, which answers `offer` with inactive media. */
  silence(dialog: StoredDialog, offer: Buffer): Buffer;
  after(delayMs: number, callback: () => void): () => void;
  count(reason: string): void;
}

/**
 * One `dialog.join`. A re-INVITE without SDP asks the callee for an offer, and a {@link Pairing} does the rest.
 *
 * The callee's offer needs an answer even if the caller rejects it. It then gets inactive media, which keeps the call up, and
 * {@link restoreMedia} repairs each leg whose SDP has changed. Both records have `joiningAs` meanwhile, so that a new primary
 * can do the same.
 */
export class DialogJoin {
  readonly #services: JoinServices;
  readonly #caller: StoredDialog;
  readonly #callee: StoredDialog;
  readonly #keep: Pick<JoinOptions, 'keep'>;
  readonly #parties: Readonly<Record<Side, Party>>;
  readonly #result = Promise.withResolvers<SipAnswer>();
  /** The legs that have negotiated SDP for a bridge that has then failed. */
  readonly #stranded: StoredDialog[] = [];
  #isFinished = false;

  /** @throws {TypeError} if an option is invalid */
  constructor(
    services: JoinServices,
    caller: StoredDialog,
    callee: StoredDialog,
    options: JoinOptions,
  ) {
    this.#services = services;
    this.#caller = caller;
    this.#callee = callee;
    this.#keep = { ...options };
    this.#parties = partiesOf(options, caller.record, callee.record);
  }

  /** Resolves after a failure only once the former bridges have their media again, so that the module can try anew. */
  async start(gate: Gate): Promise<SipAnswer> {
    const answer = await this.attempt(gate);
    await Promise.all(this.#stranded.map((leg) => restoreMedia(this.#services, leg)));
    return answer;
  }

  /** Tries to bridge the legs, and repairs nothing if that fails. */
  async attempt(gate: Gate): Promise<SipAnswer> {
    const { dialogs, client } = this.#services;
    const legs = [this.#caller, this.#callee];
    if (legs.some(isEnding)) return localAnswer(487);
    if (legs.some(({ isJoining }) => isJoining)) return localAnswer(491);
    for (const leg of legs) {
      leg.isJoining = true;
      leg.connecting++;
    }
    gate((outcome) => {
      if (outcome === 'kept') this.#announce();
      else this.#fail(503);
    });
    const answer = await this.#result.promise;
    this.#isFinished = true;
    for (const leg of legs) {
      leg.isJoining = false;
      if (leg.record.joiningAs !== undefined) dialogs.change(leg, { joiningAs: undefined });
      stopConnecting(client, leg);
    }
    return answer;
  }

  #fail(status: number): void {
    this.#result.resolve(localAnswer(status));
  }

  #announce(): void {
    const [caller, callee, { dialogs }] = [this.#caller, this.#callee, this.#services];
    dialogs.whenSure(callee, (isHeld) => {
      if (!isHeld) return this.#fail(487);
      // The answer of an earlier ACK must not be taken for that of this exchange.
      dialogs.change(caller, { joiningAs: 'caller', answer: undefined });
      dialogs.change(callee, { joiningAs: 'callee', answer: undefined });
      dialogs.whenReplicated(caller.session.key, () => this.#askForOffer());
    });
  }

  #askForOffer(): void {
    const content = { ...plainAcknowledgement, routes: [] };
    const contentOf = (): typeof content | undefined =>
      isEnding(this.#caller) ? undefined : content;
    this.#services.client.reinvite(this.#callee, contentOf, {
      unsent: (status) => this.#fail(status === 481 ? 487 : status),
      answered: (response, acknowledge) => {
        if (response === undefined || !isSuccess(response))
          return this.#result.resolve(answerOf(response));
        if (carriesSdp(response.body)) return this.#pair(response, acknowledge);
        acknowledge(plainAcknowledgement);
        this.#fail(488);
      },
    });
  }

  #pair(response: SipMessage, acknowledge: (ack: Acknowledgement) => void): void {
    const [caller, callee, services] = [this.#caller, this.#callee, this.#services];
    callee.isSwitching = true;
    const pairing = new Pairing(services, {
      ...this.#keep,
      caller,
      callee,
      response,
      parties: this.#parties,
      type: 'offer',
      needsAnswer: true,
      paired: (ack) => {
        acknowledge(ack);
        this.#result.resolve(localAnswer(200));
      },
      failed: (status) => {
        acknowledge(inactiveAck(services, callee, response));
        callee.switched();
        this.#stranded.push(callee);
        this.#fail(status);
      },
      stranded: () => {
        if (this.#isFinished) void restoreMedia(services, caller);
        else this.#stranded.push(caller);
      },
    });
    const stopTimer = services.after(applicationLimits.joinAnswerMs, () => {
      services.count('join-timeout');
      pairing.giveUp(408);
    });
    void this.#result.promise.then(stopTimer);
    // A dialog closes in the middle of a change to its session, which must be complete before the other leg is written.
    for (const leg of [caller, callee])
      leg.whenOver(() => void Promise.resolve().then(() => pairing.giveUp(487)));
    pairing.start();
  }
}

/** Returns the ACK that answers the offer in a 2xx with inactive media, and stores that answer for a repetition. */
export function inactiveAck(
  services: JoinServices,
  dialog: StoredDialog,
  { body }: SipMessage,
): Acknowledgement {
  const { dialogs } = services;
  const answer = dialogs.outgoingSdp(dialog, services.silence(dialog, body));
  dialogs.change(dialog, { answer: Buffer.from(answer).toString('base64') });
  return withSdp(answer);
}

/**
 * Repairs a leg whose SDP leads nowhere. It negotiates with its partner again. If it has none, the peer answers its offers
 * until the module, whose `onBridge` listeners run, makes an offer of its own.
 */
export async function restoreMedia(services: JoinServices, leg: StoredDialog): Promise<void> {
  if (isEnding(leg) || leg.deferredEnd !== undefined) return;
  const partner = services.client.partnerOf(leg);
  if (partner === undefined) {
    services.dialogs.negotiated(leg, { isSilent: true });
    leg.bridgeChanged();
    return;
  }
  const [caller, callee] = leg.side === 'caller' ? [leg, partner] : [partner, leg];
  const kept = [caller, callee].filter(({ record }) => record.isKept === true);
  const options = kept[0] === undefined ? {} : ({ keep: kept[1] ? 'both' : kept[0].side } as const);
  await new DialogJoin(services, caller, callee, options).attempt((done) => done('kept'));
}

/** Cleans up after a join that a former primary did not complete. Nobody knows which SDP the leg's party has accepted. */
export function resumeJoin(services: JoinServices, leg: StoredDialog): void {
  const { dialogs } = services;
  if (leg.record.partner === undefined) dialogs.negotiated(leg, { isSilent: true });
  services.after(applicationLimits.joinRecoveryMs, () =>
    dialogs.whenSure(leg, (isHeld) => {
      if (!isHeld || leg.isJoining || leg.record.joiningAs === undefined) return;
      dialogs.change(leg, { joiningAs: undefined });
      // The party may have rejected an offer from `resumed` while it waited for an ACK, so the module gets another turn.
      if (leg.record.partner !== undefined || leg.record.isSilent === true)
        void restoreMedia(services, leg);
    }),
  );
}
