import { noDigest, type KeyDigest } from '../base/key-digest.ts';
import { OldestFirstMap } from '../base/oldest-first-map.ts';
import { dialogLimits } from './limits.ts';
import { transactionLimits } from '../sip/limits.ts';
import type { DialogState, SipMessage } from '../sip/index.ts';
import type { Envelope } from '../routing/envelope.ts';
import { own } from '../base/bounded-cache.ts';
import { ruleKeyOf, type KeysInUse } from '../affinity/keys-in-use.ts';
import { RecentNames } from './recent-names.ts';
import { callName, dialogOf, inviteOf } from './call-names.ts';

/*
 * The calls of this peer's own instance, early and confirmed (RFC 3261 section 12), identified by Call-ID.
 *
 * The proxy is stateless, but four features need to know which calls exist: a drain waits for them to end, a request
 * without a stamp is routed to the instance that has its call, call counts report their number, and affinity leases
 * keep their routing keys in place. All four read this table, which observes the messages to and from the application.
 *
 * An INVITE adds a call, a 2xx confirms a dialog, and a rejection or the BYE of the last dialog removes the call. A
 * call whose end is never seen expires. At the size limit, the oldest call is evicted and counted.
 *
 * The calls of remote servers are in `server-calls.ts` instead. That table is fed by events from several peers, which
 * arrive in any order and include neither ACK, CANCEL, provisional responses nor dialog tags, so it needs other rules.
 */

/** One call, which comprises all dialogs with the same Call-ID. */
interface Call {
  /** The Call-ID, truncated if it is very long. It lets an operator find a call that holds up a drain. */
  readonly callId: string;
  readonly beganMs: number;
  /** The time from which the call's lifetime runs: when it last began, rang, was cancelled or was confirmed. */
  sinceMs: number;
  /**
   * The identifier ({@link inviteOf}) of the call's initial INVITE transaction, or empty if this peer did not see that
   * INVITE.
   */
  invite: string;
  /** The digest of the routing key that a rule or plug-in gave the call, or empty if it has none. */
  key: KeyDigest;
  /** Whether the call has not been answered yet. */
  isEarly: boolean;
  /**
   * For an unanswered call, whether its INVITE has received a provisional response. For an answered call, whether its
   * 2xx has received an ACK.
   */
  isAcknowledged: boolean;
  /** Whether the application forwarded the INVITE as a proxy, so that the call does not terminate there. */
  isProxied: boolean;
  /** The confirmed dialogs. There are several if more than one fork was answered. */
  dialogs: readonly string[];
}

/** An active call, as a drain lists it. */
export interface ListedCall {
  readonly callId: string;
  readonly ageMs: number;
  readonly isRinging: boolean;
}

/** The table of the calls of this peer's own instance. */
export class Dialogs {
  readonly #onForgotten: () => void;
  readonly #endedUnknown: ((call: string, dialog: string) => void) | undefined;
  /** The routing keys in use, or undefined if they are not tracked. */
  readonly #keys: KeysInUse | undefined;
  /** The calls by {@link callName}. */
  readonly #calls = new OldestFirstMap<string, Call>(dialogLimits.callsMax);
  /**
   * Recently ended dialogs and INVITEs, so that late messages do not revive a call. A 2xx is retransmitted until its
   * ACK arrives, even after a BYE (RFC 3261 section 13.3.1.4), and a delayed INVITE can arrive after its call has
   * ended. The INVITEs that the application has forwarded are entered at once, because they never begin a call.
   */
  readonly #ended = new RecentNames(dialogLimits.endedMax, transactionLimits.timeoutMs);
  /** Recently challenged calls, whose request will be repeated with credentials (RFC 3261 section 22.2). */
  readonly #challenged = new RecentNames(dialogLimits.challengedMax, transactionLimits.timeoutMs);
  #requests = 0;

  /**
   * @param onForgotten Called for each call that is evicted at the size limit.
   * @param keys Is updated with the routing key of each call that begins or ends.
   * @param endedUnknown Called for a BYE of an unknown call, which another worker of the instance may be tracking. It is
   *   undefined if the instance has only one worker.
   */
  constructor(
    onForgotten: () => void,
    keys?: KeysInUse,
    endedUnknown?: (call: string, dialog: string) => void,
  ) {
    this.#onForgotten = onForgotten;
    this.#endedUnknown = endedUnknown;
    this.#keys = keys;
  }

  get size(): number {
    return this.#calls.size;
  }

  /**
   * Returns whether a call terminates at the application, or was recently challenged by it and may be attempted again.
   *
   * @param name The {@link callName} of the Call-ID.
   */
  has(name: string, nowMs: number): boolean {
    const call = this.#calls.get(name);
    return call === undefined ? this.#challenged.has(nowMs, name) : !call.isProxied;
  }

  /** Returns up to `count` calls, the oldest first. */
  oldest(count: number, nowMs: number): ListedCall[] {
    const calls: ListedCall[] = [];
    for (const [, { callId, beganMs, isEarly }] of this.#calls) {
      if (calls.length === count) break;
      calls.push({ callId, ageMs: Math.round(nowMs - beganMs), isRinging: isEarly });
    }
    return calls;
  }

