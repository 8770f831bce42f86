import {
  answerChallenges,
  type Credentials,
  type RequestParts,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import type { Field } from '../messages/content.ts';

type Request = Pick<RequestParts, 'method' | 'uri' | 'body' | 'headers'>;

/**
 * Answers the digest challenges to one request (RFC 3261 section 22).
 *
 * Each proxy on the path and the server may challenge the request in turn, so every attempt carries credentials for all
 * challenges so far. They are computed again with the next nonce count, because a repeated count looks like a replay
 * (RFC 7616 section 3.4).
 */
export class DigestClient {
  readonly #credentialsOf: (realm: string) => Credentials | undefined;
  readonly #newToken: () => string;
  readonly #challenges: { readonly response: SipMessage; uses: number }[] = [];
  /** The realms of the last challenge. */
  #realms: ReadonlySet<string> = new Set();

  constructor(credentialsOf: (realm: string) => Credentials | undefined, newToken: () => string) {
    const known = new Map<string, Credentials | undefined>();
    this.#credentialsOf = (realm) => known.getOrInsertComputed(realm, credentialsOf);
    this.#newToken = newToken;
  }

  /** Records a 401 or 407. Returns false if the module has no credentials for it, or the server has rejected them. */
  challenged(response: SipMessage, request: Request): boolean {
    // Only an immediate repetition is a rejection. A proxy with one-time nonces challenges again after the server has.
    const isRepeated = this.#challenges.at(-1)?.response.status === response.status;
    const tried = isRepeated ? this.#realms : new Set<string>();
    const found = answerChallenges(response, request, this.#credentialsOf, '', tried);
    if (found === undefined) return false;
    this.#realms = new Set(found.realms);
    this.#challenges.push({ response, uses: 0 });
    return true;
  }

  /** Returns the headers of the request's next attempt. A realm's latest challenge replaces its earlier ones. */
  authorize(request: Request): readonly Field[] {
    const fields = new Map<string, Field>();
    for (const challenge of this.#challenges) {
      const { headers = [], realms = [] } =
        answerChallenges(
          challenge.response,
          request,
          this.#credentialsOf,
          this.#newToken(),
          new Set(),
          ++challenge.uses,
        ) ?? {};
      for (const [at, field] of headers.entries()) fields.set(`${field[0]} ${realms[at]}`, field);
    }
    const replaced = new Set([...fields.values()].map(([name]) => name.toLowerCase()));
    const others = (request.headers ?? []).filter(([name]) => !replaced.has(name.toLowerCase()));
    return [...others, ...fields.values()];
  }
}
