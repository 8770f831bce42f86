import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ConfigKeys } from '../../src/testing/configs.ts';
import { rulesOf } from '../protocol/dcr/request.ts';
import { account } from './site/account-carrier.ts';
import { internalAddress } from './site/site.ts';
import type { Call, StrictAgent } from './site/strict-agent.ts';
import { uriOf, type TextMessage } from './site/text-message.ts';
import { registering, TrunkSite, type TrunkSiteOptions } from './site/trunk-site.ts';

/* Tests outbound routes, fallback trunks, and several accounts at one carrier. */

const london = '+442079460123';
const outbound = [{ prefixes: ['+44'], trunks: ['acme', 'globex'] }, { trunks: ['globex'] }];
const withoutAccount = { credentials: undefined, register: undefined, gateways: ['203.0.113.1'] };

/** Lets gateways respond to the first INVITE with 302. */
function redirectOnce(gateways: StrictAgent[], contact: string): void {
  let callId: string | undefined;
  for (const gateway of gateways)
    gateway.intercepts = (message, channel) => {
      if (
        message.method !== 'INVITE' ||
        message.first('call-id') !== (callId ??= message.first('call-id'))
      )
        return false;
      const { transactions } = gateway;
      const headers = [`Contact: <${contact}>`];
      transactions.respond(transactions.accept(message, channel), 302, 'gw', headers);
      return true;
    };
}

/** Adds the carrier `globex`, which wants American numbers and no account. */
class TwoCarriers extends TrunkSite {
  readonly globex: StrictAgent;
  readonly atGlobex: TextMessage[] = [];

  constructor(
    acme = {},
    globex = {},
    keys: ConfigKeys = { outbound },
    options: TrunkSiteOptions = {},
  ) {
    const addresses = {
      sources: ['198.51.100.9'],
      gateways: ['198.51.100.9'],
      domain: 'globex.example',
    };
    const other = {
      name: 'globex',
      ...addresses,
      probeIntervalMs: 0,
      numbers: { country: 'US', format: 'national' },
      ...globex,
    };
    const trunk = { ...registering, numbers: { country: 'GB', format: 'national' }, ...acme };
    const sip = { country: 'US' as const, ...keys.sip, aliases: [internalAddress] };
    super({ trunk, others: [other], keys: { ...keys, sip }, ...options });
    this.carrier.needsRegistration = false;
    this.globex = this.site.carrier('globex.example', 'UDP', ['gw9'], ['198.51.100.9'])[0]!;
    this.globex.behaviour = () => ({ ringMs: 500 });
    this.globex.admits = (message) => this.atGlobex.push(message) > 0;
  }

  dial(user: string, host = this.servers[0]!.proxy, headers: string[] = []): Call {
    const call = this.servers[0]!.call(`sip:${user}@${host}`, undefined, { headers });
    this.run(9_000);
    return call;
  }

  /** Returns who has answered a call, or else its status. */
  fateOf({ callId, status }: Call): string | number | undefined {
    const has = (agents: StrictAgent[]): boolean =>
      agents.some(({ received }) => received.some((it) => it.callId === callId && it.wasAnswered));
    if (has([this.globex])) return 'globex';
    if (has(this.gateways)) return 'acme';
    return has(this.servers) ? 'server' : status;
  }

  get outgoingCalls(): number[] {
    return this.site.cluster
      .peer('p2')
      .core.features.trunks.monitor.status.map((it) => it.outgoing!.calls);
  }
}

