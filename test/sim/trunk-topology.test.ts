import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { leakIn } from '../scenarios/invariants/topology.ts';
import { account } from './site/account-carrier.ts';
import { publicAddressOf } from './site/peer-sockets.ts';
import { mediaKeys } from './site/simulated-engine.ts';
import { StatelessProxy } from './site/stateless-proxy.ts';
import { TextMessage, uriOf } from './site/text-message.ts';
import { TrunkSite, type TrunkSiteOptions } from './site/trunk-site.ts';

const hidden = { hideTopology: true };

/** Returns a site whose carrier demands no account. */
function siteWith(trunk: object, options: TrunkSiteOptions = {}): TrunkSite {
  const rig = new TrunkSite({ trunk, ...options });
  for (const gateway of rig.gateways) gateway.intercepts = undefined;
  return rig;
}

const callIn = (rig: TrunkSite, headers: string[] = []) =>
  rig.gateways[0]!.call('sip:+442079460000@example.com', undefined, { headers });
const leaksOf = (rig: TrunkSite) => rig.atCarrier.flatMap((it) => leakIn(it) ?? []);

/** Sends a text from a new socket, and returns what that socket receives. */
function sendFrom(rig: TrunkSite, address: string, to: string, lines: string[]): TextMessage[] {
  const received: TextMessage[] = [];
  const receive = (bytes: Buffer) => void received.push(new TextMessage(bytes));
  const endpoint = { name: 'socket', isRunning: true, receive };
  rig.site.wire.listen('UDP', address, () => endpoint);
  const text = [...lines, 'Max-Forwards: 70', 'Content-Length: 0', '', ''].join('\r\n');
  rig.site.wire.open(endpoint, 'UDP', address, to).send(Buffer.from(text));
  rig.run(1_000);
  return received;
}

/** Sends a request as Asterisk writes it. */
function sendAsServer(
  rig: TrunkSite,
  method: string,
  fromHost?: string,
  padding = '',
): TextMessage[] {
  const { address, proxy } = rig.servers[0]!;
  return sendFrom(rig, address, proxy, [
    `${method} sip:+442079460123@acme.trunk.invalid SIP/2.0`,
    `Via: SIP/2.0/UDP ${address};rport;branch=z9hG4bKPj0f8fad5b-d9cb-469f-a165-70867728950e`,
    `From: <sip:+442079460000@${fromHost ?? address.split(':')[0]}>;tag=1`,
    'To: <sip:+442079460123@acme.example>',
    `Contact: <sip:asterisk@${address}>`,
    'Call-ID: 7c9e6679-7425-40de-944b-e07fc1f90ae7',
    `CSeq: 23456 ${method}`,
    `X-Padding: x${padding}`,
  ]);
}

