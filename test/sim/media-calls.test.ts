import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { textOf } from '../../src/proxy/media/ng-codec.ts';
import type { ConfigKeys } from '../../src/testing/configs.ts';
import { MediaSite } from './site/media-site.ts';
import { endpointOf, protocolOf } from './site/sdp.ts';
import type { Behaviour, StrictAgent } from './site/strict-agent.ts';
import { destinationOf, TextMessage, uriOf } from './site/text-message.ts';

/* Tests the course of anchored calls, where the scenario suite does not reach. */

const anchored = /^rtp-\d(?:,rtp-2)?$/u;
const uri = 'sip:user@example.com';

/** Changes the messages that a user agent receives. */
function editReceived(agent: StrictAgent, edit: (text: string) => string): void {
  const receive = agent.receive.bind(agent);
  agent.receive = (bytes, channel) => receive(Buffer.from(edit(bytes.toString())), channel);
}

describe('while the engine is slow', () => {
  function slowSite(): [MediaSite, StrictAgent] {
    const media = new MediaSite({}, { serverTransport: 'TCP', peers: 1 });
    for (const engine of media.engines) engine.delayMs = 100;
    return [media, media.site.client('caller', 'TCP')];
  }

  it('a CANCEL does not overtake its INVITE', () => {
    const [media, caller] = slowSite();
    media.behaviour = () => ({});
    let invite = '';
    caller.transactions.onSend = (bytes) => (invite ||= bytes.toString());
    const call = caller.call(uri);
    const cancel = invite
      .replaceAll('INVITE', 'CANCEL')
      .replace(/Content-Type[^]*/u, 'Content-Length: 0\r\n\r\n');
    caller.transactions.pool.to('TCP', caller.proxy).send(Buffer.from(cancel));
    media.finish([], 1_000);
    assert.equal(call.status, 487);
    assert.deepEqual(
      media.atServers.map(({ method }) => method),
      ['INVITE', 'CANCEL', 'ACK'],
    );
  });

  it('later requests and responses do not overtake those of a re-INVITE', () => {
    const [media, caller] = slowSite();
    const call = media.call(caller);
    media.run(1_000);
    const [methods, responded] = [['INVITE', 'INFO', 'NOTIFY'], new Set<string>()];
    media.atServers.length = 0;
    for (const method of methods)
      media
        .dialogsOf(call)[0]
        .send(method, [], (status) => status === 200 && responded.add(method));
    media.run(1_000);
    assert.deepEqual(
      media.atServers.map(({ method }) => method),
      [...methods, 'ACK'],
    );
    assert.deepEqual([...responded], methods);
  });
});

describe('the key `media` decides what a callee is offered', () => {
  const trunk = (media: string): ConfigKeys => ({
    trunks: [{ name: 'acme', sources: ['203.0.113.1'], gateways: ['203.0.113.1'], media }],
  });
  const listener = (media: string): ConfigKeys => ({
    sip: { listeners: [{ transport: 'udp', media }] },
  });
  const pool = (media: string): ConfigKeys => ({ pools: { default: { media } } });
  const cases: Record<string, [keys: ConfigKeys, toServer: string, toGateway: string]> = {
    'by default': [{}, 'RTP/AVP', 'RTP/AVP'],
    'srtp on a trunk': [trunk('srtp'), 'RTP/AVP', 'RTP/SAVP'],
    'webrtc on a listener': [listener('webrtc'), 'RTP/AVP', 'UDP/TLS/RTP/SAVPF'],
    'srtp on a pool': [pool('srtp'), 'RTP/SAVP', 'RTP/AVP'],
    'none on a trunk': [trunk('none'), 'direct', 'direct'],
    'none on a listener': [listener('none'), 'direct', 'direct'],
    'none on a pool': [{ ...pool('none'), ...trunk('srtp') }, 'direct', 'direct'],
    'a trunk takes precedence over its listener': [
      { ...listener('none'), ...trunk('srtp') },
      'RTP/AVP',
      'RTP/SAVP',
    ],
  };
  for (const [name, [keys, ...expected]] of Object.entries(cases)) {
    it(name, () => {
      const media = new MediaSite(keys);
      const host = 'trunks' in keys ? 'acme.trunk.invalid' : media.gateway.address;
      const calls = [media.call(media.gateway), media.call(media.servers[0], `sip:user@${host}`)];
      const offered = (): unknown[] =>
        calls.map((call) =>
          anchored.test(media.pathOf(call))
            ? protocolOf(media.dialogsOf(call)[1].remoteSdp)
            : media.pathOf(call),
        );
      assert.deepEqual(offered(), expected);
      media.reInvite(calls);
      assert.deepEqual(offered(), expected);
      media.finish(calls);
    });
  }

  it('a WebSocket client keeps WebRTC, and its server RTP', () => {
    const media = new MediaSite();
    const call = media.call(media.site.client('browser', 'WS'));
    media.reInvite([call]);
    assert.deepEqual(
      media.dialogsOf(call).map(({ remoteSdp }) => protocolOf(remoteSdp)),
      ['UDP/TLS/RTP/SAVPF', 'RTP/AVP'],
    );
  });
});