describe("a server's call to the peer's address", () => {
  const keys = {
    outbound: [
      ...outbound,
      { prefixes: ['+44800', '150'], trunks: ['globex'] },
      { prefixes: ['+44161', '110', '119'], trunks: [] },
    ],
    sip: { emergencyNumbers: ['933'] },
  };
  const fates = {
    ...{
      [london]: 'acme',
      '011442079460123': 'acme',
      '7735550123': 'globex',
      '442079460123': 'acme',
      '+12025550123': 'globex',
    },
    ...{ '+448001234567': 'globex', '+441614960000': 'server', alice: 'server', '4401': 'server' },
    ...{ '150': 'globex', '999': 'acme', '911': 'globex', '933': 'globex', '110': 'server' },
    '11987654321': 'globex',
  };
  it('takes the route with the longest prefix, unless it is for a name or an extension', () => {
    const rig = new TwoCarriers({}, {}, keys);
    const found = Object.keys(fates).map((user) => [user, rig.fateOf(rig.dial(user))]);
    assert.deepEqual(Object.fromEntries(found), fates);
  });

  it('stays in the cluster if a rule selects its pool', () => {
    const rule = '<header name="X-Pool" return="request.X-Pool"><exist/></header>';
    const rules = rulesOf(
      `<user-centric-rules><sip-pools>${rule}</sip-pools></user-centric-rules>`,
    );
    const rig = new TwoCarriers(
      {},
      {},
      { outbound, pools: { blue: { fallback: 'default' } } },
      { rules },
    );
    assert.deepEqual(
      [['X-Pool: blue'], []].map((it) => rig.fateOf(rig.dial(london, undefined, it))),
      ['server', 'acme'],
    );
    assert.equal(rig.fateOf(rig.dial('911', undefined, ['X-Pool: blue'])), 'globex');
    // The CANCEL and the ACK lack the header.
    for (const agent of [...rig.servers, ...rig.gateways]) agent.behaviour = () => ({});
    for (const headers of [['X-Pool: blue'], []]) {
      rig.atCarrier.length = 0;
      const calls = Array.from({ length: 6 }, () => rig.dial(london, undefined, headers));
      for (const call of calls) call.cancel();
      rig.run(9_000);
      assert.deepEqual(new Set(calls.map(({ status }) => status)), new Set([487]));
      const hasLeft = rig.atCarrier.some(({ method }) => method !== 'REGISTER');
      assert.equal(hasLeft, headers.length === 0);
    }
  });

  it('can be cancelled through any peer after a reload has removed its route', () => {
    const routes = [...outbound];
    const rig = new TwoCarriers({}, {}, { outbound: routes });
    for (const gateway of rig.gateways) gateway.behaviour = () => ({});
    const calls = Array.from({ length: 6 }, () => rig.dial(london));
    routes.splice(0, 2, { prefixes: ['+1'], trunks: ['globex'] });
    rig.configure(registering);
    for (const call of calls) call.cancel();
    rig.run(9_000);
    assert.deepEqual(new Set(calls.map(({ status }) => status)), new Set([487]));
  });

  it("shows the carrier its own domain in To, although that lacks the peer's port", () => {
    const rig = new TwoCarriers();
    const { proxy } = rig.servers[0]!;
    const to = `sip:+12025550123@${proxy.split(':')[0]}`;
    rig.servers[0]!.call(`sip:+12025550123@${proxy}`, undefined, { to });
    rig.run(1_000);
    assert.equal(uriOf(rig.atGlobex[0]!.first('to')), 'sip:2025550123@globex.example');
  });
});

it('a foreign trunk takes neither national numbers nor 911 from a default trunk without numbers', () => {
  const routes = [{ prefixes: ['+52'], trunks: ['acme'] }, { trunks: ['globex'] }];
  const mexico = { numbers: { country: 'MX' } };
  const rig = new TwoCarriers(mexico, { numbers: undefined }, { outbound: routes });
  assert.deepEqual(
    ['5595550123', '911', '+525595550123'].map((user) => rig.fateOf(rig.dial(user))),
    ['globex', 'globex', 'acme'],
  );
});

for (const [fault, globex] of Object.entries({
  'has no DNS record': { gateways: ['nowhere.example'] },
  'rejects connections': { transport: 'tcp' },
  'is dead': { gateways: ['198.51.100.77'] },
}))
  it(`an emergency call keeps waiting after progressMs if the next trunk ${fault}`, () => {
    const probed = { probeIntervalMs: 5_000 };
    const gateways = ['203.0.113.1', '203.0.113.77'];
    const acme = { ...withoutAccount, ...probed, gateways, failover: { progressMs: 3_000 } };
    const rig = new TwoCarriers(acme, { ...globex, ...probed });
    rig.carrier.needsPassword = false;
    rig.gateways[0]!.behaviour = () => ({ delayMs: 5_000, ringMs: 10 });
    for (const { core } of rig.site.cluster.running)
      core.features.trunks.startProbes(core.sip.options!);
    rig.run(30_000);
    assert.equal(rig.fateOf(rig.dial('999')), 'acme');
  });

for (const [prefix, sent] of [
  ['9', '9911'],
  ['1', '911'],
  ['011', '911'],
])
  it(`911 becomes ${sent} on an American trunk with the prefix ${prefix}`, () => {
    const rig = new TwoCarriers({}, { numbers: { country: 'US', format: 'national', prefix } });
    rig.dial('911');
    assert.equal(rig.atGlobex[0]!.uri, `sip:${sent}@globex.example`);
  });

