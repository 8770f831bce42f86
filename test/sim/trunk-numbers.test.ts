import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { oldestLevel } from '../../src/cluster/features.ts';
import { buildRequest, messageOf } from '../../src/protocol/sip/index.ts';
import { branchOf } from '../../src/proxy/sip-proxy/rewrite/branch.ts';
import { announceLevel } from './announce-level.ts';
import { account } from './site/account-carrier.ts';
import { publicAddressOf } from './site/peer-sockets.ts';
import { uriOf, type TextMessage } from './site/text-message.ts';
import { TrunkSite, type TrunkSiteOptions } from './site/trunk-site.ts';

const numbers = { country: 'GB', format: 'national', callerFormat: 'digits', prefix: '99#' };

function siteWith(trunk: object, options: TrunkSiteOptions = {}): TrunkSite {
  const rig = new TrunkSite({ trunk, ...options });
  rig.carrier.needsRegistration = false;
  rig.carrier.needsPassword = 'credentials' in trunk;
  return rig;
}

const userOf = (uri: string): string | undefined => /^\w+:([^@]*)/u.exec(uri)?.[1];

/** Returns the distinct users that the messages name, in From or To, for the party with this tag and for the other one. */
function partiesIn(messages: readonly TextMessage[], tag: string): string[] {
  const pairs = messages.map((message) => {
    const users = ['from', 'to'].map((name) => userOf(uriOf(message.first(name))));
    return (message.tag('from') === tag ? users : users.toReversed()).join(' ');
  });
  return [...new Set(pairs)];
}

const variants: Record<string, [object, TrunkSiteOptions]> = {
  UDP: [{ numbers }, {}],
  'TCP, with sidecar servers': [{ numbers }, { transport: 'TCP', remoteServers: 0 }],
  'UDP, with digest authentication': [{ numbers, credentials: account }, {}],
};

for (const [title, [trunk, options]] of Object.entries(variants))
  describe(`the numbers of a trunk over ${title}`, () => {
    it('stay in the form of each side for the whole of an outgoing call', () => {
      const rig = siteWith(trunk, options);
      rig.servers[0]!.user = '+441632960001';
      const identity =
        'P-Asserted-Identity: "<1> sip:9@x" <sip:+441632960001@pbx>, <tel:01632960001>';
      const call = rig.callOut(0, '+442079460123', [identity]);
      const [caller, callee] = rig.establish(call);
      const invite = rig.carrier.of('INVITE').at(-1)!.message;
      assert.equal(invite.uri, 'sip:99%2302079460123@acme.example');
      assert.deepEqual(invite.all('p-asserted-identity'), [
        '"<1> sip:9@x" <sip:441632960001@pbx>',
        '<tel:+441632960001>',
      ]);
      for (const dialog of [caller, callee]) assert.equal(rig.send(dialog, 'INVITE')?.status, 200);
      callee.hangUp();
      rig.run(2_000);
      assert.equal(callee.byeStatus, 200);
      assert.deepEqual(partiesIn(rig.atCarrier, invite.tag('from')!), ['441632960001 02079460123']);
      assert.deepEqual(partiesIn(rig.atServers, invite.tag('from')!), [
        '+441632960001 +442079460123',
      ]);
    });

    it('stay in the form of each side for the whole of an incoming call, also after a reload', () => {
      const rig = siteWith(trunk, options);
      rig.gateways[0]!.user = '0012025550123';
      const call = rig.gateways[0]!.call(`sip:02079460123@${publicAddressOf('UDP')}`);
      const [caller, callee] = rig.establish(call);
      const invite = rig.atServers.find(({ method }) => method === 'INVITE')!;
      assert.equal(userOf(invite.uri), '+442079460123');
      rig.configure({ ...trunk, numbers: { country: 'DE' } });
      for (const dialog of [caller, callee]) assert.equal(rig.send(dialog, 'INVITE')?.status, 200);
      callee.hangUp();
      rig.run(2_000);
      assert.equal(callee.byeStatus, 200);
      assert.deepEqual(partiesIn(rig.atCarrier, invite.tag('from')!), [
        '0012025550123 02079460123',
      ]);
      assert.deepEqual(partiesIn(rig.atServers, invite.tag('from')!), [
        '+12025550123 +442079460123',
      ]);
    });

    it('are the same in a CANCEL and in the ACK of a failure, in both directions', () => {
      const rig = siteWith(trunk, options);
      for (const agent of [...rig.gateways, ...rig.servers]) agent.behaviour = () => ({});
      const calls = [
        rig.callOut(),
        rig.gateways[0]!.call(`sip:02079460123@${publicAddressOf('UDP')}`),
      ];
      rig.run(1_000);
      for (const call of calls) call.cancel();
      rig.run(3_000);
      assert.deepEqual(
        calls.map(({ status }) => status),
        [487, 487],
      );
      for (const messages of [rig.atCarrier, rig.atServers]) {
        const requests = messages.filter(({ status }) => status === 0);
        assert.deepEqual([...new Set(requests.map(({ method }) => method))].sort(), [
          'ACK',
          'CANCEL',
          'INVITE',
        ]);
        assert.equal(new Set(requests.map(({ uri }) => uri)).size, 1);
        assert.equal(new Set(messages.map((it) => userOf(uriOf(it.first('to'))))).size, 1);
      }
    });
  });

