import laws from 'alawmulaw';

export type Codec = 'PCMU' | 'PCMA';

interface Law {
  encode(samples: Int16Array): Uint8Array;
  decode(bytes: Uint8Array): Int16Array;
  decodeSample(byte: number): number;
}

export const g711: Readonly<Record<Codec, Law>> = { PCMU: laws.mulaw, PCMA: laws.alaw };

/** The static payload types (RFC 3551 section 6). */
export const payloadTypes: Readonly<Record<Codec, number>> = { PCMU: 0, PCMA: 8 };

export function codecOf(payloadType: number): Codec | undefined {
  if (payloadType === payloadTypes.PCMU) return 'PCMU';
  return payloadType === payloadTypes.PCMA ? 'PCMA' : undefined;
}