it("a transfer's target is converted only if the carrier is to call it", () => {
  const rig = new TwoCarriers();
  const [dialog] = rig.dial('+12025550123').dialogs.values();
  const targets = [rig.servers[0]!.proxy, 'globex.example', 'meet.example'].map((host) => {
    rig.send(dialog!, 'REFER', [`Refer-To: <sip:+12025550199@${host}>`]);
    return uriOf(rig.atGlobex.at(-1)!.first('refer-to'));
  });
  const national = 'sip:2025550199@globex.example';
  assert.deepEqual(targets, [national, national, 'sip:+12025550199@meet.example']);
  rig.send(dialog!, 'REFER', [`Refer-To: <sip:%2B1-202-555-0199@${rig.servers[0]!.proxy}>`]);
  assert.equal(uriOf(rig.atGlobex.at(-1)!.first('refer-to')), national);
  const own = `sip:alice@${rig.servers[0]!.proxy}`;
  rig.send(dialog!, 'REFER', [`Refer-To: <${own}>`]);
  assert.equal(uriOf(rig.atGlobex.at(-1)!.first('refer-to')), own);
});

describe('a server that follows a redirection', () => {
  const follow = (rig: TwoCarriers, host: string, headers: string[] = []): Call => {
    const contact = uriOf(rig.dial(london, host, headers).response!.first('contact'));
    const call = rig.servers[0]!.call(contact, undefined, { to: `sip:${london}@${host}`, headers });
    rig.run(5_000);
    return call;
  };

  it('sends a trunk without sources the number in its format, and no trunk.invalid', () => {
    const rig = new TwoCarriers({}, { sources: [] });
    redirectOnce([rig.globex], 'sip:2025550124@globex.example');
    const { callId, status } = follow(rig, 'globex.trunk.invalid');
    const seen = rig.atGlobex.filter((it) => it.first('call-id') === callId);
    assert.deepEqual([status, seen[0]!.uri], [200, 'sip:2025550124@globex.example']);
    assert.deepEqual(
      [...new Set(seen.map((it) => `${it.method} ${uriOf(it.first('to'))}`))],
      ['INVITE', 'ACK'].map((method) => `${method} sip:${london}@globex.example`),
    );
  });

  it("reaches the trunk's other gateway, with its account", () => {
    const rig = new TwoCarriers();
    redirectOnce([rig.gateways[0]!], 'sip:02079460123@203.0.113.2');
    const call = follow(rig, 'acme.example', [
      `Route: <sip:${rig.servers[0]!.proxy};lr;trunk=acme>`,
    ]);
    assert.deepEqual(
      [call.status, ...rig.gateways.map(({ received }) => received.length)],
      [200, 0, 1],
    );
  });
});

it('a redirected call to an address of two accounts keeps the account that its To names', () => {
  const rig = new TwoCarriers({ sources: ['203.0.113.0/24', '198.51.100.9'] });
  const to = `sip:${london}@globex.trunk.invalid`;
  rig.servers[0]!.call('sip:+12025550123@198.51.100.9', undefined, { to });
  rig.run(1_000);
  assert.equal(uriOf(rig.atGlobex[0]!.first('to')), 'sip:011442079460123@globex.example');
});

for (const [name, to, headers] of [
  ['a part of To that is not its host', `sip:${london}@globex.trunk.invalid.example.com`, []],
  [
    'a To that a proxy relays',
    `sip:${london}@globex.trunk.invalid`,
    ['Via: SIP/2.0/UDP 192.0.2.77;branch=z9hG4bK1'],
  ],
] as const) {
  it(`a caller cannot choose one of two accounts with ${name}`, () => {
    const rig = new TwoCarriers({ sources: ['203.0.113.0/24', '198.51.100.9'] });
    rig.servers[0]!.call('sip:+12025550123@198.51.100.9', undefined, { to, headers });
    rig.run(1_000);
    assert.equal(rig.atGlobex[0]!.uri, 'sip:+12025550123@198.51.100.9');
    assert.ok(uriOf(rig.atGlobex[0]!.first('to')).startsWith(`sip:${london}@`));
  });
}

it('no route takes a call to another server, or a call from outside', () => {
  const rig = new TwoCarriers();
  const incoming = [rig.site.client('phone', 'UDP'), rig.globex].map((it) =>
    it.call(`sip:${london}@${it.proxy}`),
  );
  const calls = [rig.dial(london, rig.servers[1]!.address), ...incoming];
  assert.deepEqual(
    calls.map((call) => rig.fateOf(call)),
    ['server', 'server', 'server'],
  );
});

