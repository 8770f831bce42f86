import { ruleKeyOf } from '../affinity/keys-in-use.ts';
import { own } from '../../base/bounded-cache.ts';
import { noDigest } from '../../base/key-digest.ts';
import type { SharedTable } from '../tables/index.ts';
import type { Envelope } from '../routing/envelope.ts';
import type { OpaqueNames } from '../routing/opaque-names.ts';
import { isChallenge, type DialogState, type SipMessage } from '../../protocol/sip/index.ts';
import { transactionLimits } from '../../protocol/sip/limits.ts';
import { callName, callOf, dialogOf, inviteOf } from './call-names.ts';
import {
  advanced,
  at,
  isAnswered,
  liveDialogsOf,
  silentInvitesOf,
  stageOf,
  withLease,
  withLegs,
  type Call,
} from './call-state.ts';
import { leaseOfInvite, leaseOfResponse, type Lease } from './lease.ts';
import { legOf, stages } from './legs.ts';
import { dialogLimits } from './limits.ts';
import { RecentNames } from './recent-names.ts';
import type { TrunkDirection } from './trunk-legs.ts';

/** An active call, as a drain lists it. */
export interface ListedCall {
  readonly callId: string;
  readonly ageMs: number;
  readonly isRinging: boolean;
  /** The time since a message or a probe last confirmed the call. */
  readonly silentMs: number;
}

export type NamedCall = readonly [name: string, call: Call];

export interface DialogsParts {
  readonly calls: SharedTable<Call>;
  readonly clock: { readonly now: () => number; readonly unixMs: () => number };
  /** The INVITEs whose provisional response this peer has recently recorded. */
  readonly rung: RecentNames;
  readonly opaqueNames: OpaqueNames;
  readonly hasRules: () => boolean;
  /** Whether to send the answer or the end of a call to the other keepers at once. */
  readonly isUrgent: (instance: string, name: string) => boolean;
}

/** A 481 or 408 to these requests ends a call, whereas one to a NOTIFY ends only a subscription (RFC 5057 section 5). */
const endingMethods: ReadonlySet<string> = new Set(['INVITE', 'UPDATE', 'INFO', 'OPTIONS']);
/** A 2xx to these requests renews a call. OPTIONS is missing, because some user agents accept it in any dialog. */
const renewingMethods: ReadonlySet<string> = new Set(['INFO', 'MESSAGE', 'NOTIFY', 'REFER']);

/**
 * How much of an instance's traffic passes this peer. With `all`, the peer also waits for the ACK of each 2xx. With
 * `some`, the ACK may pass another peer, so it relies on the BYE that a server sends if it misses the ACK (RFC 3261
 * section 13.3.1.4).
 */
export type Coverage = 'all' | 'some';

/** Whether a message goes to the instance or comes from it. */
export type Direction = 'to' | 'from';

/**
 * The calls of one instance, early and confirmed (RFC 3261 section 12). It turns the messages that pass this peer into
 * entries of the shared table. An INVITE adds a call, a 2xx confirms a dialog, and a rejection or the BYE of the last
 * dialog ends the call. Only a peer that keeps the instance's shard can read the calls.
 */
export class Dialogs {
  readonly instance: string;
  readonly #coverage: Coverage;
  readonly #parts: DialogsParts;
  /** Recently challenged calls, whose request will be repeated with credentials (RFC 3261 section 22.2). */
  #challenged: RecentNames | undefined;
  #requests = 0;

  constructor(instance: string, coverage: Coverage, parts: DialogsParts) {
    this.instance = instance;
    this.#coverage = coverage;
    this.#parts = parts;
  }

  get size(): number {
    return this.#parts.calls.sizeOf(this.instance);
  }

  /** The number of requests so far, in or outside calls. OPTIONS is excluded, because pings continue during a drain. */
  get requests(): number {
    return this.#requests;
  }

  /**
   * Returns whether a call terminates at the instance, or was recently challenged by it and may be attempted again.
   *
   * @param name The {@link callName} of the Call-ID.
   */
  has(name: string): boolean {
    const call = this.get(name);
    if (call !== undefined) return call[at.isProxied] === 0;
    return this.#challenged?.has(this.#parts.clock.now(), name) === true;
  }

  get(name: string): Call | undefined {
    return this.#parts.calls.get(this.instance, name);
  }

  /** Returns the time since a message or a probe last changed or renewed a call. */
  silentMs(name: string): number {
    return this.#parts.calls.ageMs(this.instance, name);
  }

