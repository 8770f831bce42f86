import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  withChallenge,
  withCredentials,
} from '../../../../src/proxy/sip-proxy/trunks/account/challenges.ts';
import type { Trunk } from '../../../../src/proxy/sip-proxy/trunks/trunks.ts';
import type { SipMessage } from '../../../../src/protocol/sip/index.ts';
import { parsed } from '../../../support/pipeline-parts.ts';
import { request, sip } from '../../../support/sip-text.ts';

const credentials = { user: 'account', password: Buffer.from('secret') };

function challenge(status: 401 | 407): SipMessage {
  const name = status === 401 ? 'WWW-Authenticate' : 'Proxy-Authenticate';
  return parsed(
    sip([`SIP/2.0 ${status} Challenge`, `${name}: Digest realm="carrier", nonce="n1"`]),
  );
}

describe('the credentials of a trunk', () => {
  it('answer a proxy and the server behind it in the same realm, but each only once', () => {
    const earlier = [challenge(407)];
    const next = withChallenge(earlier, challenge(401), credentials);
    assert.deepEqual(
      typeof next === 'string' ? next : next.map(({ status }) => status),
      [407, 401],
    );
    assert.equal(withChallenge(earlier, challenge(407), credentials), 'rejected');
  });

  it("replace the server's own credentials only in the carrier's realm", () => {
    const extra = ['carrier', 'other'].map(
      (realm) => `Proxy-Authorization: Digest username="server", realm="${realm}"`,
    );
    const outside = { trunk: { credentials } as Trunk, challenges: [challenge(407)] };
    const sent = parsed(withCredentials(request({ extra }), outside)).text;
    assert.deepEqual(sent.match(/username="\w+", realm="\w+"/gu), [
      'username="server", realm="other"',
      'username="account", realm="carrier"',
    ]);
  });
});
