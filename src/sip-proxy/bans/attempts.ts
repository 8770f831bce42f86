import type { Counters } from '../../base/counters.ts';
import { BoundedCache } from '../../base/bounded-cache.ts';
import { OldestFirstMap } from '../../base/oldest-first-map.ts';
import {
  hasCredentials,
  HeaderId,
  isChallenge,
  isStaleChallenge,
  type SipMessage,
} from '../../sip/index.ts';
import { transactionLimits } from '../../sip/limits.ts';
import { followsAnother } from '../classify.ts';
import type { SipEvents } from '../events.ts';
import { isApplicationFlow, type FlowId } from '../flows/flow-id.ts';
import type { SipRequest } from '../request.ts';
import type { Evidence } from './evidence.ts';
import { digestOf, identityOf } from './identity.ts';
import { banLimits } from './limits.ts';
import type { Failure } from './score.ts';

export interface AttemptsParts {
  readonly now: () => number;
  readonly counters: Counters;
  readonly isExempt: (address: string) => boolean;
  readonly evidence: Pick<Evidence, 'failed' | 'passed' | 'registered'>;
}

/** A request with credentials that has been delivered to an instance. */
interface Attempt extends Pick<Failure, 'account' | 'phone' | 'exchange' | 'isAnswer'> {
  /** A hash that the request shares only with its retransmissions, at any peer. */
  readonly id: string;
  readonly address: string;
  readonly method: string;
  readonly atMs: number;
  /** Whether the request answers an ordinary challenge, so that no failure can have preceded it. */
  readonly isFirstTry: boolean;
  instance: string;
  isOpen: boolean;
}

/** The responses of a callee, which a server sends only after it has accepted the caller's credentials. */
const calleeStatuses: ReadonlySet<number> = new Set([404, 480, 484, 486, 487, 600, 603]);

/**
 * Matches requests that have credentials with their responses, and reports the outcome as evidence. A response returns
 * through the ingress peer of its request, whichever peer received it, so this state need not be shared.
 */