describe('a call goes to the second trunk, in its form and on its channel', () => {
  const faults: Record<string, (rig: TwoCarriers) => void> = {
    'responds 503': ({ gateways }) =>
      gateways.forEach((it) => (it.behaviour = () => ({ rejection: 503 }))),
    'is silent': ({ gateways }) => gateways.forEach((it) => (it.admits = () => false)),
    'rejects the password': ({ carrier }) => void (carrier.password = 'changed'),
  };
  for (const [name, strike] of Object.entries(faults))
    it(`if the first one ${name}`, () => {
      const rig = new TwoCarriers({ limits: { callsMax: 5 } }, { limits: { callsMax: 5 } });
      strike(rig);
      const call = rig.dial(london);
      assert.equal(rig.fateOf(call), 'globex');
      const invite = rig.atGlobex[0]!;
      const uri = 'sip:011442079460123@globex.example';
      assert.deepEqual([invite.uri, uriOf(invite.first('to')), invite.cseq], [uri, uri, 1]);
      assert.equal(invite.first('proxy-authorization'), '');
      assert.deepEqual(rig.outgoingCalls, [0, 1]);
      assert.equal(rig.send([...call.dialogs.values()][0]!, 'BYE')?.status, 200);
      assert.deepEqual(rig.outgoingCalls, [0, 0]);
    });

  it('if the first one is at its limit, and is rejected if both are, unless it is an emergency call', () => {
    const rig = new TwoCarriers({ limits: { callsMax: 1 } }, { limits: { callsMax: 1 } });
    const calls = [london, london, london, '999'].map((user) => rig.dial(user));
    assert.deepEqual(
      calls.map((call) => rig.fateOf(call)),
      ['acme', 'globex', 480, 'acme'],
    );
  });

  it('and calls the same party there, although its number is a national one in both countries', () => {
    const rig = new TwoCarriers({}, {}, { outbound: [{ trunks: ['globex', 'acme'] }] });
    rig.globex.behaviour = () => ({ rejection: 503 });
    assert.equal(rig.fateOf(rig.dial('2079460123')), 'acme');
    assert.equal(rig.carrier.of('INVITE')[0]!.message.uri, 'sip:0012079460123@acme.example');
  });

  it('if the first one rejects an emergency call', () => {
    const rig = new TwoCarriers();
    for (const gateway of rig.gateways) gateway.behaviour = () => ({ rejection: 403 });
    assert.deepEqual(
      ['999', london].map((it) => rig.fateOf(rig.dial(it))),
      ['globex', 403],
    );
  });

  it('and returns to the first one if that was only slow', () => {
    const limits = { callsMax: 5 };
    const rig = new TwoCarriers({ ...withoutAccount, limits }, { limits });
    rig.carrier.needsPassword = false;
    rig.gateways[0]!.behaviour = () => ({ omitsTrying: true, delayMs: 2_500, ringMs: 0 });
    rig.globex.behaviour = () => ({ omitsTrying: true, delayMs: 3_000, ringMs: 3_000 });
    const call = rig.dial(london);
    assert.deepEqual([rig.fateOf(call), rig.outgoingCalls], ['acme', [1, 0]]);
    rig.send([...call.dialogs.values()][0]!, 'BYE');
    assert.deepEqual(rig.outgoingCalls, [0, 0]);
  });

  it('unless that is full and the first one is only slow', () => {
    const rig = new TwoCarriers(withoutAccount, { limits: { callsMax: 1 } });
    rig.carrier.needsPassword = false;
    rig.dial(london, 'globex.trunk.invalid');
    rig.gateways[0]!.behaviour = () => ({ omitsTrying: true, delayMs: 2_500, ringMs: 1_000 });
    assert.deepEqual([rig.dial(london).status, rig.outgoingCalls], [200, [1, 1]]);
  });

  it("and gets 408 if that is silent, because the first one has stopped the server's timer", () => {
    const rig = new TwoCarriers(
      { failover: { responseMs: 0 } },
      { failover: { progressMs: 12_000 } },
    );
    faults['responds 503']!(rig);
    rig.globex.admits = () => false;
    const calls = [rig.dial('999'), rig.dial(london)];
    calls[1]!.cancel();
    rig.run(30_000);
    assert.deepEqual(
      [calls.map((it) => it.status), rig.outgoingCalls],
      [
        [408, 408],
        [0, 0],
      ],
    );
  });

  it("if that is the fallback of its route's trunk", () => {
    const rig = new TwoCarriers({ fallback: ['globex'] }, {}, { outbound: [{ trunks: ['acme'] }] });
    faults['responds 503']!(rig);
    for (const user of [london, '999']) assert.equal(rig.fateOf(rig.dial(user)), 'globex');
  });

  it("but not beyond that trunk's limit", () => {
    const rig = new TwoCarriers({}, { limits: { callsMax: 1 } });
    faults['responds 503']!(rig);
    assert.deepEqual(
      [rig.dial(london), rig.dial(london)].map((call) => rig.fateOf(call)),
      ['globex', 480],
    );
  });

  it('but not if the callee is busy', () => {
    const rig = new TwoCarriers();
    for (const gateway of rig.gateways) gateway.behaviour = () => ({ rejection: 486 });
    assert.deepEqual([rig.dial(london).status, rig.atGlobex.length], [486, 0]);
  });

  for (const [fallback, fate] of [
    [['globex'], 'globex'],
    [undefined, 503],
  ] as const)
    it(`${fallback ? 'also' : 'but not'} if it names a trunk ${fallback ? 'with' : 'without'} a fallback`, () => {
      const rig = new TwoCarriers({ fallback });
      faults['responds 503']!(rig);
      const route = `Route: <sip:${rig.servers[0]!.proxy};lr;trunk=acme>`;
      const calls = [
        rig.dial(london, 'acme.trunk.invalid'),
        rig.dial(london, 'acme.example', [route]),
      ];
      assert.deepEqual(
        calls.map((call) => rig.fateOf(call)),
        [fate, fate],
      );
      assert.ok(rig.atGlobex.every((it) => !`${it.uri}${it.first('to')}`.includes('acme')));
    });
});

