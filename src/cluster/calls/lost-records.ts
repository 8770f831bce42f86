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
 * Only a keeper of the shard can see that an ACK does not belong to a failure. Any other peer supplies just the routing key.
 */

interface KeptRequest {
  readonly instance: string;
  /** The result of `dialogOf`. */
  readonly dialog: string;
  readonly atMs: number;
  /** Undefined for a BYE. */
  readonly ack: KeptAck | undefined;
}

interface KeptAck extends Pick<SipMessage, 'callId' | 'fromTag' | 'toTag'> {
  /** The result of `inviteOf`. The ACK of a failure shares it with its INVITE (RFC 3261 section 17.1.1.3). */
  readonly invite: string;
  readonly keyDigest: KeyDigest;
  /** Whether this peer has kept the instance's shard, and so must have received the records that precede the ACK. */
  readonly wasKeeper: boolean;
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
    const ack = method === 'ACK' ? this.#ackOf(instance, message, keyDigest) : undefined;
    this.#kept.set(name, { instance, dialog: dialogOf(message), atMs: clock.now(), ack });
  }

  /** Must be called when a peer has died or has restarted without a shutdown. A call that rang through it may be answered much later. */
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
      const ageMs = nowMs - request.atMs;
      const isReflected = known !== undefined && reflects(known, request);
      if (isReflected) this.#supplyKey(name, request, known);
      else if (ageMs < dialogLimits.keptRequestMs) {
        if (!mayBeLost || ageMs < dialogLimits.batchOverdueMs) continue;
        this.#write(name, request);
      }
      this.#kept.delete(name);
    }
    this.#kept.releaseIterator();
  }

  /** The answer may have passed another peer than the INVITE, whose record was lost. */
  #supplyKey(name: string, request: KeptRequest, known: Call): void {
    if (known[at.digest] === '' && isAnswered(known) && lifeMsOf(known) > 0)
      this.#writeKey(name, request);
  }

  #write(name: string, request: KeptRequest): void {
    const { calls, clock } = this.#parts;
    const { instance, dialog, atMs, ack } = request;
    const leg = legOf('d', dialog, ack === undefined ? stages.ended : stages.confirmed);
    if (ack === undefined) return calls.merge(instance, name, withLegs(leg), false);
    this.#writeKey(name, request);
    if (!ack.wasKeeper || !calls.keeps(instance)) return;
    const callId = ack.callId.slice(0, dialogLimits.callIdCharactersMax);
    const beganUnixMs = Math.round(clock.unixMs() - (clock.now() - atMs));
    calls.merge(instance, name, [leg, noDigest, callId, beganUnixMs, 0, 0, 0], false);
  }

  /** An entry without legs begins no call. */
  #writeKey(name: string, { instance, ack }: KeptRequest): void {
    const { calls, hasRules } = this.#parts;
    if (ack === undefined || !hasRules()) return;
    const digest = ruleKeyOf({ keyDigest: ack.keyDigest, reason: 'stamp' }, ack);
    if (digest !== '') calls.merge(instance, name, ['', digest, '', 0, 0, 0, 0], false);
  }

  #ackOf(instance: string, message: SipMessage, keyDigest: KeyDigest): KeptAck {
    const { callId, fromTag = '', toTag = '' } = message;
    return {
      callId: own(callId),
      fromTag: own(fromTag),
      toTag: own(toTag),
      invite: inviteOf(message),
      keyDigest: own(keyDigest),
      wasKeeper: this.#parts.calls.keeps(instance),
    };
  }
}

/** Whether a record has what a request proves. Some clients repeat the stamp in the ACK of a failure, which proves no answer. */
function reflects(call: Call, { dialog, ack }: KeptRequest): boolean {
  if (ack === undefined) return stageOf(call, legOf('d', dialog, stages.ended)) === stages.ended;
  return isAnswered(call) || stageOf(call, legOf('i', ack.invite, stages.trying)) !== undefined;
}
