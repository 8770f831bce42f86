import type { Counters } from '../../base/counters.ts';
import { noDigest, type KeyDigest } from '../../base/key-digest.ts';
import { OldestFirstMap } from '../../base/oldest-first-map.ts';
import { own } from '../../base/own-text.ts';
import type { SipMessage } from '../../protocol/sip/index.ts';
import { ruleKeyOf } from '../affinity/keys-in-use.ts';
import type { SharedTable } from '../tables/index.ts';
import { callOf, dialogOf, inviteOf } from './call-names.ts';
import { at, isAnswered, lifeMsOf, stageOf, withLegs, type Call } from './call-state.ts';
import type { DialogsParts } from './dialogs.ts';
import { legOf, stages } from './legs.ts';
import { dialogLimits } from './limits.ts';

/*
 * Repairs the record of a call from its ACK or BYE, if another peer has died before it sent its batch. An answered call would
 * otherwise expire or lack its routing key, so that a later change of the ring could split its room. An ended call would go on counting.
 *
 * Such a request usually overtakes the batch, so its ingress peer keeps it until that batch arrives. It is written to the
 * table only after the loss of a peer, because a caller could otherwise revive an ended call by repeating its ACK.
 */

interface KeptRequest extends Pick<SipMessage, 'callId' | 'fromTag' | 'toTag'> {
  readonly instance: string;
  readonly isBye: boolean;
  /** The result of `inviteOf`. The ACK of a failure shares it with its INVITE (RFC 3261 section 17.1.1.3). */
  readonly invite: string;
  readonly keyDigest: KeyDigest;
  readonly atMs: number;
}

interface LostRecordsParts extends Pick<DialogsParts, 'clock' | 'hasRules'> {
  readonly calls: SharedTable<Call>;
  readonly counters: Counters;
}

export class LostRecords {
  readonly #parts: LostRecordsParts;
  /** The latest request of each call that the table does not reflect yet, by the `callName`. */
  readonly #kept = new OldestFirstMap<string, KeptRequest>(dialogLimits.keptRequestsMax);
  #lostAtMs = -Infinity;

  constructor(parts: LostRecordsParts) {
    this.#parts = parts;
  }

  /** Takes an ACK or a BYE that has the stamp of its dialog, and goes to the instance that the stamp names. */
  keep(instance: string, message: SipMessage, keyDigest: KeyDigest): void {
    const { calls, clock, counters } = this.#parts;
    const { method, callId, fromTag = '', toTag = '' } = message;
    const name = callOf(message);
    const known = calls.get(instance, name);
    if (method === 'ACK' && known !== undefined && isAnswered(known)) return;
    const isLong = callId.length + fromTag.length + toTag.length > dialogLimits.keptCharactersMax;
    if (isLong || this.#kept.size === dialogLimits.keptRequestsMax)
      counters.count('dialogs_forgotten', 'request');
    if (isLong) return;
    this.#kept.set(name, {
      instance,
      isBye: method === 'BYE',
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
    for (const [name, request] of this.#kept) {
      const known = calls.peek(request.instance, name);
      if (known !== undefined && reflects(known, request)) this.#supplyKey(name, request, known);
      else if (mayBeLost) calls.merge(request.instance, name, this.#recordOf(request), false);
      else if (nowMs - request.atMs < dialogLimits.keptRequestMs) continue;
      this.#kept.delete(name);
    }
    this.#kept.releaseIterator();
  }

  /** The answer may have passed another peer than the INVITE, whose record was lost. */
  #supplyKey(name: string, request: KeptRequest, known: Call): void {
    if (known[at.digest] !== '' || !isAnswered(known) || lifeMsOf(known) === 0) return;
    const record = this.#recordOf(request);
    if (record[at.digest] !== '') this.#parts.calls.merge(request.instance, name, record, false);
  }

  #recordOf(request: KeptRequest): Call {
    const { clock, hasRules } = this.#parts;
    const { isBye, keyDigest, atMs } = request;
    const leg = legOf('d', dialogOf(request), isBye ? stages.ended : stages.confirmed);
    if (isBye) return withLegs(leg);
    const digest = hasRules() ? ruleKeyOf({ keyDigest, reason: 'stamp' }, request) : noDigest;
    const callId = request.callId.slice(0, dialogLimits.callIdCharactersMax);
    return [leg, digest, callId, Math.round(clock.unixMs() - (clock.now() - atMs)), 0, 0, 0];
  }
}

/** Whether a record has what a request proves. Some clients repeat the stamp in the ACK of a failure, which proves no answer. */
function reflects(call: Call, request: KeptRequest): boolean {
  if (request.isBye)
    return stageOf(call, legOf('d', dialogOf(request), stages.ended)) === stages.ended;
  return isAnswered(call) || stageOf(call, legOf('i', request.invite, stages.trying)) !== undefined;
}
