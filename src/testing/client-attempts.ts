import { answerChallenges, type Credentials } from '../protocol/sip/digest.ts';
import type { ClientTransaction, RequestParts, SipMessage } from '../protocol/sip/index.ts';
import type { Exchange } from './call-agent.ts';
import { withDefaults } from './header-line.ts';

/** The most challenges that one request answers, so that a server that always says `stale` cannot hang a test. */
const challengesMax = 4;

/** The operations of a `UserAgent` that resending a request needs. */
export interface AttemptSender {
  begin(attempt: Exchange): ClientTransaction;
  newName(kind: string): string;
  nextSequence(parts: RequestParts): number;
}

/** Sends a request, and resends it with credentials after each digest challenge (RFC 3261 section 22.2). */
export class ClientAttempts {
  /** The transaction of the latest attempt. */
  transaction: ClientTransaction;
  readonly #exchange: Exchange;
  readonly #credentials: Credentials;
  readonly #sender: AttemptSender;
  readonly #triedRealms = new Set<string>();
  #challengesLeft = challengesMax;

  constructor(exchange: Exchange, credentials: Credentials, sender: AttemptSender) {
    this.#exchange = exchange;
    this.#credentials = credentials;
    this.#sender = sender;
    this.transaction = this.#send(exchange.parts);
  }

  /** Prevents further attempts, and returns the transaction to cancel. */
  stop(): ClientTransaction {
    this.#challengesLeft = 0;
    return this.transaction;
  }

  #send(parts: RequestParts): ClientTransaction {
    const responded = (response: SipMessage): void => {
      const next = this.#nextAttempt(parts, response);
      if (next === undefined) this.#exchange.responded(response);
      else this.transaction = this.#send(next);
    };
    return this.#sender.begin({ ...this.#exchange, parts, responded });
  }

  #nextAttempt(parts: RequestParts, response: SipMessage): RequestParts | undefined {
    const isChallenge = response.status === 401 || response.status === 407;
    if (!isChallenge || this.#challengesLeft === 0) return undefined;
    this.#challengesLeft--;
    const cnonce = this.#sender.newName('cnonce');
    const answer = answerChallenges(
      response,
      parts,
      () => this.#credentials,
      cnonce,
      this.#triedRealms,
    );
    if (answer === undefined) return undefined;
    for (const realm of answer.realms) this.#triedRealms.add(realm);
    return {
      ...parts,
      branch: this.#sender.newName('z9hG4bK'),
      sequence: this.#sender.nextSequence(parts),
      headers: withDefaults(parts.headers ?? [], answer.headers),
    };
  }
}