describe('a trunk with hideTopology', () => {
  for (const [before, after] of [
    [true, true],
    [true, false],
    [false, true],
  ])
    for (const direction of ['incoming', 'outgoing'])
      it(`keeps an ${direction} call while a reload takes the key from ${before} to ${after}`, () => {
        const rig = siteWith({ hideTopology: before });
        const ends = rig.establish(direction === 'incoming' ? callIn(rig) : rig.callOut());
        rig.configure({ hideTopology: after });
        for (const method of ['UPDATE', 'INVITE', 'INFO'])
          for (const end of ends) assert.equal(rig.send(end, method)?.status, 200);
        assert.equal(leaksOf(rig).length === 0, before && after, leaksOf(rig).join());
        assert.doesNotMatch(rig.atServers.map(({ head }) => head).join(), /;th=/u);
      });

  it('hides a record-routing proxy between two of its calls', () => {
    const rig = siteWith(hidden, { remoteServers: 1 });
    assert.ok(new StatelessProxy(rig.site, 's1', 'sip:+442079460123@203.0.113.2').isRunning);
    const ends = rig.establish(callIn(rig));
    for (const method of ['UPDATE', 'INVITE'])
      for (const end of ends) assert.equal(rig.send(end, method)?.status, 200);
    assert.deepEqual(leaksOf(rig), []);
  });

  it("returns the carrier's own Record-Routes", () => {
    const rig = siteWith(hidden);
    const own = ['<sip:203.0.113.1;lr>', '<sip:172.16.0.1;lr>'];
    const call = callIn(rig, [`Record-Route: ${own.join()}`]);
    rig.run(1_000);
    assert.deepEqual(call.response!.all('record-route').slice(1), own);
  });

  const routings: Record<string, (route: string, contact: string) => [string, string?]> = {
    'comes from an unlisted machine': (route, contact) => [contact, route],
    'has passed a strict router': (route, contact) => [route, contact],
    'has no Route': (_, contact) => [contact],
    "lacks the Contact's parameters": (route, contact) => [contact.split(';')[0]!, route],
    'has damaged seals': (route, contact) => [`${contact}x`, `${route}x`],
  };
  for (const [name, routing] of Object.entries(routings))
    it(`serves a re-INVITE that ${name}`, () => {
      const rig = siteWith(hidden);
      const call = callIn(rig);
      rig.establish(call);
      const first = (header: string) => call.response!.first(header);
      const [uri, route] = routing(uriOf(first('record-route')), uriOf(first('contact')));
      const source = name.includes('unlisted') ? '192.0.2.9:5060' : '203.0.113.9:5060';
      const responses = sendFrom(rig, source, publicAddressOf('UDP'), [
        `INVITE ${uri} SIP/2.0`,
        `Via: SIP/2.0/UDP ${source};branch=z9hG4bK2`,
        ...(route === undefined ? [] : [`Route: <${route}>`]),
        ...['From', 'To', 'Call-ID'].map((it) => `${it}: ${first(it.toLowerCase())}`),
        'CSeq: 2 INVITE',
      ]);
      assert.deepEqual(
        [responses.at(-1)?.status, responses.flatMap((it) => leakIn(it) ?? [])],
        [200, []],
      );
    });

  it("replaces a server's address in the headers that name a party, but not a third party's", () => {
    const rig = siteWith(hidden);
    const { address } = rig.servers[0]!;
    const headers = [`P-Asserted-Identity: <sip:1@${address}>`, `Warning: 399 ${address} "late"`];
    const [caller] = rig.establish(rig.callOut(0, '1', headers));
    for (const host of [address, '192.168.7.7'])
      rig.send(caller, 'REFER', [`Refer-To: <sip:2@${host}>`]);
    const targets = rig.atCarrier.flatMap((it) => it.all('refer-to'));
    assert.deepEqual(targets, [`<sip:2@${publicAddressOf('UDP')}>`, '<sip:2@192.168.7.7>']);
    assert.deepEqual(leaksOf(rig), []);
  });

  for (const transport of ['UDP', 'TCP'] as const)
    it(`gives a transfer or redirection to a server the transport of a ${transport} trunk`, () => {
      const rig = siteWith(hidden, { transport });
      const { address } = rig.servers[0]!;
      const parameter = transport === 'UDP' ? '' : ';transport=tcp';
      const shown = `sip:2@${publicAddressOf(transport)}${parameter}`;
      const [, callee] = rig.establish(callIn(rig));
      rig.send(callee, 'REFER', [`Refer-To: <sip:2@${address};user=phone;transport=tls?a=b>`]);
      const targets = rig.atCarrier.flatMap((it) => it.all('refer-to'));
      assert.deepEqual(targets, [`<${shown};user=phone?a=b>`]);
      const rejectionHeaders = [`Contact: sip:2@${address};q=0.5`];
      for (const server of rig.servers)
        server.behaviour = () => ({ rejection: 302, rejectionHeaders });
      const call = callIn(rig);
      rig.run(1_000);
      const contact = transport === 'UDP' ? shown : `<${shown}>`;
      assert.equal(call.response?.first('contact'), `${contact};q=0.5`);
    });

  it('hides a URI within the target of a transfer without adding brackets', () => {
    const rig = siteWith(hidden, { transport: 'TCP' });
    const [{ address }, shown] = [rig.servers[0]!, publicAddressOf('TCP')];
    const [, callee] = rig.establish(callIn(rig));
    const target = `<sip:vm@${address};target=sip:2@${address};transport=udp;cause=486>`;
    rig.send(callee, 'REFER', [`Refer-To: ${target}`]);
    assert.deepEqual(
      rig.atCarrier.flatMap((it) => it.all('refer-to')),
      [`<sip:vm@${shown};transport=tcp;target=sip:2@${shown};cause=486>`],
    );
  });

  it('hides a server that registers, and gives it its own Contact back', () => {
    const rig = siteWith(hidden);
    for (const gateway of rig.gateways)
      gateway.reply = (request) => ({ headers: [`Contact: ${request.first('contact')}`] });
    const response = sendAsServer(rig, 'REGISTER').find(({ status }) => status === 200);
    assert.equal(response?.first('contact'), `<sip:asterisk@${rig.servers[0]!.address}>`);
    assert.deepEqual(leaksOf(rig), []);
  });

  for (const [name, trunk, fromHost] of [
    ['a plain trunk', {}, 'example.com'],
    ["a server's address in From", {}, undefined],
    ['an advertised name', { advertise: 'sbc.example.com' }, 'example.com'],
    [
      'an account',
      { credentials: account, numbers: { country: 'GB', format: 'national' } },
      undefined,
    ],
  ] as const)
    it(`gets no larger INVITE with ${name}`, () => {
      const [plain, sealed] = [trunk, { ...trunk, ...hidden }].map((keys) => {
        const rig = siteWith(keys);
        sendAsServer(rig, 'INVITE', fromHost);
        return rig.atCarrier[0]!.head;
      });
      assert.ok(sealed!.length <= plain!.length, `${sealed!.length} instead of ${plain!.length}`);
    });

  it('gets compact header names if only they keep an INVITE within 1,300 bytes', () => {
    const keys = { sip: { useIpLoadBalancerAddressInViaHeaders: false } };
    const sizeOf = (hideTopology: boolean, paddingBytes: number) => {
      const rig = siteWith({ hideTopology }, { keys });
      sendAsServer(rig, 'INVITE', undefined, 'x'.repeat(paddingBytes));
      return rig.atCarrier[0]!.head.length + 4;
    };
    const room = 1_300 - sizeOf(true, 0);
    assert.equal(sizeOf(true, room), 1_300);
    assert.ok(sizeOf(true, room + 1) < 1_300);
    assert.ok(sizeOf(true, 1_300 - sizeOf(false, 0)) <= 1_300);
  });
});