  /** @param name The {@link callName} of the Call-ID. */
  isRinging(name: string): boolean {
    return this.#calls.get(name)?.isEarly === true;
  }

  /** Selects the current calls, or those that ring, and returns a function that counts how many of them still do. */
  watch(selected: 'active' | 'ringing'): () => number {
    const isSelected = (name: string): boolean => {
      const call = this.#calls.get(name);
      return call !== undefined && (selected === 'active' || call.isEarly);
    };
    let names = Array.from(this.#calls, ([name]) => name);
    return () => (names = names.filter(isSelected)).length;
  }

  /** The number of requests so far, in or outside calls. OPTIONS is excluded, because pings continue during a drain. */
  get requests(): number {
    return this.#requests;
  }

  /**
   * Observes a request to or from the application.
   *
   * @param envelope The envelope of a request to the application, which supplies its routing key.
   */
  request(message: SipMessage, nowMs: number, envelope?: Envelope): void {
    const { method } = message;
    if (method !== 'OPTIONS') this.#requests++;
    if (method === 'INVITE') this.#invited(message, nowMs, envelope);
    else if (method === 'BYE') this.bye(message, nowMs);
    else if (method === 'ACK') {
      const call = this.#calls.get(callName(message.callId));
      if (call?.isEarly === false) call.isAcknowledged = true;
    } else if (method === 'CANCEL') this.#cancelled(message, nowMs);
  }

  /** Removes the call of an INVITE that could not be delivered to the application and now goes to another instance. */
  undelivered(message: SipMessage, nowMs: number): void {
    if (message.method !== 'INVITE') return;
    this.#rejected(callName(message.callId), inviteOf(message), nowMs);
  }

  /** Observes a response to or from the application. */
  response(message: SipMessage, nowMs: number): void {
    const { status } = message;
    const isChallenge = status === 401 || status === 407;
    if (!isChallenge && message.cseqMethod !== 'INVITE') return;
    const name = callName(message.callId);
    if (isChallenge && name !== noCall) this.#challenged.add(nowMs, name);
    if (message.cseqMethod !== 'INVITE') return;
    if (status >= 300) this.#rejected(name, inviteOf(message), nowMs);
    else if (status >= 200) this.#confirmed(name, message, nowMs);
    else {
      const call = this.#calls.get(name);
      if (call?.isEarly !== true) return;
      call.isAcknowledged = true;
      // Each provisional response other than 100 restarts Timer C (RFC 3261 section 16.7).
      if (status > 100) call.sinceMs = nowMs;
    }
  }

  /**
   * Removes the calls whose end was not seen. A ringing call expires after Timer C, and a confirmed call after a day.
   * An INVITE without any response expires with the caller's Timer B (RFC 3261 section 17.1.1.2). A 2xx without an ACK
   * expires after the same time (section 13.3.1.4), because its caller is gone or talks to another instance.
   */
  sweep(nowMs: number): void {
    this.#calls.releaseIterator();
    for (const [name, call] of this.#calls) {
      if (nowMs - call.sinceMs >= lifetimeMs(call)) this.#delete(name, call, nowMs);
    }
  }

  /** Adds a call for an initial INVITE. A re-INVITE changes no state. */
  #invited(message: SipMessage, nowMs: number, envelope: Envelope | undefined): void {
    const { callId } = message;
    const name = callName(callId);
    const known = this.#calls.get(name);
    const invite = inviteOf(message);
    if (known !== undefined) {
      if (invite !== known.invite) this.#invitedAgain(name, known, invite, nowMs, envelope);
      return;
    }
    if (invite !== '' && this.#ended.has(nowMs, name, invite)) return;
    // A re-INVITE can cross the BYE of its dialog (RFC 5407 section 3.2.2).
    if (message.toTag !== undefined && this.#ended.has(nowMs, name, dialogOf(message))) return;
    const call = newCall(callId, nowMs);
    call.invite = invite;
    const hasKey = envelope !== undefined && this.#keys !== undefined;
    if (hasKey) call.key = own(ruleKeyOf(envelope, callId));
    this.#put(name, call, nowMs);
  }

  /** Observes a further INVITE transaction of a known call. */
  #invitedAgain(
    name: string,
    call: Call,
    invite: string,
    nowMs: number,
    envelope?: Envelope,
  ): void {
    // An incoming INVITE can arrive again with another branch, after an upstream fork or after a peer timed out.
    if (envelope !== undefined) {
      if (call.isEarly) call.sinceMs = nowMs;
      return;
    }
    if (call.isEarly) call.isProxied = true;
    // A proxy cannot cancel a fork that has not responded (RFC 3261 section 9.1), so it retransmits that INVITE even
    // after the call has ended.
    if (invite !== '') this.#ended.add(nowMs, name, invite);
  }

  /** Shortens the lifetime of a cancelled call. The caller waits only 64*T1 for the 487 (RFC 3261 section 9.1). */
  #cancelled(message: SipMessage, nowMs: number): void {
    const call = this.#calls.get(callName(message.callId));
    if (call?.isEarly !== true || call.invite !== inviteOf(message)) return;
    call.isAcknowledged = false;
    call.sinceMs = nowMs;
  }

