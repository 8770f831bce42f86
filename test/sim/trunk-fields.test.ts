import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { partyFields } from '../../src/proxy/sip-proxy/trunks/translation/fields.ts';
import { account } from './site/account-carrier.ts';
import type { Dialog } from './site/strict-agent.ts';
import { uriOf, type TextMessage } from './site/text-message.ts';
import { registering, TrunkSite } from './site/trunk-site.ts';

/* Sends every field with a number or a CSeq through a trunk in both directions, through any of three peers. */

const numbers = { country: 'GB', format: 'national', callerFormat: 'digits' };
const names = Object.keys(partyFields);
const linesWith = (user: string, host: string): string[] =>
  names.map(
    (name) => `${name}: "A, B" <sip:${user}@${host};user=phone>;x=1, <sip:ann@example.com>`,
  );
const urisIn = (message: TextMessage | undefined): string[] =>
  names.map((name) => /<(.*?);/u.exec(message!.all(name).join())![1]!);

const atServer = names.map(() => 'sip:+442079460001@acme.example');
const atCarrier = Object.values(partyFields).map(
  (key) => `sip:${key === 'format' ? '02079460001' : '442079460001'}@acme.example`,
);

function establish(rig: TrunkSite, direction: string): { server: Dialog; carrier: Dialog } {
  if (direction === 'outgoing') {
    const [server, carrier] = rig.establish(rig.callOut());
    return { server, carrier };
  }
  const [carrier, server] = rig.establish(rig.gateways[0]!.call('sip:02079460000@example.com'));
  return { server, carrier };
}

describe('each side sees its own numbers in all fields', () => {
  const [ofServer, ofCarrier] = [
    linesWith('+442079460001', 'acme.trunk.invalid'),
    linesWith('02079460001', 'acme.example'),
  ];

  it('of an INVITE', () => {
    const rig = new TrunkSite({ trunk: { ...registering, numbers } });
    rig.establish(rig.callOut(0, undefined, ofServer));
    rig.establish(
      rig.gateways[0]!.call('sip:02079460000@example.com', undefined, { headers: ofCarrier }),
    );
    const invite = (seen: TextMessage[]) =>
      seen.find((it) => it.method === 'INVITE' && it.status === 0);
    assert.deepEqual(
      [urisIn(invite(rig.atCarrier)), urisIn(invite(rig.atServers))],
      [atCarrier, atServer],
    );
  });

  for (const direction of ['outgoing', 'incoming'])
    it(`of the requests and responses in an ${direction} call`, () => {
      const rig = new TrunkSite({ trunk: { ...registering, numbers } });
      const { server, carrier } = establish(rig, direction);
      for (const it of rig.servers) it.reply = () => ({ headers: ofServer });
      for (const it of rig.gateways) it.reply = () => ({ headers: ofCarrier });
      const request = (seen: TextMessage[]) =>
        seen.findLast((it) => it.method === 'REFER' && it.status === 0);
      assert.deepEqual(urisIn(rig.send(server, 'REFER', ofServer)), atServer);
      assert.deepEqual(urisIn(request(rig.atCarrier)), atCarrier);
      assert.deepEqual(urisIn(rig.send(carrier, 'REFER', ofCarrier)), atCarrier);
      assert.deepEqual(urisIn(request(rig.atServers)), atServer);
    });
});

describe("the subscription of a REFER keeps each side's CSeq", () => {
  for (const first of [1, 2 ** 29 - 2, 2 ** 29 - 1, 1_800_000_000, 2 ** 31 - 9])
    it(`in a call that begins with ${first}`, () => {
      const rig = new TrunkSite();
      rig.servers[0]!.firstSequence = first;
      const { server, carrier } = establish(rig, 'outgoing');
      const last = (seen: TextMessage[], method: string) =>
        seen.findLast((it) => it.method === method && it.status === 0)!;
      for (const [transferor, transferee, own, theirs] of [
        [server, carrier, rig.atServers, rig.atCarrier],
        [carrier, server, rig.atCarrier, rig.atServers],
        [server, carrier, rig.atServers, rig.atCarrier],
      ] as const) {
        const { cseq: sent, status } = rig.send(transferor, 'REFER')!;
        const { cseq: received } = last(theirs, 'REFER');
        assert.ok(status < 300 && received < 2 ** 31, `${status} for the CSeq ${received}`);
        rig.send(transferee, 'NOTIFY', [`Event: refer ; id=${received}`]);
        assert.equal(last(own, 'NOTIFY').first('event'), `refer ; id=${sent}`);
        rig.send(transferor, 'SUBSCRIBE', [`Event: refer;id=${sent}`]);
        assert.equal(last(theirs, 'SUBSCRIBE').first('event'), `refer;id=${received}`);
      }
      rig.send(carrier, 'NOTIFY', ['Event: dialog;id=9']);
      assert.equal(last(rig.atServers, 'NOTIFY').first('event'), 'dialog;id=9');
    });
});

it('each side sees its own From and To for a whole call', () => {
  const rig = new TrunkSite({
    trunk: { numbers, from: { user: account.user, host: 'sip.acme.example' } },
  });
  rig.carrier.needsPassword = rig.carrier.needsRegistration = false;
  rig.servers[0]!.user = '+442079460001';
  const { server, carrier } = establish(rig, 'outgoing');
  for (const dialog of [server, carrier]) assert.equal(rig.send(dialog, 'INVITE')?.status, 200);
  const uris = (seen: TextMessage[]) => [
    ...new Set(seen.flatMap((it) => [uriOf(it.first('from')), uriOf(it.first('to'))])),
  ];
  assert.deepEqual(uris(rig.atCarrier), [
    'sip:account@sip.acme.example',
    'sip:02079460123@acme.example',
  ]);
  assert.deepEqual(uris(rig.atServers), [
    `sip:+442079460001@${rig.servers[0]!.address}`,
    'sip:+442079460123@acme.trunk.invalid',
  ]);
  assert.equal(
    rig.atCarrier[0]!.first('p-asserted-identity'),
    '<sip:442079460001@sip.acme.example>',
  );
});