it('a CANCEL ends a routed call at any moment, through any peer', () => {
  const rig = new TwoCarriers({}, { limits: { callsPerSecond: 2 } });
  rig.globex.behaviour = () => ({});
  for (const gateway of rig.gateways) gateway.behaviour = () => ({ delayMs: 100, rejection: 503 });
  const calls = Array.from({ length: 30 }, (_, at) => {
    const call = rig.servers[at % 3]!.call(`sip:${london}@${rig.servers[0]!.proxy}`);
    rig.site.cluster.clock.after(at * 30, () => call.cancel());
    rig.run(400);
    return call;
  });
  rig.run(40_000);
  assert.deepEqual(
    calls.filter(({ status }) => ![480, 487, 503].includes(status!)),
    [],
  );
  assert.ok(rig.globex.received.length > 5);
  assert.deepEqual(
    rig.globex.received.filter(({ state }) => state === 'ringing'),
    [],
  );
  assert.deepEqual(rig.outgoingCalls, [0, 0]);
});

it('a CANCEL ends a routed call just after the death of the registering peer', () => {
  const rig = new TwoCarriers();
  for (const gateway of rig.gateways) gateway.behaviour = () => ({});
  const calls = Array.from({ length: 9 }, () => rig.dial(london));
  rig.site.killPeer(rig.registrant, 'host');
  rig.run(500);
  for (const call of calls) call.cancel();
  rig.run(40_000);
  const states = rig.gateways.flatMap(({ received }) => received.map(({ state }) => state));
  assert.deepEqual(states, Array(9).fill('ended'));
});

it('with calledNumber, the ACK of a failure has the Request-URI of its INVITE', () => {
  const rig = new TrunkSite({ trunk: { ...registering, calledNumber: 'to' } });
  for (const server of rig.servers) server.behaviour = () => ({ rejection: 486 });
  rig.gateways[0]!.call('sip:account@example.com', undefined, { to: 'sip:4711@acme.example' });
  rig.run(9_000);
  const seen = rig.atServers.map(({ method, uri }) => `${method} ${uri}`);
  assert.deepEqual(seen, ['INVITE sip:4711@example.com', 'ACK sip:4711@example.com']);
});

it('with from, a server gets any user name back', () => {
  const rig = new TrunkSite({ trunk: { ...registering, from: { user: 'account' } } });
  for (const user of ["o'brien", 'user#1', 'a'.repeat(45)]) {
    rig.servers[0]!.user = user;
    const call = rig.callOut();
    rig.establish(call);
    assert.ok(call.response!.first('from').includes(`sip:${user}@`), user);
  }
});

it('limits.total counts both directions together', () => {
  const rig = new TrunkSite({ trunk: { ...registering, limits: { total: { callsMax: 4 } } } });
  const burst = (): Call[] => {
    const calls = [0, 1, 2].flatMap((at) => [
      rig.callOut(at),
      rig.gateways[0]!.call('sip:a@example.com'),
    ]);
    rig.run(9_000);
    return calls.filter(({ status }) => status === 200);
  };
  const answered = burst();
  assert.deepEqual([answered.length, burst().length], [4, 0]);
  rig.send([...answered[0]!.dialogs.values()][0]!, 'BYE');
  assert.equal(burst().length, 1);
});

