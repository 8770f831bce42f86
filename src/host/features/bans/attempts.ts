import { OldestFirstMap } from '../../../base/oldest-first-map.ts';
import {
  claimsOf,
  credentialsIn,
  hash64,
  isChallenge,
  isStaleChallenge,
  noncesOf,
} from '../../../protocol/sip/index.ts';
import type { SipMessage, Via } from '../../../protocol/sip/index.ts';
import { transactionLimits } from '../../../protocol/sip/limits.ts';
import { followsAnother } from '../../../proxy/sip-proxy/classify.ts';
import type { SipEvents } from '../../../proxy/sip-proxy/events.ts';
import { readAnsweredAt } from '../../../proxy/sip-proxy/flows/client-address.ts';
import { isClientUdpFlow, type FlowId } from '../../../proxy/sip-proxy/flows/flow-id.ts';
import type { SipRequest } from '../../../proxy/sip-proxy/request.ts';
import { readUnverified } from '../../../proxy/sip-proxy/rewrite/return-path.ts';
import type { Attempt, Evidence } from './evidence.ts';
import { digestOf, identityOf, loginOf, sourceText } from './identity.ts';
import { banLimits } from './limits.ts';
import type { Logins } from './logins.ts';
import type { BanParts } from './parts.ts';

type Parts = BanParts & { readonly evidence: Evidence; readonly logins: Logins };

interface Tracked extends Attempt {
  /** The name of the request's transaction at its source. */
  readonly key: string;
  readonly atMs: number;
  readonly isLogin: boolean;
  isOpen: boolean;
}

/**
 * Matches requests that have credentials with their responses, and reports the outcome. A response returns through the
 * ingress peer of its request, whichever peer received it, so this state need not be shared.
 */
export class Attempts implements Partial<SipEvents> {
  readonly #parts: Parts;
  readonly #attempts = new OldestFirstMap<string, Tracked>(banLimits.attemptsMax);
  /** The client address of each connection. The Via of a response is no proof of it, because the client wrote that. */
  readonly #addresses = new OldestFirstMap<FlowId, string>(banLimits.attemptsMax);

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  delivering(request: SipRequest): void {
    const { message, arrival, sender, trunk } = request;
    if ((sender ?? trunk) !== undefined || followsAnother(message)) return;
    if (arrival.transport !== 'UDP') this.#addresses.set(arrival.flow, arrival.address);
    const attempt = this.#attemptOf(request);
    if (attempt !== undefined) this.#track(attempt);
  }

  passwordChecked(request: SipRequest, isRight: boolean): void {
    const { logins, evidence } = this.#parts;
    const attempt = this.#attemptOf(request);
    if (attempt === undefined) return;
    if (!isRight) evidence.failed(attempt, 'verified');
    // One trunk's password must not buy free guesses for another user in the same request.
    else if (claimsOf(request.message)?.users.length === 1)
      logins.add(attempt.source, attempt.account, loginOf(attempt));
  }

  #attemptOf(request: SipRequest): Tracked | undefined {
    const { message, arrival } = request;
    const { clock, isExempt } = this.#parts;
    const claims = claimsOf(message);
    if (claims === undefined || request.isBanned || isExempt(arrival.address)) return undefined;
    const isConnected = arrival.transport !== 'UDP';
    const { account, phone, isRegister } = identityOf(request, claims.users);
    const source = sourceText(arrival.address);
    const key = transactionOf(source, message);
    return {
      account,
      phone,
      isRegister,
      source,
      isConnected,
      key,
      atMs: clock.now(),
      isOpen: true,
      id: digestOf(key, ...credentialsIn(message)),
      nonces: claims.nonces.map((nonce) => hash64(nonce)),
      // Most servers accept a request in a dialog without reading its credentials.
      isLogin: isRegister || message.toTag === undefined,
    };
  }

  responded(response: SipMessage, sender: Via, flow: FlowId): void {
    const { status } = response;
    const isFailure = isChallenge(status) || status === 403;
    // Only a strict ban drops requests without credentials, so a site without passwords otherwise records nothing.
    const mayMatter = this.#attempts.size > 0 || this.#parts.settings() !== undefined;
    const isOfUse = isFailure || (mayMatter && isSuccess(response));
    const source = isOfUse && this.#sourceOf(response, sender, flow);
    if (source === false) return;
    const attempt = this.#attempts.get(transactionOf(source, response));
    if (isFailure) return this.#rejected(source, response, attempt);
    if (attempt?.isOpen === true && attempt.isLogin) {
      attempt.isOpen = false;
      this.#parts.logins.add(source, attempt.account, loginOf(attempt));
    } else if (this.#parts.isEnforcedAt(source)) this.#parts.logins.add(source);
  }

  /** The pipeline has verified the signature of our Via, which names the address of a UDP client. */
  #sourceOf({ topVia }: SipMessage, sender: Via, flow: FlowId): string | false {
    const address = isClientUdpFlow(flow)
      ? readAnsweredAt(readUnverified(topVia!).stamp.beroute, sender)?.address
      : this.#addresses.get(flow);
    return address !== undefined && sourceText(address);
  }

  #track(attempt: Tracked): void {
    const { key } = attempt;
    const isRecent = ({ atMs }: Tracked): boolean =>
      attempt.atMs - atMs < transactionLimits.timeoutMs;
    const known = this.#attempts.get(key);
    if (known !== undefined && isRecent(known)) {
      // The responses to two passwords under one CSeq cannot be told apart, and RFC 3261 section 22.2 forbids that reuse.
      if (known.id !== attempt.id) for (const each of [known, attempt]) this.#fail(each, 401);
      return;
    }
    this.#attempts.delete(key);
    const oldest = this.#attempts.size === banLimits.attemptsMax && this.#attempts.evict();
    if (oldest && oldest.isOpen && isRecent(oldest))
      this.#parts.counters.count('sip_bans', 'attempts-full');
    this.#attempts.set(key, attempt);
  }

  #rejected(source: string, response: SipMessage, attempt: Tracked | undefined): void {
    // A server with one nonce for all clients repeats the nonce of a forged request, which its sender knew already.
    for (const nonce of noncesOf(response).map((it) => hash64(it)))
      if (attempt?.nonces.includes(nonce) !== true) this.#parts.evidence.challenged(source, nonce);
    if (attempt !== undefined && !isStaleChallenge(response)) this.#fail(attempt, response.status);
  }

  #fail(attempt: Tracked, status: number): void {
    const { evidence, counters } = this.#parts;
    if (!attempt.isOpen) return;
    attempt.isOpen = false;
    counters.count('sip_auth_failures', status === 403 ? 'forbidden' : 'challenged');
    if (attempt.account.length > banLimits.accountCharactersMax)
      counters.count('sip_bans', 'long-account');
    evidence.failed(attempt, status === 403 ? 'forbidden' : 'challenged');
  }
}

/** Servers accept other requests, such as OPTIONS, from anybody. */
function isSuccess({ status, cseqMethod }: SipMessage): boolean {
  return (
    status >= 200 &&
    status < 300 &&
    /^(?:REGISTER|INVITE|SUBSCRIBE|MESSAGE|PUBLISH)$/.test(cseqMethod)
  );
}

function transactionOf(source: string, { callIdHash, cseqNumber, cseqMethod }: SipMessage): string {
  return [source, callIdHash, cseqNumber, cseqMethod].join(' ');
}
