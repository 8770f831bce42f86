import assert from 'node:assert/strict';
import { it } from 'node:test';
import { emergencyNumbersOf } from '../../../src/base/emergency-numbers.ts';
import { precedenceOf } from '../../../src/proxy/overload/precedence.ts';
import type { SipRequest } from '../../../src/proxy/sip-proxy/request.ts';
import { parsed } from '../../support/pipeline-parts.ts';
import { request } from '../../support/sip-text.ts';

const emergencyNumbers = emergencyNumbersOf([{ numbers: { country: 'FR' } }, {}], ['933']);

for (const [uri, isUrgent] of Object.entries({
  ...{
    'sip:112@example.com': true,
    'tel:911;phone-context=+1': true,
    'urn:service:sos.fire': true,
  },
  ...{ 'sip:15@example.com': true, 'sip:933@example.com': true, 'sip:9-1-1@example.com': true },
  ...{ 'sip:1120@example.com': false, 'sip:190@example.com': false, 'sip:112': false },
}))
  it(`a call to ${uri} is ${isUrgent ? 'an' : 'no'} emergency call at a site with a French trunk`, () => {
    const call = { message: parsed(request({ uri })), emergencyNumbers } as SipRequest;
    assert.equal(precedenceOf(call) === 'urgent', isUrgent);
  });