  knows(callId: string): boolean {
    return this.get(callName(callId)) !== undefined;
  }

  /** Lists the calls by their {@link callName}. The table may change meanwhile. */
  all(): Generator<NamedCall, undefined> {
    return this.#parts.calls.entriesOf(this.instance);
  }

  /** Returns up to `count` calls, the oldest first. */
  oldest(count: number, calls: Iterable<NamedCall> = this.all()): NamedCall[] {
    const byAge = [...calls].sort(
      ([, one], [, next]) => one[at.beganUnixMs] - next[at.beganUnixMs],
    );
    return byAge.slice(0, count);
  }

  readonly listed = ([name, call]: NamedCall): ListedCall => {
    const nowUnixMs = this.#parts.clock.unixMs();
    return {
      callId: call[at.callId],
      ageMs: Math.max(0, Math.round(nowUnixMs - (call[at.beganUnixMs] || nowUnixMs))),
      isRinging: !isAnswered(call),
      silentMs: Math.max(0, Math.round(this.silentMs(name))),
    };
  };

  /** @param name The {@link callName} of the Call-ID. */
  isRinging(name: string): boolean {
    const call = this.get(name);
    return call !== undefined && !isAnswered(call);
  }

  /** Whether the instance has been sent an INVITE, and has no final response to it yet. */
  hasInvite(name: string, invite: string): boolean {
    const call = this.get(name);
    const stage = call && stageOf(call, legOf('i', invite, stages.trying));
    return stage !== undefined && stage < stages.rejected;
  }

  /** @param dialog the result of `dialogOf` */
  hasDialog(name: string, dialog: string): boolean {
    const call = this.get(name);
    return call !== undefined && stageOf(call, legOf('d', dialog, stages.answered)) !== undefined;
  }

  /** Selects the current calls, or those that ring, and returns a function that counts how many of them still do. */
  watch(selected: 'active' | 'ringing'): () => number {
    const isSelected = (name: string): boolean =>
      selected === 'active' ? this.get(name) !== undefined : this.isRinging(name);
    let names = Array.from(this.all(), ([name]) => name);
    return () => (names = names.filter(isSelected)).length;
  }

  /** @param envelope The envelope of a request to the instance, which supplies its routing key. */
  observe(message: SipMessage, direction: Direction, envelope?: Envelope): void {
    if (message.callId === '') return;
    if (!message.isRequest) return this.#response(message, direction === 'from' ? 'i' : 'o');
    const { method } = message;
    const kind = direction === 'to' ? 'i' : 'o';
    if (method !== 'OPTIONS') this.#requests++;
    if (method === 'INVITE') this.#invited(message, kind, envelope);
    else if (method === 'BYE') this.ended(callOf(message), dialogOf(message));
    else if (method === 'ACK') this.#acknowledged(message, envelope);
    else if (method === 'CANCEL') this.#cancelled(message, kind);
  }

  /** Ends the call of an INVITE that could not be delivered to the instance and now goes to another one. */
  undelivered(message: SipMessage): void {
    if (message.method !== 'INVITE') return;
    const leg = legOf('i', inviteOf(message), stages.rejected);
    this.#merge(callOf(message), withLegs(leg));
  }

  /**
   * Ends the dialog of a BYE, even of one that the instance does not receive (RFC 3261 section 15.1.1).
   *
   * @param name The {@link callName} of the Call-ID.
   */
  ended(name: string, dialog: string): void {
    this.#merge(name, withLegs(legOf('d', dialog, stages.ended)));
  }

  /** Ends all INVITEs and dialogs of a call. */
  forget(name: string): void {
    const known = this.get(name);
    if (known !== undefined) this.#merge(name, withLegs(advanced(known, 'over')), false);
  }