describe('the inside stays hidden', () => {
  const ownPeer = { serverSpread: 'fixed' } as const;
  const viaTrunk = (rig: TrunkSite) => [`Route: <sip:${rig.servers[0]!.proxy};lr;trunk=acme>`];

  function converse(rig: TrunkSite, uri: string, options: object = {}): void {
    const ends = rig.establish(rig.servers[0]!.call(uri, undefined, options));
    for (const method of ['UPDATE', 'INVITE'])
      for (const end of ends) assert.equal(rig.send(end, method)?.status, 200);
    assert.deepEqual(leaksOf(rig), []);
  }

  for (const host of ['10.0.1.1:5070', '10.0.2.1'])
    it(`if a server dials a number at ${host}`, () => {
      const rig = siteWith(hidden, ownPeer);
      const headers = [`Call-Info: <sip:${host}>`, `Diversion: <sip:1,2@${host}>`];
      converse(rig, `sip:1@${host}`, { headers: [...viaTrunk(rig), ...headers] });
    });

  it('if a server dials a sealed Contact through the trunk', () => {
    const rig = siteWith(hidden, ownPeer);
    const call = callIn(rig);
    rig.establish(call);
    converse(rig, uriOf(call.response!.first('contact')), { headers: viaTrunk(rig) });
  });

  it('from a host to which the carrier redirects a call', () => {
    const rig = siteWith(hidden, ownPeer);
    const rejectionHeaders = ['Contact: <sip:1@198.18.0.9>'];
    for (const it of rig.gateways) it.behaviour = () => ({ rejection: 302, rejectionHeaders });
    const far = rig.site.client('far', 'UDP', '198.18.0.9:5060');
    far.behaviour = () => ({ ringMs: 100 });
    far.admits = (it) => rig.atCarrier.push(it) > 0;
    rig.gateways.push(far);
    const options = { to: 'sip:1@acme.example', headers: viaTrunk(rig) };
    const first = rig.servers[0]!.call(options.to, undefined, options);
    rig.run(2_000);
    converse(rig, uriOf(first.response!.first('contact')), options);
  });

  it('from an address of two trunks', () => {
    const others = [{ name: 'other', advertise: 'b.example.com', sources: ['203.0.113.0/24'] }];
    converse(siteWith(hidden, { others }), 'sip:1@203.0.113.1');
  });

  it('from a trunk that registers at a server', () => {
    const rig = siteWith(hidden, { transport: 'TCP' });
    for (const it of rig.servers)
      it.reply = (request) => ({ headers: request.all('path').map((path) => `Path: ${path}`) });
    const options = { to: 'sip:pbx@example.com', headers: ['Supported: path'] };
    rig.gateways[0]!.send('REGISTER', 'sip:example.com', options, () => undefined);
    rig.run(1_000);
    const register = rig.atServers[0]!;
    converse(rig, uriOf(register.first('contact')), {
      headers: [`Route: ${register.first('path')}`],
    });
  });

  it("if a server responds with its dialog's route set", () => {
    const rig = siteWith(hidden);
    const [caller, callee] = rig.establish(callIn(rig));
    const headers = callee.invite!.message.all('record-route').map((it) => `Record-Route: ${it}`);
    for (const it of rig.servers) it.reply = () => ({ headers });
    const own = 'Record-Route: <sip:203.0.113.1;lr>, <sip:203.0.113.2;lr>';
    assert.equal(leakIn(rig.send(caller, 'UPDATE', [own])!), undefined);
  });

  it("without a change of the carrier's own private address", () => {
    const rig = siteWith({ ...hidden, domain: '172.20.0.1' });
    sendAsServer(rig, 'REGISTER', '172.20.0.1');
    assert.match(rig.atCarrier[0]!.first('from'), /@172\.20\.0\.1>/u);
  });
});