describe('a converted call without a magic cookie', () => {
  /** Lets a call ring, cancels it, and returns its status and the requests that the servers have received. */
  function cancelledCall(rig: TrunkSite, ringMs: number): [number, TextMessage[]] {
    for (const server of rig.servers) server.behaviour = () => ({});
    rig.gateways[0]!.transactions.branchStart = 'old';
    const call = rig.gateways[0]!.call(`sip:02079460123@${publicAddressOf('UDP')}`);
    rig.run(ringMs);
    call.cancel();
    rig.run(3_000);
    return [call.status, rig.atServers.filter(({ status }) => status === 0)];
  }
  const branchesOf = (requests: TextMessage[]): Set<string | undefined> =>
    new Set(requests.map((it) => /branch=([^;]+)/u.exec(it.first('via'))?.[1]));

  for (const seed of [1, 2, 3])
    it(`reaches its server once, rings on, and is cancelled at any peer (seed ${seed})`, () => {
      const [status, requests] = cancelledCall(siteWith({ numbers }, { seed }), 40_000);
      assert.equal(status, 487);
      assert.equal(requests.filter(({ method }) => method === 'INVITE').length, 1);
      assert.equal(branchesOf(requests).size, 1);
    });

  it('has the branch of the converted request while an older peer is in the cluster', () => {
    const [mixed, upgraded] = [true, false].map((hasOldPeer) => {
      const rig = siteWith({ numbers });
      if (hasOldPeer) announceLevel(rig.site.cluster, 'p3', oldestLevel);
      const [status, requests] = cancelledCall(rig, 200);
      assert.equal(status, 487);
      const invite = requests[0]!;
      const [, ...vias] = invite.all('via');
      // The carrier's Via is restored, because the peer has recorded the source in it.
      const via = vias
        .at(-1)!
        .replace(/;received=[^;]*/u, '')
        .replace(/;rport=\d+/u, ';rport');
      const converted = buildRequest({
        ...{ method: 'INVITE', uri: invite.uri, via, sentBy: '', branch: '', routes: [] },
        ...{ from: invite.first('from'), to: invite.first('to') },
        ...{ callId: invite.first('call-id'), sequence: invite.cseq },
      });
      return branchesOf(requests).has(branchOf(messageOf(converted)));
    });
    assert.deepEqual([mixed, upgraded], [true, false]);
  });
});

