import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  floatingErrors,
  floatingServerErrors,
} from '../../../src/host/config/sections/floating.ts';

const wildcard = { address: '0.0.0.0', port: 5070 };
const own = { address: '192.0.2.11', port: 5070 };
const floating = { public: ['192.0.2.10'], internal: '192.0.2.20:5070' };
const sending = { public: [], sendFromInternal: true };
const sip = { floating, listeners: [wildcard], internal: wildcard };

test('sip.floating is rejected where its traffic would not reach the peer', () => {
  assert.deepEqual(floatingErrors(sip), []);
  for (const [errors, expected] of [
    [floatingErrors({ ...sip, listeners: [own] }), /no SIP listener receives/],
    [floatingErrors({ ...sip, internal: own }), /listens only on 192\.0\.2\.11/],
    [floatingErrors({ ...sip, internal: { ...wildcard, port: 5080 } }), /listens on port 5080/],
    [floatingErrors({ ...sip, floating: sending }), /needs an IP address/],
    [floatingErrors({ ...sip, floating: { ...sending, internal: 'lb:5070' } }), /needs an IP/],
    [floatingServerErrors(sip, '127.0.0.1', false), /loopback address/],
    [floatingServerErrors(sip, own.address, true), /proxyKeep/],
  ] as const) {
    assert.match(errors.map(({ message }) => message).join(), expected);
  }
});
