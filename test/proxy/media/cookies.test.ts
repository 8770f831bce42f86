import assert from 'node:assert/strict';
import { it } from 'node:test';
import { oldestLevel, ownLevel } from '../../../src/cluster/features.ts';
import { Stamper } from '../../../src/cluster/routing/stamp.ts';
import { carriedBy } from '../../../src/proxy/sip-proxy/media/descriptions.ts';
import { parsed } from '../../support/pipeline-parts.ts';
import { request } from '../../support/sip-text.ts';

function cookieWith(secret: string, level: number): string {
  const stamper = new Stamper([{ id: 'k1', secret: Buffer.alloc(32, secret) }]);
  const view = (): never => ({ level }) as never;
  return carriedBy(parsed(request()), 'v=0\r\n', 'session', { stamper, view }).cookie;
}

it('the cookie of an engine command is the same at peers that sign with different keys', () => {
  assert.equal(cookieWith('one', ownLevel), cookieWith('other', ownLevel));
});

it('that cookie is signed while a peer of the previous release is a member', () => {
  assert.match(cookieWith('one', oldestLevel), /^k1\./u);
});