describe('the numbers of a trunk', () => {
  it('give an emergency number only the prefix, and leave a name and the account as they are', () => {
    const rig = siteWith({ numbers, credentials: { ...account, user: '02079460999' } });
    rig.carrier.needsPassword = false;
    rig.servers[0]!.user = '02079460999';
    for (const user of ['999', 'alice']) rig.establish(rig.callOut(0, user));
    const invites = rig.carrier.of('INVITE').map(({ message }) => message);
    assert.deepEqual(
      invites.map(({ uri }) => userOf(uri)),
      ['99%23999', 'alice'],
    );
    assert.equal(userOf(uriOf(invites[0]!.first('from'))), '02079460999');
  });

  it("are the carrier's own in a response of the peer", () => {
    const rig = siteWith({ numbers, limits: { callsMax: 1 } });
    rig.establish(rig.gateways[0]!.call(`sip:100@${publicAddressOf('UDP')}`));
    const call = rig.gateways[0]!.call(`sip:02079460123@${publicAddressOf('UDP')}`);
    rig.run(1_000);
    assert.equal(call.status, 486);
    assert.equal(userOf(uriOf(call.response!.first('to'))), '02079460123');
  });
});

describe('a trunk with an advertised name', () => {
  const name = '198.18.0.1';

  function advertisedSite(transport: 'UDP' | 'TCP'): TrunkSite {
    const rig = siteWith({ advertise: name }, { transport });
    rig.site.wire.listen(transport, `${name}:5060`, () => rig.site.sockets.get('p2')!.outer);
    return rig;
  }

  for (const transport of ['UDP', 'TCP'] as const)
    for (const isOutgoing of [true, false])
      it(`shows only that name in an ${isOutgoing ? 'outgoing' : 'incoming'} call over ${transport}`, () => {
        const rig = advertisedSite(transport);
        const call = isOutgoing ? rig.callOut() : rig.gateways[0]!.call(`sip:100@${name}`);
        const dialogs = rig.establish(call);
        for (const dialog of dialogs) assert.equal(rig.send(dialog, 'INVITE')?.status, 200);
        const [carrier, server] = isOutgoing ? dialogs.toReversed() : dialogs;
        carrier!.hangUp();
        rig.run(2_000);
        assert.deepEqual([carrier!.byeStatus, server!.endedBy], [200, 'remote-bye']);
        const hostOf = (value: string): string => /(?:@|sip:)([\d.]+:\d+)/u.exec(value)![1]!;
        const contacts = rig.atCarrier.flatMap((it) => it.all('contact')).map(hostOf);
        assert.deepEqual([...new Set(contacts)], [`${name}:5060`]);
        const routes = rig.atCarrier
          .find((it) => it.all('record-route').length > 0)!
          .all('record-route');
        assert.equal(hostOf(routes.at(isOutgoing ? 0 : -1)!), `${name}:5060`);
        const bye = rig.atServers.find(({ method }) => method === 'BYE')!;
        assert.match(bye.uri, /^sip:s\d-app@10\.0\.2\.\d:5080;transport=udp$/u);
      });

  for (const kind of ['is a strict router', 'ignores Record-Route'])
    it(`restores the server's Contact in the BYE of a carrier that ${kind}`, () => {
      const rig = advertisedSite('UDP');
      const call = rig.gateways[0]!.call(`sip:100@${name}`);
      rig.establish(call);
      const response = call.response!;
      const target = uriOf(response.first('contact'));
      const uris = [...response.all('record-route').map(uriOf).toReversed(), target];
      const [uri = '', ...routes] = kind === 'is a strict router' ? uris : [target];
      const headers = [
        `From: ${response.first('from')}`,
        `Call-ID: ${call.callId}`,
        ...routes.map((route) => `Route: <${route}>`),
      ];
      const destination = ['UDP', `${name}:5060`] as const;
      const bye = { method: 'BYE', uri, cseq: 2, to: response.first('to'), headers, destination };
      const { transactions } = rig.gateways[0]!;
      transactions.request(bye, transactions.newBranch(), () => undefined);
      rig.run(2_000);
      const received = rig.atServers.find(({ method }) => method === 'BYE')!;
      assert.match(received.uri, /^sip:s\d-app@10\.0\.2\.\d:5080;transport=udp$/u);
    });
});
