import { emptyEnvelope, type Envelope } from '../../../src/cluster/routing/envelope.ts';

/** Envelopes with an optional member, and the bytes of that member on the link. */
export const envelopes: readonly (readonly [Envelope, string])[] = [
  [{ ...emptyEnvelope, contextRoot: '/shop' }, '\x52\x05/shop'],
  [{ ...emptyEnvelope, visitor: 'IMXrf7SfR9c7' }, '\x62\x0cIMXrf7SfR9c7'],
  [{ ...emptyEnvelope, clientAddress: '192.0.2.1' }, '\x72\x09192.0.2.1'],
];
