import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { SipRequest } from '../../../../src/proxy/sip-proxy/request.ts';
import { advertiseContact } from '../../../../src/proxy/sip-proxy/trunks/translation/advertised-contact.ts';
import {
  isToCarrier,
  tagHash,
  type DialogTranslation,
} from '../../../../src/proxy/sip-proxy/trunks/translation/parameters.ts';
import {
  translateIncoming,
  translateOutgoing,
} from '../../../../src/proxy/sip-proxy/trunks/translation/parties.ts';
import { sequenceFor } from '../../../../src/proxy/sip-proxy/trunks/translation/sequences.ts';
import type { Trunk } from '../../../../src/proxy/sip-proxy/trunks/trunks.ts';
import { Edits, type SipMessage } from '../../../../src/protocol/sip/index.ts';
import { parsed } from '../../../support/pipeline-parts.ts';
import { request, sip } from '../../../support/sip-text.ts';
import { trunkWith } from '../../../support/trunks.ts';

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
      translateOutgoing(edits, message, trunk),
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

describe('the technical prefix', () => {
  const cases = [
    ['US', '12345678*', '911', '12345678*911'],
    ['US', '1234', '12349110', '12349110'],
    ['US', '1234', 'alice', 'alice'],
    // In Brazil, `prefix` holds the carrier's international prefix.
    ['BR', '0021', '190', '190'],
  ] as const;
  for (const [country, prefix, dialled, expected] of cases)
    it(`${prefix} makes ${expected} of ${dialled}`, () => {
      const trunk = { numbers: { country, format: 'digits', prefix } } as Trunk;
      const sent = edited(request({ uri: `sip:${dialled}@a.example` }), (edits, message) =>
        translateOutgoing(edits, message, trunk),
      );
      assert.equal(sent.requestUri, `sip:${expected}@a.example`);
    });
});

describe("a trunk's from", () => {
  const cases = [
    [
      '"Ann" <sip:+442079460001@10.0.0.1;user=phone>',
      '"Ann" <sip:account@acme.example;user=phone>',
      '<sip:+442079460001@acme.example>',
    ],
    ['<tel:+442079460001>', '<sip:account@acme.example>', '<sip:+442079460001@acme.example>'],
    ['sip:10.0.0.1:5060', 'sip:account@acme.example', undefined],
    ["<sip:o'brien@10.0.0.1>", '<sip:account@acme.example>', undefined],
    ['<sip:anonymous@anonymous.invalid>', '<sip:account@acme.example>', 'id'],
  ] as const;
  for (const [written, expected, added] of cases)
    it(`replaces ${written}`, () => {
      const trunk = { ...trunkWith({}), from: { user: 'account', host: 'acme.example' } };
      const bytes = sip(['INVITE sip:a@b SIP/2.0', `From: ${written};tag=1`, 'To: <sip:a@b>']);
      const sent = edited(bytes, (edits, message) => translateOutgoing(edits, message, trunk));
      assert.equal(sent.header('from'), `${expected};tag=1`);
      assert.equal(sent.header('p-asserted-identity') ?? sent.header('privacy'), added);
    });
});

it("an account's name is no number in an incoming call, whose number may come from To", () => {
  const account = {
    numbers: { country: 'GB', format: 'national' },
    register: { user: '02079460999' },
  };
  const bytes = sip([
    'INVITE sip:02079460999@b SIP/2.0',
    'From: <sip:a@b>',
    'To: <sip:02079460001@b>',
  ]);
  const uriWith = (keys: object): string =>
    edited(bytes, (edits, message) =>
      translateIncoming(edits, message, { ...account, ...keys } as Trunk),
    ).requestUri;
  assert.deepEqual(
    [uriWith({}), uriWith({ calledNumber: 'to' })],
    ['sip:02079460999@b', 'sip:+442079460001@b'],
  );
});

describe('the direction of an in-dialog request', () => {
  const cases = [
    ['server', 'server', 'carrier', true],
    ['server', 'carrier', 'server', false],
    ['server', 'new-server', 'carrier', true],
    ['carrier', 'server', 'carrier', true],
    ['carrier', 'carrier', 'server', false],
    ['carrier', 'new-server', 'carrier', true],
  ] as const;
  for (const [caller, from, to, expected] of cases)
    it(`is recognised from ${from} to ${to} in a call of the ${caller}`, () => {
      const dialog = { callerTag: tagHash(caller), isCarrierCaller: caller === 'carrier' };
      const bye = sip([
        'BYE sip:a@b SIP/2.0',
        `From: <sip:a@b>;tag=${from}`,
        `To: <sip:a@b>;tag=${to}`,
      ]);
      assert.equal(isToCarrier(dialog as DialogTranslation, parsed(bye)), expected);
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