  /**
   * Restarts the lifetime of an answered call, even if its ACK was missed, or if the previous renewal came from a peer whose
   * clock is ahead.
   */
  renew(name: string): void {
    const known = this.get(name);
    if (known === undefined || !isAnswered(known)) return;
    const unixMs = Math.max(Math.round(this.#parts.clock.unixMs()), known[at.refreshedUnixMs] + 1);
    this.#merge(name, [advanced(known, 'confirmed'), noDigest, '', 0, unixMs, 0, 0], false);
  }

  /** Records the trunk of an INVITE (trunk-legs.ts). That begins no call, because the INVITE may never arrive. */
  addTrunkLeg(name: string, trunkLeg: string, isUrgent: boolean): void {
    const call: Call = ['', noDigest, '', 0, 0, 0, 0, [trunkLeg]];
    this.#parts.calls.merge(this.instance, name, call, isUrgent);
  }

  /** Adds an answered call that this instance has taken over from another, and that goes on counting on its trunk. */
  resumed(
    { callId, localTag, remoteTag }: DialogState,
    direction: TrunkDirection,
    trunk: string | undefined,
  ): void {
    const dialog = dialogOf({ fromTag: localTag, toTag: remoteTag });
    const name = callName(callId);
    this.#merge(name, this.#newCall(legOf('d', dialog, stages.confirmed), callId));
    // The branch of the INVITE is no longer known, so the dialog's ID stands for it.
    const invite = legOf(direction === 'incoming' ? 'i' : 'o', dialog, stages.trying);
    if (trunk !== undefined) this.addTrunkLeg(name, invite + trunk, true);
  }

  /** Removes a call that another instance has taken over, and that may come back. */
  takenOver(callId: string): void {
    this.#parts.calls.forget(this.instance, callName(callId));
  }

  /** A re-INVITE restores a call that is unknown, together with its routing key. */
  #invited(message: SipMessage, kind: 'i' | 'o', envelope: Envelope | undefined): void {
    const { callId } = message;
    const name = callOf(message);
    const known = this.get(name);
    const leg = legOf(kind, inviteOf(message), stages.trying);
    const isEarly = known !== undefined && !isAnswered(known);
    const isFurther = isEarly && stageOf(known, leg) === undefined;
    const isProxied = kind === 'o' && isFurther;
    const digest = envelope === undefined ? noDigest : own(ruleKeyOf(envelope, message));
    const isInitial = message.toTag === undefined && (known === undefined || isFurther);
    const call = this.#newCall(leg, callId, { digest, isProxied, isInitial });
    const hasContact = kind === 'o';
    // The first response follows within moments, and then shares the frame.
    this.#merge(name, hasContact ? withLease(call, leaseOfInvite(message)) : call, false);
  }

  #response(message: SipMessage, kind: 'i' | 'o'): void {
    const { status, cseqMethod } = message;
    if (cseqMethod === 'BYE') this.#hungUp(message);
    else if (status >= 200) this.#inDialog(message);
    if (!isChallenge(status) && cseqMethod !== 'INVITE') return;
    const name = callOf(message);
    if (isChallenge(status)) this.#challenge(name);
    if (cseqMethod !== 'INVITE') return;
    if (status < 200) this.#proceeded(name, message, kind);
    else if (status < 300) this.#answered(name, message, kind);
    else {
      const stage = isChallenge(status) ? stages.challenged : stages.rejected;
      this.#merge(name, withLegs(legOf(kind, inviteOf(message), stage)));
    }
  }