/** Returns what the offers and answers of the party on one side have in a member, without repetitions. */
function sentBy({ engines }: MediaSite, side: string, member: string): string[] {
  const commands = engines.flatMap((it) => it.commands).filter((it) => 'sdp' in it);
  const own = commands.filter((it) =>
    textOf(it[textOf(it['command']) === 'offer' ? 'from-tag' : 'to-tag']).endsWith(side),
  );
  return [...new Set(own.map((it) => [it[member] ?? []].flat().map(textOf).join(' ')))].sort();
}

it('a call with a re-INVITE from each party takes eight commands', () => {
  const media = new MediaSite();
  const call = media.call();
  media.reInvite([call]);
  media.finish([call]);
  assert.equal(
    media.engines.flatMap(({ commands }) => commands.map((it) => textOf(it['command']))).join(' '),
    'offer answer offer answer offer answer query delete',
  );
});

it('the mediaOptions of a trunk and its listener apply to all its SDPs, through any peer', () => {
  const mediaOptions = { interface: 'link', asymmetric: true, flags: ['record-call', 'ptime=30'] };
  const media = new MediaSite({
    sip: {
      listeners: [{ transport: 'udp', mediaOptions: { followSource: true, asymmetric: false } }],
    },
    trunks: [{ name: 'acme', sources: ['203.0.113.1'], gateways: ['203.0.113.1'], mediaOptions }],
  });
  const calls = [
    media.call(media.gateway),
    media.call(media.servers[0], 'sip:user@acme.trunk.invalid'),
  ];
  for (let round = 0; round < 5; round++) media.reInvite(calls);
  const [common, last] = ['trust-address port-latching', 'allow-asymmetric-codecs record-call'];
  assert.deepEqual(
    ['outside', 'inside'].map((side) =>
      ['flags', 'direction', 'ptime'].flatMap((it) => sentBy(media, side, it)),
    ),
    [
      [`${common} asymmetric media-handover ${last}`, '', 'link private', '30'],
      [`${common} ${last}`, '', 'private link', '30'],
    ],
  );
  const { engines } = media.site.cluster.peer('p1').core.features.media.status!;
  assert.deepEqual(engines[0]!.missingInterfaces, ['link']);
});

describe('the address to which an engine first sends the media of a carrier', () => {
  const cases: [written: string, flags: string[], expected: string][] = [
    ['192.168.1.5', [], '203.0.113.1'],
    ['192.168.1.5', ['trust-address'], '192.168.1.5'],
    ['198.51.100.7', [], '198.51.100.7'],
    ['0.0.0.0', [], '0.0.0.0'],
  ];
  for (const [written, flags, expected] of cases)
    it(`is ${expected} for ${[written, ...flags].join(' with ')}`, () => {
      const acme = { name: 'acme', sources: ['203.0.113.1'], gateways: ['203.0.113.1'] };
      const media = new MediaSite({ trunks: [{ ...acme, mediaOptions: { flags } }] });
      media.gateway.mediaAddress = written;
      const calls = [
        media.call(media.gateway),
        media.call(media.servers[0], 'sip:user@acme.trunk.invalid'),
      ];
      for (let round = 0; round < 5; round++) media.reInvite(calls);
      const addresses = sentBy(media, 'outside', 'sdp').map(
        (sdp) => endpointOf(sdp)!.split(':')[0],
      );
      assert.deepEqual(new Set(addresses), new Set([expected]));
    });
});

for (const [setting, count] of [
  [undefined, 1],
  ['rtp', 0],
  ['srtp', 0],
] as const)
  it(`a server's SRTP offer to a trunk with media: ${setting} causes ${count} warnings`, () => {
    const acme = { name: 'acme', sources: ['203.0.113.1'], gateways: ['203.0.113.1'] };
    const media = new MediaSite({ trunks: [{ ...acme, media: setting }] });
    media.servers[0]!.mediaProtocol = 'RTP/SAVP';
    media.call(media.servers[0], 'sip:user@acme.trunk.invalid');
    assert.equal(media.count('media_sessions', 'decrypted'), count);
  });

