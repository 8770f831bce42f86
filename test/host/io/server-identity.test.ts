import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { it } from 'node:test';
import { checkServerIdentity } from '../../../src/host/io/server-identity.ts';
import { Certificates, withoutOpenssl } from './accept/certificates.ts';

it('A certificate matches only its own names and addresses', { skip: withoutOpenssl }, (t) => {
  const made = new Certificates();
  t.after(() => {
    made.remove();
  });
  made.authority('ours');
  const pair = made.issue('server', 'ours', 'DNS:a.example,IP:192.0.2.1,IP:2001:db8::1');
  const certificate = new X509Certificate(readFileSync(pair.certificate)).toLegacyObject();
  for (const host of ['a.example', '192.0.2.1', '2001:db8::1', '2001:DB8:0:0:0:0:0:1'])
    assert.equal(checkServerIdentity(host, certificate), undefined, host);
  for (const host of [
    'b.example',
    '192.0.2.2',
    '2001:db8::2',
    '::',
    '::ffff:192.0.2.2',
    'fe80::1%lo',
  ])
    assert.match(String(checkServerIdentity(host, certificate)), /ALTNAME_INVALID/u, host);
});