  /** A server that resumes after a long pause first answers its old INVITEs, which revives a dialog whose BYE is forgotten. */
  #hungUp(response: SipMessage): void {
    const name = callOf(response);
    const known = response.status === 200 ? this.get(name) : undefined;
    if (known !== undefined) this.ended(name, dialogOf(response));
  }

  /** Renews or ends a call by the final response to a request that may be in its dialog (RFC 3261 section 12.2.1.2). */
  #inDialog(response: SipMessage): void {
    const { status, cseqMethod } = response;
    if (status < 300 && renewingMethods.has(cseqMethod)) this.renew(callOf(response));
    else if (status < 300 && cseqMethod === 'UPDATE')
      this.#merge(callOf(response), withLease(withLegs(''), this.#leaseOf(response, undefined)));
    else if ((status === 481 || status === 408) && endingMethods.has(cseqMethod)) {
      const [name, dialog] = [callOf(response), dialogOf(response)];
      const isTracked = liveDialogsOf(this.get(name) ?? withLegs('')).includes(dialog);
      // A peer that cannot read the call does not know whether a 408 belongs to an initial request.
      if (this.#parts.calls.keeps(this.instance) ? isTracked : status === 481)
        this.ended(name, dialog);
    }
  }

  #challenge(name: string): void {
    const { calls, clock } = this.#parts;
    if (!calls.keeps(this.instance)) return;
    this.#challenged ??= new RecentNames(dialogLimits.challengedMax, transactionLimits.timeoutMs);
    this.#challenged.add(clock.now(), name);
  }

  /** The 100 Trying of FreeSWITCH lacks the caller's Via, so it counts for the INVITEs that await a response. */
  #proceeded(name: string, response: SipMessage, kind: 'i' | 'o'): void {
    const invite = inviteOf(response);
    const isAnonymous = invite === '' && response.status === 100 && kind === 'i';
    for (const each of isAnonymous ? silentInvitesOf(this.get(name) ?? withLegs('')) : [invite])
      this.#rang(name, legOf(kind, each, stages.ringing));
  }

  /** Each provisional response restarts Timer C (RFC 3261 section 16.7). Those that follow closely add nothing. */
  #rang(name: string, leg: string): void {
    const { rung, clock } = this.#parts;
    const nowMs = clock.now();
    if (rung.has(nowMs, leg, this.instance)) return;
    rung.add(nowMs, leg, this.instance);
    this.#merge(name, [leg, noDigest, '', 0, Math.round(clock.unixMs()), 0, 0], false);
  }

  #answered(name: string, message: SipMessage, kind: 'i' | 'o'): void {
    // If the call is recovered elsewhere, its challenge must not attract a transfer to this instance.
    this.#challenged?.delete(name);
    const known = this.get(name);
    const dialog = dialogOf(message);
    const confirmed = legOf('d', dialog, stages.confirmed);
    const isConfirmed =
      known !== undefined && isAnswered(known) && stageOf(known, confirmed) === stages.confirmed;
    // A retransmitted 2xx does not extend the time to wait for the ACK, whereas that of a re-INVITE extends the call.
    const mustWait = this.#coverage === 'all' && !isConfirmed;
    const leg = mustWait ? legOf('d', dialog, stages.answered) : confirmed;
    // If only the INVITE was missed, the call has no Call-ID yet, and its server would deny a probe.
    const call = known?.[at.callId] ? known : this.#newCall(leg, message.callId);
    const callId = call[at.callId];
    const beganUnixMs = call[at.beganUnixMs];
    const refreshedUnixMs = mustWait ? 0 : Math.round(this.#parts.clock.unixMs());
    const answer: Call = [leg, noDigest, callId, beganUnixMs, refreshedUnixMs, 0, 0];
    const lease = this.#leaseOf(message, kind === 'i' ? this.instance : undefined);
    this.#merge(name, withLease(answer, lease), !mustWait);
  }

  #leaseOf(response: SipMessage, sender: string | undefined): Lease {
    return leaseOfResponse(response, sender, this.#parts.opaqueNames);
  }

  /** The stamp of an ACK supplies the routing key of a call whose INVITE was lost. `lost-records.ts` handles an ACK that precedes its answer. */
  #acknowledged(message: SipMessage, envelope: Envelope | undefined): void {
    const name = callOf(message);
    const known = this.get(name);
    if (known === undefined || !isAnswered(known)) return;
    const lacksKey = known[at.digest] === '' && envelope !== undefined && this.#parts.hasRules();
    const digest = lacksKey ? own(ruleKeyOf(envelope, message)) : noDigest;
    const legs = advanced(known, 'confirmed');
    if (legs !== known[at.legs] || digest !== '') this.#merge(name, [legs, digest, '', 0, 0, 0, 0]);
  }

  /** A CANCEL only shortens the wait for the final response, so a peer that cannot read the call skips it. */
  #cancelled(message: SipMessage, kind: 'i' | 'o'): void {
    const name = callOf(message);
    const known = this.get(name);
    const leg = legOf(kind, inviteOf(message), stages.cancelled);
    if (known !== undefined && stageOf(known, leg) !== undefined)
      this.#merge(name, withLegs(leg), false);
  }

  #newCall(
    leg: string,
    callId: string,
    { digest = noDigest, isProxied = false, isInitial = false } = {},
  ): Call {
    const text = own(callId.slice(0, dialogLimits.callIdCharactersMax));
    const nowUnixMs = Math.round(this.#parts.clock.unixMs());
    const keyedUnixMs = isInitial && digest !== '' ? nowUnixMs : 0;
    return [leg, digest, text, nowUnixMs, 0, isProxied ? 1 : 0, keyedUnixMs];
  }

  #merge(name: string, call: Call, isUrgent = true): void {
    const isDue = isUrgent && this.#parts.isUrgent(this.instance, name);
    this.#parts.calls.merge(this.instance, name, call, isDue);
  }
}
