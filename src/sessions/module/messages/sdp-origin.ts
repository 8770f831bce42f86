/**
 * Keeps the `o=` line constant within a dialog. RFC 3264 section 8 lets only its version change, by which a phone
 * detects a new session description. The SDP that the peer sends in one dialog can have several authors: the peer
 * itself, the module, and each party that the dialog is bridged to.
 */
import { hash } from 'node:crypto';
import { latin1Text } from '../../../base/latin1-text.ts';

/** The last SDP that the peer sent in a dialog. */
export interface SentOrigin {
  /** The value of the `o=` line. */
  readonly line: string;
  /** A digest of the other lines. */
  readonly digest: string;
}

const originLine = /^o=(\S{1,128} \S{1,128}) (\d{1,40}) (\S{1,8} \S{1,8} \S{1,255})[ \t]*$/m;

/** Returns whether messages of a method take part in the offer/answer exchange (RFC 6337 section 2). */
export function negotiatesMedia(method: string): boolean {
  return method === 'INVITE' || method === 'ACK' || method === 'UPDATE' || method === 'PRACK';
}

/** Returns the origin of the first SDP in a dialog, or undefined if the body has no valid `o=` line. */
export function originOf(body: Uint8Array): SentOrigin | undefined {
  return continueOrigin(undefined, body).origin;
}

/** Returns the body to send after the SDP `last`, and its origin. A body that already continues `last` is unchanged. */
export function continueOrigin(
  last: SentOrigin | undefined,
  body: Uint8Array,
): { readonly body: Uint8Array; readonly origin: SentOrigin | undefined } {
  const text = latin1Text(body);
  const current = originLine.exec(text);
  if (current === null) return { body, origin: last };
  const digest = hash('sha256', text.replace(originLine, ''), 'base64url').slice(0, 16);
  const previous = originLine.exec(`o=${last?.line ?? ''}`);
  if (previous === null || isSuccessor(current, previous)) {
    return { body, origin: { line: current[0].slice(2), digest } };
  }
  const [, session = '', version = '', address = ''] = previous;
  const line = `${session} ${digest === last?.digest ? version : BigInt(version) + 1n} ${address}`;
  const rewritten = text.replace(originLine, () => `o=${line}`);
  return { body: Buffer.from(rewritten, 'latin1'), origin: { line, digest } };
}

/** Returns an origin whose version lies beyond those that another primary may have sent. */
export function skippingVersions({ line, digest }: SentOrigin, count: number): SentOrigin {
  const skip = (version: string): string => String(BigInt(version) + BigInt(count));
  return { line: line.replace(/(?<=^\S+ \S+ )\d+/u, skip), digest };
}

function isSuccessor(current: RegExpExecArray, previous: RegExpExecArray): boolean {
  const isSameSession = current[1] === previous[1] && current[3] === previous[3];
  return isSameSession && BigInt(current[2]!) > BigInt(previous[2]!);
}
