import assert from 'node:assert/strict';
import { it } from 'node:test';
import { Stamper } from '../../../src/cluster/routing/stamp.ts';
import { carriedBy } from '../../../src/proxy/sip-proxy/media/descriptions.ts';
import { parsed } from '../../support/pipeline-parts.ts';
import { request } from '../../support/sip-text.ts';

it("the cookie of an engine command is the same at all peers, and depends on the cluster's signing key", () => {
  const cookieWith = (secret: string): string => {
    const stamper = new Stamper([{ id: 'k1', secret: Buffer.alloc(32, secret) }]);
    return carriedBy(parsed(request()), 'v=0\r\n', 'session', stamper).cookie;
  };
  assert.equal(cookieWith('one'), cookieWith('one'));
  assert.notEqual(cookieWith('one'), cookieWith('other'));
});
