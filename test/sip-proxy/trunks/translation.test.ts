import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { SipRequest } from '../../../src/sip-proxy/request.ts';
import { advertiseContact } from '../../../src/sip-proxy/trunks/translation/advertised-contact.ts';
import { convertNumbers } from '../../../src/sip-proxy/trunks/translation/numbers.ts';
import type { DialogTranslation } from '../../../src/sip-proxy/trunks/translation/parameters.ts';
import { sequenceFor } from '../../../src/sip-proxy/trunks/translation/sequences.ts';
import type { Trunk } from '../../../src/sip-proxy/trunks/trunks.ts';
import { Edits, type SipMessage } from '../../../src/sip/index.ts';
import { parsed } from '../../support/pipeline-parts.ts';
import { request, sip } from '../../support/sip-text.ts';

function edited(bytes: Buffer, edit: (edits: Edits, message: SipMessage) => unknown): SipMessage {
  const message = parsed(bytes);
  const edits = new Edits(message);
  edit(edits, message);
  return parsed(edits.toBuffer());
}

describe('the number conversion of a trunk', () => {
  const trunk = {
    numbers: { country: 'GB', format: 'national', callerFormat: 'national' },
  } as Trunk;
  const uriAtCarrier = (method: string, user: string): string =>
    edited(request({ method, uri: `sip:${user}@acme.example` }), (edits, message) =>
      convertNumbers(edits, message, trunk, 'out'),
    ).requestUri;

  it('leaves the name of a subscribed resource as it is', () => {
    assert.equal(uriAtCarrier('INVITE', '+442079460123'), 'sip:02079460123@acme.example');
    assert.equal(uriAtCarrier('SUBSCRIBE', '+442079460123'), 'sip:+442079460123@acme.example');
  });

  it('applies a phone-context to a full number, but not to a short one', () => {
    assert.equal(
      uriAtCarrier('INVITE', '2079460123;phone-context=+44'),
      'sip:02079460123@acme.example',
    );
    assert.equal(
      uriAtCarrier('INVITE', '116123;phone-context=+44'),
      'sip:116123;phone-context=+44@acme.example',
    );
  });
});

it('the CSeq in a dialog with spare numbers stays below 2^31, and still rises', () => {
  const atCarrier = (cseq: number): number => {
    const message = parsed(request({ cseq, toTag: 'to1' }));
    const copy = {
      request: { message } as SipRequest,
      outside: undefined,
      message,
      edits: new Edits(message),
    };
    return sequenceFor(copy, { isSpaced: true } as DialogTranslation, undefined);
  };
  // Some servers take their first CSeq from the Unix time.
  const [first, second] = [atCarrier(1_800_000_000), atCarrier(1_800_000_001)];
  assert.ok(first < second && second < 2 ** 31, `the carrier gets ${first} and ${second}`);
});

it('the advertised name replaces the Contact of a dialog, but not that of a REGISTER or a redirection', () => {
  const extra = ['Contact: <sip:anna@10.0.0.1>'];
  const response = (status: number): Buffer =>
    sip([`SIP/2.0 ${status} Status`, 'CSeq: 1 INVITE', ...extra]);
  const hostOf = (bytes: Buffer): string | undefined => {
    const sent = edited(bytes, (edits, message) => {
      advertiseContact(edits, message, 'sbc.example');
    });
    return /@([^;>]+)/u.exec(sent.header('contact') ?? '')?.[1];
  };
  assert.deepEqual([request({ extra }), response(200)].map(hostOf), ['sbc.example', 'sbc.example']);
  assert.deepEqual([request({ method: 'REGISTER', extra }), response(302)].map(hostOf), [
    '10.0.0.1',
    '10.0.0.1',
  ]);
});