for (const sources of [[], ['203.0.113.0/24']])
  it(`an incoming call belongs to the account that it names, which has ${sources.length} sources`, () => {
    const second = {
      name: 'second',
      sources,
      gateways: ['203.0.113.1'],
      credentials: account,
      register: { user: 'b', contactUser: 'line-b' },
    };
    const rig = new TrunkSite({ others: [second] });
    const trunkOf = (user: string, to = user): string[] => {
      rig.atServers.length = 0;
      const call = rig.gateways[0]!.call(`sip:${user}@example.com`, undefined, {
        to: `sip:${to}@example.com`,
      });
      rig.send(rig.establish(call)[0], 'BYE');
      return [...new Set(rig.atServers.map((it) => it.first('x-sailring-trunk')))];
    };
    assert.deepEqual(
      [trunkOf('account'), trunkOf('line-b', '123'), trunkOf('123', 'b'), trunkOf('123')],
      [['acme'], ['second'], ['second'], ['acme']],
    );
  });

it("a redirected call reaches its new host, which gets no secret outside the trunk's sources", () => {
  const rig = new TwoCarriers(
    { outgoingHeaders: { set: { 'X-Secret': 'a' } } },
    { sources: [] },
    {},
  );
  const route = [`Route: <sip:${rig.servers[0]!.proxy};lr;trunk=acme>`];
  const elsewhere = rig.site.carrier('other.example', 'UDP', ['gw7'], ['198.51.100.7'])[0]!;
  const secrets = new Set<string>();
  elsewhere.behaviour = (_, request) => (secrets.add(request.first('x-secret')), { ringMs: 10 });
  for (const gateway of rig.gateways)
    gateway.intercepts = (message, channel) => {
      if (message.method !== 'INVITE') return false;
      const { transactions } = gateway;
      transactions.respond(transactions.accept(message, channel), 302, 'gw', [
        'Contact: <sip:02079460124@other.example>',
      ]);
      return true;
    };
  const contact = uriOf(rig.dial(london, 'acme.example', route).response!.first('contact'));
  const [user, host] = contact.slice('sip:'.length).split('@') as [string, string];
  assert.equal(user, '02079460124');
  assert.deepEqual([rig.dial(user, host, route).status, [...secrets]], [200, ['']]);
  assert.equal(rig.dial(user, 'other.example;rd=AAAAAAAAAAA', route).status, 302);
});

describe("another country's emergency number", () => {
  const unknown = { numbers: undefined };
  for (const [site, globex, keys, leaving] of [
    ['a trunk is in another country', {}, {}, '112 911 999'],
    ['the site names its country', unknown, { sip: { country: 'GB' } }, '112 911 999'],
    ['the site is in France', {}, { sip: { country: 'FR' } }, '15 112 119 911 999'],
    ['a trunk is in Colombia', { numbers: { country: 'CO' } }, {}, '112 119 911 999'],
    ['it is configured', {}, { sip: { emergencyNumbers: ['110'] } }, '110 112 911 999'],
    ['a country is not in the list', { numbers: { country: 'LK' } }, {}, '110 112 119 911 999'],
  ] as const)
    it(`leaves only ${leaving} to the carriers if ${site}`, () => {
      const rig = new TwoCarriers({}, globex, { outbound, ...keys });
      const users = ['15', '110', '112', '119', '911', '999'];
      assert.equal(users.filter((it) => rig.fateOf(rig.dial(it)) !== 'server').join(' '), leaving);
    });
});