describe('header removal', () => {
  for (const [changes, keys, isInResponses] of [
    [{ remove: ['X-Secret'] }, {}, false],
    [{ remove: ['X-Secret'] }, hidden, true],
    [{ remove: ['X-Secret'], removeFromResponses: true }, {}, true],
    [{ remove: ['x-s*'] }, {}, true],
    [{ remove: ['x-s*'], removeFromResponses: false }, hidden, false],
  ] as const)
    it(`${isInResponses ? 'covers' : 'spares'} responses with ${JSON.stringify({ ...changes, ...keys })}`, () => {
      const rig = siteWith({ ...keys, incomingHeaders: changes, outgoingHeaders: changes });
      const headers = ['X-Secret: 1', 'X-Other: 2'];
      for (const agent of [...rig.gateways, ...rig.servers]) agent.reply = () => ({ headers });
      for (const end of rig.establish(callIn(rig))) {
        const response = rig.send(end, 'INFO', headers)!;
        assert.deepEqual(
          [response.first('x-secret'), response.first('x-other')],
          [isInResponses ? '' : '1', '2'],
        );
      }
      const requests = [...rig.atServers, ...rig.atCarrier].filter(({ status }) => status === 0);
      assert.deepEqual(
        requests.flatMap((it) => it.all('x-secret')),
        [],
      );
      assert.equal(rig.atServers[0]!.first('x-sailring-trunk'), 'acme');
    });
});

it('hides the SDP of an answer that a dead engine cannot rewrite', () => {
  const rig = siteWith(hidden, { engines: 1, keys: { media: mediaKeys(1) } });
  const call = callIn(rig);
  rig.run(200);
  rig.site.engines[0]!.crash();
  const [caller] = rig.establish(call);
  assert.match(caller.remoteSdp!, /^c=IN IP4 192\.0\.2\.0\r$/mu);
  assert.deepEqual(
    rig.atCarrier.flatMap((it) => leakIn(it, true) ?? []),
    [],
  );
});
