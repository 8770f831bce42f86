import type { Counters } from '../../base/counters.ts';
import { noDigest, type KeyDigest } from '../../base/key-digest.ts';
import { OldestFirstMap } from '../../base/oldest-first-map.ts';
import { own } from '../../base/own-text.ts';
import type { SipMessage } from '../../protocol/sip/index.ts';
import { ruleKeyOf } from '../affinity/keys-in-use.ts';
import type { SharedTable } from '../tables/index.ts';
import { callOf, dialogOf, inviteOf } from './call-names.ts';
import { at, isAnswered, lifeMsOf, stageOf, type Call } from './call-state.ts';
import type { DialogsParts } from './dialogs.ts';
import { legOf, stages } from './legs.ts';
import { dialogLimits } from './limits.ts';

/*
 * Restores the record of an answered call from its ACK, if a peer has died before it sent its batch. The record would
 * otherwise expire or lack its routing key, and a later change of the ring could split the call's room.
 *
 * An ACK usually overtakes the batch with the answer, so a peer remembers the ACK until that batch arrives. An ACK is
 * written to the table only after the loss of a peer, because a caller could otherwise revive an ended call by repeating it.
 */

interface Ack extends Pick<SipMessage, 'callId' | 'fromTag' | 'toTag'> {
  readonly instance: string;
  /** The result of `inviteOf`. The ACK of a failure shares it with its INVITE (RFC 3261 section 17.1.1.3). */
  readonly invite: string;
  readonly keyDigest: KeyDigest;
  readonly atMs: number;
}

interface LostAnswersParts extends Pick<DialogsParts, 'clock' | 'hasRules'> {
  readonly calls: SharedTable<Call>;
  readonly counters: Counters;
}

export class LostAnswers {
  readonly #parts: LostAnswersParts;
  /** The ACKs whose answers this peer has not received, by the `callName`. */
  readonly #acks = new OldestFirstMap<string, Ack>(dialogLimits.earlyAcksMax);
  #lostAtMs = -Infinity;

  constructor(parts: LostAnswersParts) {
    this.#parts = parts;
  }

  /** Must be called for each ACK that has the stamp of its dialog, and goes to the server that the stamp names. */
  acknowledged(instance: string, message: SipMessage, keyDigest: KeyDigest): void {
    const { calls, clock, counters } = this.#parts;
    const name = callOf(message);
    const known = calls.get(instance, name);
    if (known !== undefined && isAnswered(known)) return;
    const { callId, fromTag = '', toTag = '' } = message;
    const isLong = callId.length + fromTag.length + toTag.length > dialogLimits.ackCharactersMax;
    if (isLong || this.#acks.size === dialogLimits.earlyAcksMax)
      counters.count('dialogs_forgotten', 'ack');
    if (isLong) return;
    this.#acks.set(name, {
      instance,
      callId: own(callId),
      fromTag: own(fromTag),
      toTag: own(toTag),
      invite: inviteOf(message),
      keyDigest: own(keyDigest),
      atMs: clock.now(),
    });
  }

  /** Must be called when a peer has gone or has restarted. A call that rang through it may be answered much later. */
  peerLost(): void {
    this.#lostAtMs = this.#parts.clock.now();
  }

  /** Must be called periodically. */
  review(): void {
    const { calls, clock } = this.#parts;
    const nowMs = clock.now();
    const mayBeLost = nowMs - this.#lostAtMs < dialogLimits.earlyMs;
    for (const [name, ack] of this.#acks) {
      const known = calls.peek(ack.instance, name);
      const isExplained = known !== undefined && explains(known, ack);
      if (isExplained) this.#supplyKey(name, ack, known);
      else if (mayBeLost) this.#restore(name, ack, this.#ruleKeyOf(ack));
      else if (nowMs - ack.atMs < dialogLimits.earlyAckMs) continue;
      this.#acks.delete(name);
    }
    this.#acks.releaseIterator();
  }

  /** The answer may have passed another peer than the INVITE, whose record was lost. */
  #supplyKey(name: string, ack: Ack, known: Call): void {
    if (known[at.digest] !== '' || !isAnswered(known) || lifeMsOf(known) === 0) return;
    const digest = this.#ruleKeyOf(ack);
    if (digest !== '') this.#restore(name, ack, digest);
  }

  #restore(name: string, ack: Ack, digest: KeyDigest): void {
    const { calls, clock } = this.#parts;
    const leg = legOf('d', dialogOf(ack), stages.confirmed);
    const callId = ack.callId.slice(0, dialogLimits.callIdCharactersMax);
    const beganUnixMs = Math.round(clock.unixMs() - (clock.now() - ack.atMs));
    calls.merge(ack.instance, name, [leg, digest, callId, beganUnixMs, 0, 0, 0], false);
  }

  #ruleKeyOf(ack: Ack): KeyDigest {
    const { keyDigest } = ack;
    return this.#parts.hasRules() ? ruleKeyOf({ keyDigest, reason: 'stamp' }, ack) : noDigest;
  }
}

/** Whether a record has the response that an ACK acknowledges. Some clients repeat the stamp in the ACK of a failure. */
function explains(call: Call, { invite }: Ack): boolean {
  return isAnswered(call) || stageOf(call, legOf('i', invite, stages.trying)) !== undefined;
}