describe('an emergency call', () => {
  const named = 'acme.trunk.invalid';
  const reject = (agents: StrictAgent[], rejection: number): void =>
    agents.forEach((it) => (it.behaviour = () => ({ rejection })));

  it('tries the next trunk after any rejection that the server cannot repair', () => {
    const rig = new TwoCarriers();
    for (const status of [380, 400, 410, 486, 501, 600, 606, 302, 422]) {
      reject(rig.gateways, status);
      const fate = [302, 422].includes(status) ? status : 'globex';
      for (const host of [undefined, named]) assert.equal(rig.fateOf(rig.dial('999', host)), fate);
    }
  });

  it('leaves a named trunk that is silent or unknown', () => {
    const rig = new TwoCarriers();
    assert.equal(rig.fateOf(rig.dial('911', named)), 'acme');
    for (const gateway of rig.gateways) gateway.admits = () => false;
    const route = `Route: <sip:${rig.servers[0]!.proxy};lr;trunk=acme>`;
    assert.equal(rig.fateOf(rig.dial('999', 'acme.example', [route])), 'globex');
    assert.equal(rig.fateOf(rig.dial('911', 'typo.trunk.invalid')), 'globex');
    reject([rig.globex], 403);
    const call = rig.dial('999', named);
    rig.run(40_000);
    assert.equal(call.status, 408);
  });

  for (const omitsTrying of [true, false])
    it(`is not lost to another trunk if the named one is slow to ${omitsTrying ? 'respond' : 'ring'}`, () => {
      const rig = new TwoCarriers({ ...withoutAccount, failover: { progressMs: 3_000 } });
      rig.carrier.needsPassword = false;
      rig.gateways[0]!.behaviour = () => ({ omitsTrying, delayMs: 5_000, ringMs: 10 });
      reject([rig.globex], 403);
      assert.equal(rig.dial('999', named).status, 200);
    });

  for (const spare of [{ rejection: 407 }, { rejection: 302 }, { delayMs: 900_000 }])
    it(`returns to a slow named trunk from a spare with ${JSON.stringify(spare)}`, () => {
      const rig = new TwoCarriers({ ...withoutAccount, gateways: ['203.0.113.1'] });
      rig.carrier.needsPassword = false;
      rig.gateways[0]!.behaviour = () => ({ omitsTrying: true, delayMs: 3_000, ringMs: 10 });
      rig.globex.behaviour = () => spare;
      assert.equal(rig.dial('999', named).status, 200);
      assert.deepEqual(
        rig.globex.received.map(({ state }) => state),
        ['ended'],
      );
    });

  for (const late of [{ rejection: 503, delayMs: 500 }, { delayMs: 900_000 }])
    it(`stays at a spare after a late 100 Trying and ${JSON.stringify(late)}`, () => {
      const rig = new TwoCarriers({ ...withoutAccount, gateways: ['203.0.113.1'] });
      const gateway = rig.gateways[0]!;
      rig.carrier.needsPassword = false;
      gateway.behaviour = () => late;
      gateway.admits = ({ method }) => method !== 'INVITE' || rig.globex.received.length > 0;
      rig.globex.behaviour = () => ({ delayMs: 6_000, ringMs: 10 });
      const call = rig.dial('999', named);
      rig.run(10_000);
      assert.deepEqual([call.status, gateway.received.map(({ state }) => state)], [200, ['ended']]);
    });

  for (const [spare, outcome] of [
    [{ delayMs: 6_000, ringMs: 10 }, 'cancel'],
    [{ delayMs: 6_000, rejection: 403 }, 'established'],
    [{ isSilent: true }, 'established'],
  ] as const)
    it(`acts on a late 100 Trying over TCP if the spare has ${JSON.stringify(spare)}`, () => {
      const rig = new TwoCarriers({ ...withoutAccount, gateways: ['203.0.113.1'] }, {}, undefined, {
        transport: 'TCP',
      });
      const gateway = rig.gateways[0]!;
      rig.carrier.needsPassword = false;
      gateway.behaviour = () => ({ delayMs: 40_000, ringMs: 0 });
      rig.globex.behaviour = () => spare;
      gateway.standStill();
      const call = rig.dial('999', named);
      rig.run(3_000);
      gateway.goOn();
      rig.run(60_000);
      assert.deepEqual(
        [call.status, gateway.received.map((it) => it.endedBy ?? it.state)],
        [200, [outcome]],
      );
    });

  for (const transport of ['UDP', 'TCP'] as const)
    it(`reaches a slow spare over ${transport} after a late 100 Trying and a rejection`, () => {
      const trunk = { ...withoutAccount, gateways: ['203.0.113.1'] };
      const rig = new TwoCarriers(trunk, {}, undefined, { transport });
      const gateways = [rig.gateways[0]!, rig.globex];
      rig.carrier.needsPassword = false;
      gateways[0]!.behaviour = () => ({ rejection: 403, delayMs: 500 });
      rig.globex.behaviour = () => ({ delayMs: 1_000, ringMs: 1_000 });
      for (const gateway of gateways) gateway.standStill();
      const call = rig.dial('999', named);
      rig.run(3_000);
      for (const gateway of gateways) {
        gateway.goOn();
        rig.run(100);
      }
      rig.run(5_000);
      assert.equal(call.status, 200);
    });

  const general = { trunks: ['globex'] };
  for (const [place, routes] of Object.entries({
    'in no route': [general],
    'routed only for its own numbers': [
      { prefixes: ['+44207946', '02079460', '201', '118'], trunks: ['acme'] },
      general,
    ],
  }))
    it(`is not assumed for a busy or silent extension of a named PBX that is ${place}`, () => {
      const keys = { outbound: routes, sip: { country: 'GB' as const, emergencyNumbers: ['933'] } };
      const rig = new TwoCarriers({ numbers: undefined }, { numbers: undefined }, keys);
      reject(rig.gateways, 486);
      for (const user of ['110', '999', '112', '911', '933'])
        assert.equal(rig.fateOf(rig.dial(user, named)), 486, user);
      for (const gateway of rig.gateways) gateway.admits = () => false;
      rig.dial('112', named);
      rig.run(40_000);
      assert.deepEqual(rig.atGlobex, []);
      assert.equal(rig.fateOf(rig.dial('112')), 'globex');
    });

  it('goes to a carrier before a PBX, whatever the order of the routes', () => {
    const routes = [
      { prefixes: ['+44207946'], trunks: ['acme'] },
      { ...general, prefixes: ['+44'] },
    ];
    const rig = new TwoCarriers({}, { numbers: undefined }, { outbound: routes });
    assert.equal(rig.fateOf(rig.dial('112')), 'globex');
  });

  it('leaves a named carrier that is routed by an area code', () => {
    const rig = new TwoCarriers(
      { numbers: undefined },
      {},
      { outbound: [{ prefixes: ['212'], trunks: ['acme'] }, general] },
    );
    reject(rig.gateways, 403);
    assert.equal(rig.fateOf(rig.dial('911', named)), 'globex');
  });

  it('leaves a named trunk that is in no route for its fallback', () => {
    const rig = new TwoCarriers({ fallback: ['globex'] }, {}, { outbound: [general] });
    reject(rig.gateways, 403);
    assert.equal(rig.fateOf(rig.dial('112', named)), 'globex');
  });

  it('leaves any named trunk if it dials the service URN, which is no extension', () => {
    const rig = new TwoCarriers({}, {}, { outbound: [general] });
    reject(rig.gateways, 403);
    const server = rig.servers[0]!;
    const headers = [`Route: <sip:${server.proxy};lr;trunk=acme>`];
    const call = server.call('urn:service:sos', undefined, { headers });
    rig.run(9_000);
    assert.equal(rig.fateOf(call), 'globex');
  });
});