describe('the session of an INVITE', () => {
  it('outlasts a challenge briefly, and its end does not affect the INVITE with credentials', () => {
    const media = new MediaSite();
    media.behaviour = (request) =>
      request.first('authorization') === '' ? { rejection: 401 } : { ringMs: 10 };
    const [challenged] = media.calls(2);
    assert.equal(media.sessionCount, 2);
    const call = media.phone.call(uri, challenged!.response);
    media.run(4_000);
    assert.equal(media.sessionCount, 1);
    assert.match(media.pathOf(call), anchored);
    media.finish([call]);
  });

  for (const first of [{ rejection: 503 }, { isSilent: true }]) {
    it(`serves all attempts if the first server ${first.isSilent ? 'is silent' : 'sends 503'}`, () => {
      const media = new MediaSite();
      media.servers[0]!.behaviour = () => first;
      const calls = media.calls();
      media.run(10_000);
      assert.ok(media.atServers.filter(({ method }) => method === 'INVITE').length > calls.length);
      assert.match(media.pathsOf(calls), anchored);
      assert.equal(media.engines.flatMap(({ history }) => history).length, calls.length);
      media.finish(calls);
    });
  }

  it('ends at once when all attempts have failed', () => {
    const media = new MediaSite();
    media.behaviour = () => ({ rejection: 503 });
    assert.ok(media.call().status! >= 500);
    media.finish([]);
  });

  for (const isLost of [false, true]) {
    it(`ends with the peer's own rejection${isLost ? ', and returns if a retransmission is admitted' : ''}`, async () => {
      const media = new MediaSite();
      const setServers = async (status: 'draining' | 'enabled'): Promise<void> => {
        for (const name of media.site.servers.keys())
          await media.site.cluster.peer('p1').core.state.setInstance(name, { status });
        media.run(1_000);
      };
      await setServers('draining');
      media.phone.admits = () => !isLost;
      const calls = media.calls();
      assert.equal(media.count('media_sessions', 'created'), calls.length);
      media.finish([]);
      if (!isLost) return assert.ok(calls.every(({ status }) => status === 500));
      await setServers('enabled');
      media.phone.admits = () => true;
      media.run(4_000);
      assert.match(media.pathsOf(calls), anchored);
      media.finish(calls);
    });
  }

  it('ends after a CANCEL without a 487, even if a slow engine has a copy of it', () => {
    const media = new MediaSite();
    media.behaviour = () => ({});
    media.engines[0].freeze(1_000);
    const calls = media.calls();
    media.run(3_000);
    assert.ok(media.sessionCount > calls.length);
    for (const server of media.servers) {
      server.crash();
      server.start();
    }
    for (const call of calls) call.cancel();
    media.finish([], 40_000);
  });

  it('ends if no response ever arrives', () => {
    const media = new MediaSite();
    media.behaviour = () => ({ isSilent: true });
    media.call();
    media.call(media.servers[0], `sip:user@${media.gateway.address}`);
    assert.equal(media.sessionCount, 2);
    media.finish([], 70_000);
  });

  it('stays while the call rings for a minute and another peer holds a copy', () => {
    const media = new MediaSite();
    media.behaviour = () => ({ ringMs: 60_000 });
    media.phone.admits = () => false;
    const calls = media.calls();
    media.run(2_000);
    media.phone.admits = () => true;
    media.run(60_000);
    assert.ok(media.count('media_sessions', 'created') > calls.length);
    assert.match(media.pathsOf(calls), anchored);
    media.finish(calls);
  });
});

describe('an `ma` parameter has no effect on the engines', () => {
  const forgeries: Record<string, (own: string, other: string) => string> = {
    'with a wrong signature': (own) => own.replace(/^[^~]+/u, 'AAAAAAAAAAA'),
    'with another profile': (own) => own.replace(/rr0~/u, 'rs0~'),
    'of another call': (_, other) => other,
    'that is malformed': () => '~~!~',
  };
  for (const [name, forge] of Object.entries(forgeries)) {
    it(name, () => {
      const media = new MediaSite();
      const pattern = /(?<=;ma=)[^;>]+/gu;
      const [other] = media.call().response!.first('record-route').match(pattern)!;
      editReceived(media.phone, (text) => text.replaceAll(pattern, (own) => forge(own, other)));
      const [caller] = media.dialogsOf(media.call());
      const sessions = (): unknown => structuredClone(media.engines.map(({ history }) => history));
      const before = sessions();
      caller.send('INVITE', [], () => undefined);
      media.run();
      caller.hangUp();
      media.run();
      assert.deepEqual(sessions(), before);
    });
  }
});

