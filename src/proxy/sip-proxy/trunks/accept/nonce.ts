import { brief, type Stamper } from '../../../../cluster/routing/stamp.ts';
import { HeaderId, readRouteUri } from '../../../../protocol/sip/index.ts';
import type { SipRequest } from '../../request.ts';
import { loginLimits } from './limits.ts';

/*
 * A nonce is its time of issue with a signature of the stamp keys, so every peer can verify it. A digest does not protect
 * the parties of a request, and without state no peer can count the uses of a nonce. The signature therefore covers the
 * source and the values that a client repeats after a challenge (RFC 3261 section 8.1.3.5), which makes captured
 * credentials useless for another Call-ID or callee. It is short, because a challenge must not amplify a UDP request.
 */

/** The values of a request that its nonce is valid for. */
export type NonceScope = readonly unknown[];

/** @param hasCallId false for phones, because some of them answer a challenge with a new Call-ID */
export function scopeOf({ message, arrival }: SipRequest, hasCallId = true): NonceScope {
  const users = [HeaderId.from, HeaderId.to].map((id) => readRouteUri(message.first(id))?.user);
  return [arrival.address, hasCallId ? message.callId : null, message.requestUri, users];
}

export function newNonce(scope: NonceScope, stamper: Stamper, unixMs: number): string {
  const issue = Math.floor(unixMs / 1_000).toString(36);
  return `${issue}.${brief(stamper.sign('nonce', JSON.stringify([issue, ...scope])))}`;
}

export interface NonceClocks {
  readonly unixMs: () => number;
  /** Returns how far the clock of each other peer is ahead of this one. */
  clocksAheadMs(): Iterable<number>;
}

/** Any peer may have issued a nonce, and one wrong clock must not stop all logins. */
export function isValidAtAnyPeer(
  nonce: string,
  scope: NonceScope,
  stamper: Stamper,
  clocks: NonceClocks,
): boolean {
  return [0, ...clocks.clocksAheadMs()].some((aheadMs) =>
    isValidNonce(nonce, scope, stamper, clocks.unixMs() + aheadMs),
  );
}

export function isValidNonce(
  nonce: string,
  scope: NonceScope,
  stamper: Stamper,
  unixMs: number,
): boolean {
  const [, issue = '', signature = ''] = /^(\w{1,10})\.(.*)$/u.exec(nonce) ?? [];
  // The issuer's clock may be ahead of this one.
  const isRecent = Math.abs(unixMs - Number.parseInt(issue, 36) * 1_000) < loginLimits.nonceMs;
  return isRecent && stamper.verifyBrief('nonce', JSON.stringify([issue, ...scope]), signature);
}