  /** Ends a call only if its initial INVITE is rejected. If the application forks, the other branches keep ringing. */
  #rejected(name: string, invite: string, nowMs: number): void {
    const call = this.#calls.get(name);
    if (call?.isEarly === true && call.invite === invite) this.#end(name, call, nowMs);
  }

  #confirmed(
    name: string,
    message: Pick<SipMessage, 'callId' | 'fromTag' | 'toTag'>,
    nowMs: number,
  ): void {
    const dialog = dialogOf(message);
    if (this.#ended.has(nowMs, name, dialog)) return;
    const known = this.#calls.get(name);
    const call = known ?? newCall(message.callId, nowMs);
    const isKnown = call.dialogs.includes(dialog);
    if (!isKnown) call.dialogs = latest([...call.dialogs, dialog]);
    // A retransmitted 2xx does not extend the time to wait for the ACK.
    if (!isKnown || call.isAcknowledged) call.sinceMs = nowMs;
    // If the instance has several worker processes, the ACK may pass through another one, so this process does not wait
    // for it. A server that misses the ACK sends a BYE (RFC 3261 section 13.3.1.4), which ends the call here as well.
    if (this.#endedUnknown !== undefined) call.isAcknowledged = true;
    else if (call.isEarly) call.isAcknowledged = false;
    call.isEarly = false;
    if (known === undefined) this.#put(name, call, nowMs);
  }

  /**
   * Ends a dialog whose BYE another peer, or another worker of the instance, has seen.
   *
   * @param name The {@link callName} of the Call-ID.
   */
  endedElsewhere(name: string, dialog: string, nowMs: number): void {
    if (this.#calls.has(name)) this.#dialogEnded(name, dialog, nowMs);
  }

  /** Adds an answered call that this instance has taken over from another. */
  resumed({ callId, localTag, remoteTag }: DialogState, nowMs: number): void {
    const name = callName(callId);
    this.#confirmed(name, { callId, fromTag: localTag, toTag: remoteTag }, nowMs);
    const call = this.#calls.get(name);
    if (call !== undefined) call.isAcknowledged = true;
  }

  /** Removes a call that another instance has taken over. */
  takenOver(callId: string, nowMs: number): void {
    const name = callName(callId);
    const call = this.#calls.get(name);
    if (call !== undefined) this.#end(name, call, nowMs);
  }

  /** Ends the dialog of a BYE, even of one that the application does not receive (RFC 3261 section 15.1.1). */
  bye(message: SipMessage, nowMs: number): void {
    const name = callName(message.callId);
    if (name === noCall) return;
    const dialog = dialogOf(message);
    const isUnknown = !this.#calls.has(name) && !this.#ended.has(nowMs, name, dialog);
    if (isUnknown) this.#endedUnknown?.(name, dialog);
    this.#dialogEnded(name, dialog, nowMs);
  }

  #dialogEnded(name: string, dialog: string, nowMs: number): void {
    this.#ended.add(nowMs, name, dialog);
    const call = this.#calls.get(name);
    if (call === undefined) return;
    call.dialogs = call.dialogs.filter((each) => each !== dialog);
    if (call.dialogs.length === 0) this.#end(name, call, nowMs);
  }

  #end(name: string, call: Call, nowMs: number): void {
    this.#delete(name, call, nowMs);
    if (call.invite !== '') this.#ended.add(nowMs, name, call.invite);
  }

  #delete(name: string, { key, isEarly }: Call, nowMs: number): void {
    this.#calls.delete(name);
    if (key !== '') this.#keys?.callEnded(key, !isEarly, nowMs);
  }

  #put(name: string, call: Call, nowMs: number): void {
    if (name === noCall) return;
    if (this.#calls.size >= dialogLimits.callsMax) {
      const { key } = this.#calls.evict();
      if (key !== '') this.#keys?.callEnded(key, true, nowMs);
      this.#onForgotten();
    }
    this.#calls.set(name, call);
    if (call.key !== '') this.#keys?.callBegan(call.key, nowMs);
  }
}

function newCall(callId: string, nowMs: number): Call {
  return {
    callId: own(callId.slice(0, dialogLimits.callIdCharactersMax)),
    beganMs: nowMs,
    sinceMs: nowMs,
    invite: '',
    key: noDigest,
    isEarly: true,
    isAcknowledged: false,
    isProxied: false,
    dialogs: [],
  };
}

function latest(dialogs: readonly string[]): readonly string[] {
  return dialogs.length > dialogLimits.forksMax ? dialogs.slice(-dialogLimits.forksMax) : dialogs;
}

function lifetimeMs({ isEarly, isAcknowledged }: Call): number {
  if (!isAcknowledged) return transactionLimits.timeoutMs;
  return isEarly ? dialogLimits.earlyMs : dialogLimits.confirmedMs;
}

/** The result of {@link callName} for a message without a Call-ID. */
const noCall = callName('');