for (const country of ['GB', undefined] as const)
  it(`all forms of a number and of a prefix match, with the country of ${country ? 'the site' : 'its trunks'}`, () => {
    const routes = [
      { prefixes: ['0044', '0033'], trunks: ['acme'] },
      { prefixes: ['020', '+44161'], trunks: [] },
      { trunks: ['globex'] },
    ];
    const numbers = country ? undefined : { country: 'GB' };
    const rig = new TwoCarriers({}, { numbers }, { outbound: routes, sip: { country } });
    for (const [fate, users] of Object.entries({
      acme: ['01134960123', '+441134960123', '441134960123', '+33199001234'],
      server: [london, '02079460123', '00442079460123', '01614960000'],
      globex: ['0012025550123'],
    }))
      for (const user of users) assert.equal(rig.fateOf(rig.dial(user)), fate, user);
  });

it("the rule for tenants leaves a number at a peer's address to the routes", () => {
  const rules = rulesOf(`<user-centric-rules><sip-pools>
    <request-uri return="constant.barred"><match>^sip:.449</match></request-uri>
    <header name="To" return="request.to.uri.host"><exist/></header>
  </sip-pools></user-centric-rules>`);
  const pools = { 'blue.example': { fallback: 'default' } };
  const rig = new TwoCarriers({}, {}, { outbound, pools }, { rules });
  const server = rig.servers[0]!;
  const to = `sip:${london}@blue.example`;
  const ofTenant = server.call(`sip:${london}@${server.proxy}`, undefined, { to });
  const calls = [ofTenant, rig.dial(london), rig.dial('+449098790123')];
  assert.deepEqual(
    calls.map((it) => rig.fateOf(it)),
    ['server', 'acme', 404],
  );
});

for (const [incomingPrefix, users] of [
  ['99901', { '99901442079460123': london, '+99901442079460123': london, '99901201': '201' }],
  ['12#', { '12%23442079460123': london, '12#+442079460123': london, '442079460123': london }],
  ['9', { '911': '911', '9911': '911', '919876543210': '+919876543210' }],
  [undefined, { '99901442079460123': '99901442079460123' }],
] as const)
  it(`the incomingPrefix ${incomingPrefix} is removed only for the server`, () => {
    const numbers = { country: 'GB', format: 'digits', prefix: '99901', incomingPrefix };
    const rig = new TrunkSite({ trunk: { ...registering, numbers } });
    for (const [user, number] of Object.entries(users)) {
      rig.atServers.length = 0;
      const call = rig.gateways[0]!.call(`sip:${user}@example.com`);
      rig.establish(call);
      const invite = rig.atServers[0]!;
      assert.deepEqual(
        [invite.uri, uriOf(invite.first('to')), uriOf(call.response!.first('to'))],
        [number, number, user].map((it) => `sip:${it}@example.com`),
      );
    }
  });