export class Attempts implements Partial<SipEvents> {
  readonly #parts: AttemptsParts;
  /** Both maps are indexed by {@link numberOf}. */
  readonly #attempts = new OldestFirstMap<number, Attempt>(banLimits.attemptsMax);
  readonly #challenges = new OldestFirstMap<number, { atMs: number; isOrdinary: boolean }>(
    banLimits.attemptsMax,
  );
  /** The times at which each instance was last known to send a challenge, and to accept a registration. */
  readonly #servers = new BoundedCache<{ challengedAtMs: number; acceptedAtMs: number }>(
    banLimits.attemptsMax,
  );

  constructor(parts: AttemptsParts) {
    this.#parts = parts;
  }

  delivering(request: SipRequest, _located: unknown, instance: string): void {
    const { message, arrival, sender, trunk } = request;
    if (!hasCredentials(message) || followsAnother(message)) return;
    if ((sender ?? trunk) !== undefined || this.#parts.isExempt(arrival.address)) return;
    const attempt = this.#attemptOf(request, instance);
    if (attempt === undefined) return;
    const number = numberOf(message);
    const known = this.#attempts.get(number);
    if (known !== undefined && attempt.atMs - known.atMs < transactionLimits.timeoutMs) {
      if (known.id === attempt.id) return void (known.instance = instance);
      // The responses to two passwords under one CSeq cannot be told apart, and RFC 3261 section 22.2 forbids that reuse.
      return this.#fail({ ...attempt, isAnswer: false }, 'challenge');
    }
    if (attempt.isAnswer) this.#serverOf(instance).challengedAtMs = attempt.atMs;
    this.#attempts.delete(number);
    if (this.#attempts.size === banLimits.attemptsMax) this.#evict();
    this.#attempts.set(number, attempt);
  }

  responded(response: SipMessage, _sender: unknown, flow: FlowId): void {
    const { status } = response;
    const isChallenged = isChallenge(status);
    if (status < 180 || (!isChallenged && this.#attempts.size === 0)) return;
    if (isApplicationFlow(flow)) return;
    const attempt = this.#attempts.get(numberOf(response));
    if (isChallenged) {
      const challenge = { atMs: this.#parts.now(), isOrdinary: attempt === undefined };
      this.#challenges.set(numberOf(response, 1), challenge);
    }
    if (attempt?.isOpen === true && attempt.method === response.cseqMethod)
      this.#settle(attempt, response);
  }

  #settle(attempt: Attempt, response: SipMessage): void {
    const { status } = response;
    if (isChallenge(status)) {
      this.#serverOf(attempt.instance).challengedAtMs = this.#parts.now();
      if (!isStaleChallenge(response)) this.#fail(attempt, 'challenge');
    } else if (status === 403) {
      this.#fail(attempt, attempt.method === 'REGISTER' ? 'register-forbidden' : 'forbidden');
    } else if (status < 400 || calleeStatuses.has(status)) this.#pass(attempt, status);
  }

  #attemptOf(request: SipRequest, instance: string): Attempt | undefined {
    const identity = identityOf(request);
    if (identity === undefined) return undefined;
    const { message, arrival } = request;
    const { method, callId, requestUri, toTag } = message;
    const atMs = this.#parts.now();
    const challenge = this.#challenges.get(numberOf(message));
    const isAnswer = challenge !== undefined && atMs - challenge.atMs < banLimits.answerMs;
    // A retry must resemble its request, or one that the server accepts without a password could excuse a guess.
    const parties = `${message.first(HeaderId.from)} ${message.first(HeaderId.to)}`;
    const target = `${method} ${requestUri} ${toTag ?? ''} ${parties.replace(/;tag=[^;\s]*/g, '')}`;
    const exchange = digestOf(identity.account, callId, target);
    const credentials = [
      ...message.headers('authorization'),
      ...message.headers('proxy-authorization'),
    ];
    return {
      id: digestOf(exchange, message.first(HeaderId.cseq), ...credentials),
      account: identity.account,
      phone: identity.phone,
      exchange,
      address: arrival.address,
      method,
      atMs,
      isAnswer,
      isFirstTry: isAnswer && challenge.isOrdinary,
      instance,
      isOpen: true,
    };
  }

  #fail(attempt: Attempt, kind: Failure['kind']): void {
    const { now, evidence, counters } = this.#parts;
    const { id, address, account, phone, exchange, isAnswer } = attempt;
    const { challengedAtMs, acceptedAtMs } = this.#serverOf(attempt.instance);
    attempt.isOpen = false;
    if (account.length > banLimits.accountCharactersMax) counters.count('sip_bans', 'long-account');
    evidence.failed(address, id, {
      ...{ account, phone, exchange, kind, isAnswer },
      isRegister: attempt.method === 'REGISTER',
      isServerChallenging: now() - challengedAtMs < banLimits.challengingMs,
      isServerAccepting: now() - acceptedAtMs < banLimits.acceptingMs,
    });
  }

  /** Only a registration proves an account, because servers accept some other requests without checking credentials. */
  #pass(attempt: Attempt, status: number): void {
    const { now, evidence } = this.#parts;
    const { address, account, phone, exchange, method } = attempt;
    const isRegister = method === 'REGISTER';
    if (isRegister && (status < 200 || status >= 300)) return;
    attempt.isOpen = false;
    if (!attempt.isFirstTry) evidence.passed(address, exchange);
    if (!isRegister) return;
    this.#serverOf(attempt.instance).acceptedAtMs = now();
    evidence.registered(address, account, phone);
  }

  #evict(): void {
    const { now, counters } = this.#parts;
    const { isOpen, atMs } = this.#attempts.evict();
    if (isOpen && now() - atMs < transactionLimits.timeoutMs)
      counters.count('sip_bans', 'attempts-full');
  }

  #serverOf(instance: string): { challengedAtMs: number; acceptedAtMs: number } {
    const known = this.#servers.get(instance);
    if (known !== undefined) return known;
    const server = { challengedAtMs: -Infinity, acceptedAtMs: -Infinity };
    this.#servers.set(instance, server);
    return server;
  }
}

/**
 * Returns a small integer that a request shares with its responses, so that a lookup allocates nothing.
 * @param later 1 for the number of the request that follows in the same Call-ID
 */
function numberOf({ callIdHash, cseqNumber }: SipMessage, later = 0): number {
  return callIdHash ^ Math.imul(cseqNumber + later, 0x9e3779b1);
}
