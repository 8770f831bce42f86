import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { InvalidDecision } from '../../../../src/host/features/script/decision.ts';
import { scriptLimits } from '../../../../src/host/features/script/limits.ts';
import { rulingOf, type RulingContext } from '../../../../src/host/features/script/sip/ruling.ts';

const call: RulingContext = {
  method: 'INVITE',
  isFromServer: false,
  sourceHeader: 'X-Real-IP',
  hasTrunk: (name) => name === 'acme',
  challenge: (realm) => ({ status: 407, reason: realm, cause: 'script-challenge' }),
};
const fromServer = { isFromServer: true };

describe('A SIP decision', () => {
  const valid: [decision: unknown, expected: object, context?: Partial<RulingContext>][] = [
    [undefined, { removed: [], lines: [] }],
    [{}, { removed: [], lines: [] }],
    [{ status: 484 }, { answer: { status: 484, reason: 'Address Incomplete', headers: [] } }],
    [{ status: 200 }, { answer: { status: 200 } }, { method: 'OPTIONS' }],
    [
      { status: 302, headers: { Contact: ['<sip:a@b>', '<sip:c@d>'] } },
      { answer: { headers: ['<sip:a@b>', '<sip:c@d>'].map((it) => ['Contact', it]) } },
    ],
    [{ challenge: 'phones' }, { answer: { status: 407, reason: 'phones' } }],
    [{ uri: 'sip:%2B1@[2001:db8::1]:5080;user=phone' }, {}],
    [{ uri: 'tel:+4412345' }, { uri: 'tel:+4412345' }],
    [
      { pool: 'Blue', key: 'room 7', uri: undefined },
      { pool: 'blue', key: 'room 7' },
    ],
    [
      { headers: { 'X-*': null, 'X-Name': 'Zoë\tM.' } },
      { removed: ['X-*', 'X-Name'], lines: [['X-Name', 'Zoë\tM.']] },
    ],
    [{ trunks: ['acme'] }, { trunks: ['acme'] }, fromServer],
  ];
  for (const [decision, expected, context] of valid) {
    it(`may be ${JSON.stringify(decision)}`, () => {
      assert.partialDeepStrictEqual(rulingOf(decision, { ...call, ...context }), expected);
    });
  }

  const invalid: [decision: unknown, problem: RegExp, context?: Partial<RulingContext>][] = [
    [null, /not a plain object/],
    [false, /not a plain object/],
    [[{ status: 403 }], /not a plain object/],
    [new Map([['status', 403]]), /not a plain object/],
    [{ staus: 403 }, /but not staus/],
    [{ status: undefined }, /status is not/],
    [{ status: '403' }, /status is not/],
    [{ status: 180 }, /status is not/],
    [{ status: 200 }, /cannot accept INVITE/],
    [{ status: 403, pool: 'a' }, /but not pool/],
    [{ status: 403, reason: 'a\r\nX-Injected: 1' }, /reason is not/],
    [{ challenge: '' }, /not a realm/],
    [{ challenge: 'a', status: 401 }, /but not status/],
    [{ pool: undefined }, /not the name of a pool/],
    [{ key: '' }, /key is empty/],
    [{ uri: 'sip:a@evil.example@good.example' }, /not a valid Request-URI/],
    [{ uri: 'sip:a@b SIP/2.0\r\nX: 1' }, /not a valid Request-URI/],
    [{ uri: 'sip:a@b?Route=x' }, /not a valid Request-URI/],
    [{ uri: 'http://b' }, /not a valid Request-URI/],
    [{ headers: { 'X-A': 'a\nb' } }, /X-A is not a text on one line/],
    [{ headers: { 'X-A': undefined } }, /X-A is not a text on one line/],
    [{ headers: { 'X-A: b\r\nX-C': 'd' } }, /name is invalid/],
    [{ headers: { 'X-*': 'a' } }, /name is invalid/],
    [{ headers: { 'V*': null } }, /name is invalid/],
    ...['Via', 'v', 'From', 'Contact', 'Content-Length', 'X_Real_IP', 'X-Sailring-Trunk'].map(
      (name): [unknown, RegExp] => [{ headers: { [name]: 'a' } }, /cannot be changed/],
    ),
    [{ trunks: ['acme'] }, /only to a server's/],
    [{ trunks: [] }, /not a list of names/, fromServer],
    [{ trunks: ['other'] }, /configuration lacks/, fromServer],
    [{ trunks: ['acme'], pool: 'a' }, /either to trunks or to a pool/, fromServer],
  ];
  for (const [decision, problem, context] of invalid) {
    it(`may not be ${JSON.stringify(decision)}, because of ${problem.source}`, () => {
      assert.throws(
        () => rulingOf(decision, { ...call, ...context }),
        (error) => error instanceof InvalidDecision && problem.test(error.message),
      );
    });
  }

  it('may not exceed its size', () => {
    const headers = { 'X-A': 'a'.repeat(scriptLimits.decisionBytesMax) };
    assert.throws(() => rulingOf({ headers }, call), /more than 4096 bytes/);
  });
});
