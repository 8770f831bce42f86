import { BoundedCache } from '../../../base/bounded-cache.ts';
import type { Stamper } from '../../../cluster/routing/stamp.ts';
import {
  digestChallenge,
  provesSecret,
  readCredentials,
  type PresentedCredentials,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import { checkFields, responseFields, type Field } from '../messages/content.ts';
import type { Authentication, DigestAlgorithm } from '../interface.ts';
import { applicationLimits } from '../limits.ts';

/*
 * Verifies digest credentials for a module (RFC 3261 section 22.4, RFC 8760).
 *
 * A nonce holds its time of issue and is signed with the cluster's stamp keys, so every instance accepts it without
 * shared state. The signature covers the client's address, which makes captured credentials useless anywhere else. Each
 * instance also rejects a nonce count that it has already accepted.
 */

export interface DigestAuthenticatorOptions {
  readonly stamper: Pick<Stamper, 'sign' | 'verify'>;
  readonly unixMs: () => number;
  readonly newToken: () => string;
  readonly count: (reason: string) => void;
}

/** The authenticated user, or the headers of the 401 to send. */
export type Verdict = { readonly user: string } | { readonly challenges: readonly Field[] };

const knownAlgorithms: readonly string[] = ['MD5', 'SHA-256', 'SHA-512-256'];

export class DigestAuthenticator {
  readonly #options: DigestAuthenticatorOptions;
  /** The highest accepted count of each nonce. */
  readonly #counts = new BoundedCache<number>(applicationLimits.noncesRemembered);
  /** The requests that have passed, so that a second check of one request is not mistaken for a replay. */
  readonly #passed = new WeakSet<SipMessage>();

  constructor(options: DigestAuthenticatorOptions) {
    this.#options = options;
  }

  /** @param address the client's IP address */
  async verify(message: SipMessage, address: string, asked: Authentication): Promise<Verdict> {
    const { realm, algorithms = ['MD5'] } = asked;
    checkSettings(realm, algorithms);
    const scope = `${address} ${realm}`;
    const challenge = (isStale: boolean): Verdict => {
      const nonce = this.#newNonce(scope);
      const values = algorithms.map((each) => digestChallenge(realm, nonce, each, isStale));
      return { challenges: values.map((value) => ['WWW-Authenticate', value]) };
    };
    const presented = readCredentials(message, realm);
    if (presented === undefined) return challenge(false);
    const algorithm = algorithms.find((each) => each === presented.algorithm);
    const secret = algorithm && (await asked.password(presented.user, algorithm));
    // An unknown user and a wrong password get the same response, so that a scanner cannot list the users.
    if (!isProven(presented, secret)) {
      this.#options.count('credentials-wrong');
      return challenge(false);
    }
    if (this.#passed.has(message) || this.#useNonce(presented, scope)) {
      this.#passed.add(message);
      return { user: presented.user };
    }
    // Without `stale`, a phone concludes that its password is wrong and stops registering (RFC 7616 section 3.3).
    this.#options.count('nonce-stale');
    return challenge(true);
  }

  #newNonce(scope: string): string {
    const { stamper, unixMs, newToken } = this.#options;
    const issue = `${Math.floor(unixMs()).toString(36)}-${newToken()}`;
    return `${issue}.${stamper.sign('nonce', `${issue} ${scope}`)}`;
  }

  /** Returns whether a nonce is ours, is recent and has a new count. That count is then used up. */
  #useNonce({ nonce, count }: PresentedCredentials, scope: string): boolean {
    const { stamper, unixMs } = this.#options;
    const [, issue = '', signature = ''] = /^([\w-]{1,64})\.(.*)$/.exec(nonce) ?? [];
    // The issuer's clock may be ahead of this one.
    const ageMs = Math.abs(unixMs() - Number.parseInt(issue, 36));
    const isValid =
      ageMs < applicationLimits.nonceMs && stamper.verify('nonce', `${issue} ${scope}`, signature);
    if (!isValid || count <= (this.#counts.get(issue) ?? 0)) return false;
    this.#counts.set(issue, count);
    return true;
  }
}

function checkSettings(realm: unknown, algorithms: readonly DigestAlgorithm[]): void {
  if (typeof realm !== 'string' || realm === '')
    throw new TypeError('authenticate() needs a realm, for example your SIP domain');
  checkFields([['WWW-Authenticate', realm]], responseFields);
  if (algorithms.length > 0 && algorithms.every((each) => knownAlgorithms.includes(each))) return;
  throw new TypeError(
    `authenticate() cannot offer [${algorithms.join(', ')}]; choose from ${knownAlgorithms.join(', ')}`,
  );
}

/** @param secret the result of the module's lookup, which may be any value in a JavaScript module */
function isProven(presented: PresentedCredentials, secret: unknown): boolean {
  const ha1 = typeof secret === 'string' ? presented.ha1Of(secret) : storedHa1(secret);
  return ha1 !== undefined && provesSecret(presented, ha1);
}

function storedHa1(secret: unknown): string | undefined {
  const ha1 = typeof secret === 'object' && secret !== null && 'ha1' in secret && secret.ha1;
  return typeof ha1 === 'string' && ha1 !== '' ? ha1.toLowerCase() : undefined;
}
