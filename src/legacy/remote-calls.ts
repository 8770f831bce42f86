import { own } from '../base/bounded-cache.ts';
import { noDigest, type KeyDigest } from '../base/key-digest.ts';
import { OldestFirstMap } from '../base/oldest-first-map.ts';
import { callName, inviteOf } from '../calls/call-names.ts';
import { RecentNames } from '../calls/recent-names.ts';
import type { KeyedCall } from '../cluster/messages/index.ts';
import type { Envelope } from '../routing/envelope.ts';
import type { SipMessage } from '../sip/index.ts';
import { transactionLimits } from '../sip/limits.ts';
import { ruleKeyOf, type KeysInUse } from '../affinity/keys-in-use.ts';
import { leaseLimits } from '../affinity/limits.ts';

export interface RemoteCallsParts {
  readonly keysOf: (instance: string) => KeysInUse;
  readonly now: () => number;
  /** Whether calls can have routing keys from rules, and all peers understand the reports. */
  readonly isEnabled: () => boolean;
  readonly broadcast: (message: KeyedCall) => void;
  /** Called when the oldest call is evicted because the table is full. */
  readonly full: () => void;
}

interface Call {
  readonly instance: string;
  readonly invite: string;
  readonly digest: KeyDigest;
  readonly sinceMs: number;
}

/**
 * Tracks those calls of remote servers that have a routing key from a rule or plug-in. The INVITE may pass one peer and
 * the BYE another, and either peer may stop during the call. Both are therefore reported to all peers, and every peer
 * counts the call.
 */
export class RemoteCalls {
  readonly #parts: RemoteCallsParts;
  /** The calls by their name and instance, oldest first. */
  readonly #calls = new OldestFirstMap<string, Call>(leaseLimits.keysMax);
  /** Recent ends, because a report or a retransmission of the INVITE can arrive after the end of its call. */
  #ended: RecentNames | undefined;
  /** The recent INVITEs without a routing key that this peer has sent. No peer needs a report of their rejection. */
  #keyless: RecentNames | undefined;

  constructor(parts: RemoteCallsParts) {
    this.#parts = parts;
  }

  /** Observes a request that was sent to a remote server. */
  sentTo(instance: string, request: SipMessage, envelope: Envelope): void {
    const isInitial = request.method === 'INVITE' && request.toTag === undefined;
    if ((!isInitial && request.method !== 'BYE') || !this.#parts.isEnabled()) return;
    const digest = ruleKeyOf(envelope, request);
    if (digest === '') {
      if (!isInitial) return;
      this.#keyless ??= new RecentNames(leaseLimits.keysMax, transactionLimits.timeoutMs);
      this.#keyless.add(this.#parts.now(), request.callId, inviteOf(request));
    } else if (isInitial) this.#report(instance, request, inviteOf(request), digest);
    else this.#report(instance, request, '', noDigest);
  }

  /** Observes a message from a remote server. */
  receivedFrom(instance: string, message: SipMessage): void {
    const isRejection = message.status >= 300 && message.cseqMethod === 'INVITE';
    if ((!isRejection && message.method !== 'BYE') || !this.#parts.isEnabled()) return;
    this.#report(instance, message, isRejection ? inviteOf(message) : '', noDigest);
  }

  /** Observes that a request could not be delivered to a remote server after all. */
  undelivered(instance: string, request: SipMessage): void {
    if (request.method !== 'INVITE' || !this.#parts.isEnabled()) return;
    this.#report(instance, request, inviteOf(request), noDigest);
  }

  receive({ instance, call, invite, digest }: KeyedCall): void {
    const { now, keysOf, full } = this.#parts;
    const name = `${call}${instance}`;
    if (digest === '') return this.#end(name, invite);
    if ([invite, ''].some((each) => this.#ended?.has(now(), name, each) === true)) return;
    // After a challenge, the report of the second INVITE can overtake the report of the first one's rejection.
    const known = this.#calls.get(name);
    if (known !== undefined) return void this.#calls.set(name, { ...known, invite: own(invite) });
    if (this.#calls.size >= leaseLimits.keysMax) {
      // An INVITE that the server ignores stays for hours, so old calls must not keep new ones out.
      const oldest = this.#calls.evict();
      keysOf(oldest.instance).callEnded(oldest.digest, false, now());
      full();
    }
    const names = { instance: own(instance), invite: own(invite), digest: own(digest) };
    this.#calls.set(own(name), { ...names, sinceMs: now() });
    keysOf(names.instance).callBegan(names.digest, now());
  }

  /** Removes the calls whose end was not seen. */
  sweep(): void {
    const nowMs = this.#parts.now();
    this.#calls.releaseIterator();
    for (const [name, { sinceMs }] of this.#calls) {
      if (nowMs - sinceMs < leaseLimits.remoteCallMs) return;
      this.#end(name, '');
    }
  }

  /** Removes the calls of the selected servers. */
  forget(isSelected: (instance: string) => boolean): void {
    for (const [name, call] of this.#calls)
      if (isSelected(call.instance)) this.#end(name, call.invite);
  }

  *running(): Generator<KeyedCall> {
    for (const [name, { instance, invite, digest }] of this.#calls)
      yield { kind: 'keyed-call', instance, call: name.slice(0, -instance.length), invite, digest };
  }

  /** @param invite the rejected INVITE, or empty for a BYE. The rejection of a re-INVITE does not end the call. */
  #end(name: string, invite: string): void {
    const { now, keysOf } = this.#parts;
    this.#ended ??= new RecentNames(leaseLimits.keysMax, transactionLimits.timeoutMs);
    this.#ended.add(now(), name, invite);
    const known = this.#calls.get(name);
    if (known === undefined || (invite !== '' && invite !== known.invite)) return;
    this.#calls.delete(name);
    keysOf(known.instance).callEnded(known.digest, invite === '', now());
  }

  #report(instance: string, { callId }: SipMessage, invite: string, digest: KeyDigest): void {
    if (digest === '' && this.#keyless?.has(this.#parts.now(), callId, invite) === true) return;
    const report = {
      kind: 'keyed-call',
      instance,
      call: callName(callId),
      invite,
      digest,
    } as const;
    this.#parts.broadcast(report);
    this.receive(report);
  }
}