/** Turns a server into a stateless proxy, which sends new calls back through the cluster to one address. */
function actAsProxy(server: StrictAgent, target: string, recordsRoute: boolean): void {
  const receive = server.receive.bind(server);
  const { address, proxy, transactions } = server;
  server.receive = (bytes, channel) => {
    const message = new TextMessage(bytes);
    if (message.method === 'OPTIONS') return receive(bytes, channel);
    const [start = '', ...all] = bytes.toString().split('\r\n');
    const lines = all.filter((line) => !(/^(?:Via|Route):/u.test(line) && line.includes(address)));
    const rest = new TextMessage(Buffer.from([start, ...lines].join('\r\n')));
    const send = (to: string, ...top: string[]): void =>
      transactions.pool.to('UDP', to).send(Buffer.from([...top, ...lines].join('\r\n')));
    if (message.status > 0) return send(rest.via.hasRport ? proxy : rest.via.sentBy, start);
    const via = `Via: SIP/2.0/UDP ${address};branch=${message.via.branch}-proxy`;
    const [route] = rest.all('route');
    if (message.tag('to') !== undefined)
      return send(route === undefined ? proxy : destinationOf(uriOf(route))[1], start, via);
    send(
      proxy,
      `${message.method} sip:user@${target} SIP/2.0`,
      via,
      ...(recordsRoute ? [`Record-Route: <sip:${address};lr>`] : []),
    );
  };
}

for (const recordsRoute of [true, false]) {
  it(`a call through a proxy ${recordsRoute ? 'with' : 'without'} Record-Route passes two sessions`, () => {
    const media = new MediaSite();
    for (const server of media.servers) actAsProxy(server, media.gateway.address, recordsRoute);
    const calls = media.calls();
    assert.match(media.pathsOf(calls), anchored);
    media.reInvite(calls);
    assert.match(media.pathsOf(calls), anchored);
    assert.equal(media.sessionCount, 2 * calls.length);
    media.finish(calls);
  });
}

it('1,000 calls with cancellations, failures and packet loss leave no session', () => {
  const media = new MediaSite({}, { seed: Number(process.env['SAILRING_SEED'] ?? 1) });
  const { wire, cluster } = media.site;
  const behaviours: Behaviour[] = [
    { ringMs: 10 },
    { ringMs: 200 },
    {},
    { rejection: 486 },
    { rejection: 401 },
  ];
  media.behaviour = (request) => behaviours[Number(request.first('x-behaviour'))]!;
  wire.weather = { loss: 0.05, latencyMsMin: 1, latencyMsMax: 20 };
  for (const engine of media.engines) engine.loss = 0.05;
  const calls = Array.from({ length: 1_000 }, (_, at) => {
    const options = { headers: [`X-Behaviour: ${at % behaviours.length}`] };
    const call =
      at % 3 === 0
        ? media.servers[at % 2]!.call(`sip:user@${media.gateway.address}`, undefined, options)
        : media.phone.call(uri, undefined, options);
    cluster.clock.after(600 * cluster.random(), () => {
      call.cancel();
      for (const dialog of call.dialogs.values()) dialog.hangUp();
    });
    media.run(20);
    return call;
  });
  media.finish([], 70_000);
  for (const expected of [200, 401, 486, 487])
    assert.ok(
      calls.filter(({ status }) => status === expected).length > 100,
      `few calls got ${expected}`,
    );
  assert.ok(media.engines.flatMap(({ history }) => history).length >= calls.length);
});

it('a client on a connection is offered the address family of its Contact', () => {
  const media = new MediaSite();
  const options = { to: uri, headers: ['Supported: path'] };
  media.site.client('callee', 'TCP').send('REGISTER', 'sip:example.com', options, () => undefined);
  media.run();
  const headers = media.atServers[0]!.all('path').map((path) => `Route: ${path}`);
  const families = ['[2001:db8::5]:5060', '192.168.1.5', 'abc.invalid'].map((host) => {
    const { callId } = media.servers[0]!.call(`sip:user@${host}`, undefined, { headers });
    media.run();
    const commands = media.engines.flatMap((engine) => engine.commands);
    return textOf(commands.find((it) => textOf(it['call-id']) === callId)?.['address-family']);
  });
  assert.deepEqual(families, ['IP6', 'IP4', 'IP4']);
});
