import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { describe, it } from 'node:test';
import { createPluginRules, type Rules, type SipSubject } from '../../src/protocol/dcr/index.ts';
import type { OutgoingCall } from '../../src/testing/call.ts';
import { toolsOf } from '../protocol/dcr/request.ts';
import { rulesOf, Tenants } from './tenants.ts';

const example = readFileSync(new URL('../../dcr-examples/siprec.xml', import.meta.url), 'utf8');
const recorders = Array<string>(4).fill('default');

function record(site: Tenants, group: string, user = 'answer'): OutgoingCall {
  const body = [
    ...['--part', 'Content-Type: application/sdp', '', 'v=0', 'm=audio 9 RTP/AVP 8', 'a=label:1'],
    ...['--part', 'Content-Type: application/rs-metadata+xml', ''],
    `<recording xmlns="urn:ietf:params:xml:ns:recording:1"><group group_id="${group}"/></recording>`,
    '--part--',
  ].join('\r\n');
  const headers = ['Require: siprec', 'Content-Type: multipart/mixed;boundary=part'];
  return site.call(undefined, { uri: `sip:${user}@example.com`, headers, body: Buffer.from(body) });
}

function plugin(sipKey: (request: SipSubject) => string | null, log: string[] = []): Rules {
  return createPluginRules({ sipKey }, toolsOf(), ({ text }) => log.push(text));
}

describe('routing by the body', () => {
  const byPlugin = plugin(({ body = '' }) => /group_id="([^"]+)/.exec(body)?.[1] ?? null);
  for (const rules of [rulesOf(example), byPlugin]) {
    it(`sends the SIPREC sessions of a call, with CANCEL, ACK and BYE, to one recorder (${rules.kind})`, () => {
      const site = new Tenants('remote', { rules }, {}, recorders);
      const used = ['a', 'b', 'c', 'd', 'e', 'f'].flatMap((group) => {
        const [answered, ringing] = [record(site, group), record(site, group, 'ring')];
        answered.bye();
        ringing.cancel();
        site.simulation.clock.run(2_000);
        assert.deepEqual([answered.statuses('BYE'), ringing.statuses('INVITE')], [[200], [487]]);
        const reached = site.reached(answered.callId);
        assert.deepEqual([reached.length, site.reached(ringing.callId)], [1, reached]);
        return reached;
      });
      assert.ok(new Set(used).size > 1);
    });
  }

  it('rejects a CANCEL of an unknown INVITE, whose body could have selected any pool', () => {
    const rules = rulesOf(
      '<user-centric-rules><sip-pools><body><match>group_id="(.)</match></body></sip-pools></user-centric-rules>',
    );
    const site = new Tenants('remote', { rules });
    assert.deepEqual(site.poolsReached(record(site, 'b').callId), ['b']);
    const phone = site.simulation.phone();
    const { invite } = phone.call({ uri: 'sip:ring@example.com' });
    phone.sendOnce({ ...invite, method: 'CANCEL', body: undefined });
    site.simulation.clock.run(2_000);
    assert.deepEqual(site.reached(invite.callId), []);
  });

  it('keeps the body out of the log when a plug-in fails', () => {
    const log: string[] = [];
    const rules = plugin(({ body = '' }) => JSON.parse(body) as string, log);
    record(new Tenants('remote', { rules }, {}, recorders), 'secret');
    assert.match(log[0]!, /^threw SyntaxError, whose message is not logged/);
  });
});
