import type { KeyDigest } from '../../../../base/key-digest.ts';
import { digestOf } from '../../../../cluster/routing/routing-key.ts';
import { stampParameters, type Stamper } from '../../../../cluster/routing/stamp.ts';
import { splitHostPort } from '../../../../protocol/sip/index.ts';
import { pack, unpack } from './packing.ts';

/** The parameter of Via, Record-Route and Contact that holds a seal. */
export const sealParameter = 'th';

/** The parameters of a Contact that are meant for the carrier (RFC 3261 section 19.1.1, RFC 4904). They stay visible. */
export const carrierParameters = /;(?:user|tgrp|trunk-context)=[^;]*/giu;

/**
 * Where a seal stands. It opens only in the same header and call, so that no server can be made to send its text back.
 * Its reader sees the same Call-ID and address, so the seal need not repeat them.
 */
export interface SealPlace {
  readonly kind: 'via' | 'route' | 'contact' | 'peer';
  readonly callId?: string;
  readonly hostPort?: string;
}

/** The seal's tag replaces the signature of a valid stamp. A carriage return, which no value keeps, marks its place. */
const signedStamp = /;bekey=([\w-]+);beroute=([\w.-]+);besig=([\w.-]+)/gu;
const markedStamp = /;bekey=([\w-]+);beroute=([\w.-]+)\r/gu;

/** Encrypts header values. */
export function seal(values: readonly string[], place: SealPlace, stamper: Stamper): string {
  const { kind, callId = '' } = place;
  const text = values
    .map((value) => value.replaceAll(/[\r\n]/gu, ''))
    .join('\n')
    .replaceAll(signedStamp, (whole, bekey: KeyDigest, beroute: string, besig: string) =>
      stamper.verifyDialog({ bekey, beroute }, callId, besig)
        ? `;bekey=${bekey};beroute=${beroute}\r`
        : whole,
    );
  return stamper.sealer.seal(`${kind} ${callId}`, pack(text, wordsOf(place)));
}

/** Reverses {@link seal}, or returns undefined if this cluster has not written the text. */
export function open(sealed: string, place: SealPlace, stamper: Stamper): string[] | undefined {
  const { kind, callId = '' } = place;
  const packed = stamper.sealer.open(`${kind} ${callId}`, sealed);
  if (packed === undefined) return undefined;
  const signed = (_: string, bekey: KeyDigest, beroute: string): string =>
    stampParameters({ bekey, beroute }, stamper.signDialog({ bekey, beroute }, callId));
  return unpack(packed, wordsOf(place)).replaceAll(markedStamp, signed).split('\n');
}

function wordsOf({ callId, hostPort = '' }: SealPlace): string[] {
  return [callId === undefined ? '' : digestOf(callId), splitHostPort(hostPort)?.host ?? ''];
}
