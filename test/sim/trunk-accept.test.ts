import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { explainedText } from '../../src/cli/explain/explained-text.ts';
import { explainSip } from '../../src/observability/diagnostics/explain/explain-sip.ts';
import type { Explanation } from '../../src/observability/diagnostics/explain/index.ts';
import type { SavedRequest } from '../../src/observability/diagnostics/explain/saved-request.ts';
import { Stamper } from '../../src/cluster/routing/stamp.ts';
import type { SipRequest } from '../../src/proxy/sip-proxy/request.ts';
import { loginLimits } from '../../src/proxy/sip-proxy/trunks/accept/limits.ts';
import { isValidNonce, newNonce, scopeOf } from '../../src/proxy/sip-proxy/trunks/accept/nonce.ts';
import { messageOf, type SipMessage } from '../../src/protocol/sip/index.ts';
import { lowerLimits } from '../support/lower-limits.ts';
import { logIn, PasswordCheck } from './site/passwords.ts';
import type { Call, StrictAgent } from './site/strict-agent.ts';
import type { Request } from './site/strict-transactions.ts';
import { serialize, type TextMessage } from './site/text-message.ts';
import { credentialsFor, platformLogin } from './site/trunk-login.ts';
import { TrunkSite, type TrunkSiteOptions } from './site/trunk-site.ts';

const uri = 'sip:02079460000@example.com';
const trunk = { accept: platformLogin, gateways: [], numbers: { country: 'GB' } };
const wrong = { ...platformLogin, password: 'hunter2' };
const dutch = {
  name: 'dutch',
  accept: { user: 'dutch', password: 'kaas' },
  numbers: { country: 'DE' },
};
const listening = (keys: object): TrunkSiteOptions['keys'] => ({
  sip: { listeners: [{ transport: 'udp', address: '0.0.0.0', ...keys }] },
});
const trunksOnly = listening({ trunksOnly: true });

type Fields = Partial<Request> & { from?: string; fromTag?: string; callId?: string };

/** A site with a platform that calls from an address outside the trunk's sources. */
class Rig extends TrunkSite {
  readonly platform = this.site.client('platform', 'UDP', '192.0.2.77:5060');
  #cseq = 0;

  constructor(options: TrunkSiteOptions = {}) {
    super({ trunk, ...options });
    this.platform.login = platformLogin;
  }

  /** Sends one request, and returns its final response. */
  ask(
    { from = 'agents', fromTag = '1', callId = 'one', headers = [], ...fields }: Fields = {},
    agent: StrictAgent = this.platform,
  ): TextMessage {
    const request: Request = {
      ...{ method: 'MESSAGE', uri, to: `<${uri}>`, cseq: ++this.#cseq, ...fields },
      headers: [
        `From: <sip:${from}@platform.example>;tag=${fromTag}`,
        `Call-ID: ${callId}`,
        ...headers,
      ],
      destination: ['UDP', agent.proxy],
    };
    let final: TextMessage | undefined;
    agent.transactions.request(request, agent.transactions.newBranch(), (_, it) => (final = it));
    this.run(400);
    return final!;
  }

  /** Fetches a challenge, and returns the header that answers it. */
  credentials(login = platformLogin, fields: Fields = {}): string[] {
    return [credentialsFor({ method: 'MESSAGE', uri, ...fields }, this.ask(fields), login)];
  }

  call(): Call {
    const call = this.platform.call(uri);
    this.run(1_000);
    return call;
  }

  /** Describes the different requests that the servers have got, none of which may have credentials. */
  get seen(): string[] {
    const requests = this.atServers.filter(({ status }) => status === 0);
    for (const it of requests)
      assert.deepEqual([...it.all('authorization'), ...it.all('proxy-authorization')], []);
    return [...new Set(requests.map((it) => `${it.method} ${it.first('x-sailring-trunk')}`))];
  }
}

function isStale(response: TextMessage): boolean {
  return response.status === 407 && response.all('proxy-authenticate').includes('stale=true');
}

function invite(cseq = 1): SipMessage {
  return messageOf(serialize([`INVITE ${uri} SIP/2.0`, 'Call-ID: one', `CSeq: ${cseq} INVITE`]));
}

describe('a request of a trunk with accept that has a To tag but no Route', () => {
  function start(options: TrunkSiteOptions) {
    const rig = new Rig({ publicSpread: 'floating', ...options });
    const call = rig.call();
    const [, callee] = rig.establish(call);
    const response = call.response!;
    const bye = {
      ...{ method: 'BYE', cseq: 10, callId: call.callId },
      ...{ to: response.first('to'), fromTag: response.tag('from')! },
    };
    return { rig, callee, bye };
  }

  const layouts: [string, TrunkSiteOptions][] = [
    ['sidecar peers', { keys: trunksOnly, remoteServers: 0 }],
    ['hidden remote servers', { trunk: { ...trunk, hideTopology: true }, remoteServers: 2 }],
  ];
  for (const [name, options] of layouts)
    it(`passes another peer only as the BYE of a known dialog, with ${name}`, () => {
      const { rig, callee, bye } = start(options);
      rig.site.moveAddresses();
      const addressed = { callId: 'other', uri: `sip:${rig.servers[0]!.address}` };
      const others = [{ callId: 'other' }, addressed, { fromTag: 'other' }, { method: 'INVITE' }];
      // A repetition must not find a directory entry of the first attempt.
      for (const fields of [...others, ...others])
        assert.equal(rig.ask({ ...bye, ...fields }).status, 407);
      assert.deepEqual(rig.seen, ['INVITE acme', 'ACK acme']);
      assert.equal(rig.ask(bye).status, 200);
      assert.equal(callee.bye?.first('x-sailring-trunk'), '');
    });

  it('gets no header that proves the trunk, and ends the media only of a known dialog', () => {
    const incomingHeaders = { set: { 'X-Tenant': 'acme' } };
    const { rig, callee, bye } = start({ trunk: { ...trunk, incomingHeaders }, engines: 1 });
    const openAfter = (fields: Fields) => {
      rig.ask({ ...bye, ...fields });
      rig.run(5_000);
      return rig.site.engines[0]!.sessions.length;
    };
    assert.equal(openAfter({ fromTag: 'other' }), 1);
    assert.equal(openAfter({ headers: ['X-Tenant: forged'] }), 0);
    assert.deepEqual(callee.bye?.all('x-tenant'), []);
  });

  it("passes in a large cluster that has lost the INVITE's ingress peer", () => {
    const { rig, bye } = start({ keys: trunksOnly, peers: 9, remoteServers: 1 });
    const { site } = rig;
    site.cluster.leave('p1');
    rig.run(3_000);
    const keepers = site.cluster.peer('p2').core.tables.keepersOf('s1');
    while (['p1', ...keepers].includes(site.reached[0]!)) site.moveAddresses();
    assert.equal(rig.ask(bye).status, 200);
  });
});

describe('a trunk with accept', () => {
  it('has its name, numbers and limits in a call, whose credentials no server sees', () => {
    const rig = new Rig({ trunk: { ...trunk, limits: { callsMax: 1 } } });
    const [caller, callee] = rig.establish(rig.call());
    assert.equal(callee.invite?.message.uri, 'sip:+442079460000@example.com');
    assert.equal(rig.call().status, 486);
    assert.equal(rig.send(caller, 'INFO', rig.credentials())?.status, 200);
    assert.equal(rig.send(callee, 'INVITE')?.status, 200);
    assert.equal(rig.send(caller, 'BYE')?.status, 200);
    assert.deepEqual(rig.seen, ['INVITE acme', 'ACK acme', 'INFO acme', 'BYE acme']);
  });

  const from = '02079460001';
  const named = { from, uri: 'sip:1@Agents.example' };
  const advertising = { ...trunk, advertise: 'agents.example' };
  const ownListener = { trunk: { ...trunk, listener: 'own' }, keys: listening({ name: 'own' }) };
  const cases: [string, number, TrunkSiteOptions, Fields][] = [
    ['its user in From', 407, {}, {}],
    ['its user in Contact', 407, {}, { from, headers: ['m: <sip:agents@192.0.2.77>'] }],
    [
      'its user in credentials',
      407,
      {},
      { from, headers: ['Authorization: Digest username=agents'] },
    ],
    ['its advertised host', 407, { trunk: advertising }, named],
    [
      'that host if it is an alias',
      200,
      { trunk: advertising, keys: { sip: { aliases: ['agents.example'] } } },
      named,
    ],
    ['a stranger on its listener', 407, ownListener, { from }],
    ['a stranger on a trunksOnly listener', 407, { keys: trunksOnly }, { from }],
    ['a stranger on a shared listener', 200, {}, { from }],
    [
      'an invented To tag',
      407,
      {},
      { to: `<${uri}>;tag=x`, headers: ['Route: <sip:10.0.0.100;lr;fe=AAAAAAAAAAA~~~~acme>'] },
    ],
    ['a ping', 200, { keys: trunksOnly }, { method: 'OPTIONS', uri: 'sip:10.0.0.100' }],
    ['a REGISTER', 403, {}, { method: 'REGISTER' }],
    ['a CANCEL without an INVITE', 481, { keys: trunksOnly }, { method: 'CANCEL' }],
  ];
  for (const [name, status, options, fields] of cases) {
    it(`responds with ${status} to ${name}`, () => {
      const rig = new Rig(options);
      assert.equal(rig.ask(fields).status, status);
      assert.deepEqual(rig.seen, status === 200 && !fields.method ? ['MESSAGE '] : []);
    });
  }

  it('needs no password from its sources, and leaves phones to the servers', () => {
    const rig = new Rig();
    assert.equal(rig.ask({}, rig.gateways[0]).status, 200);
    assert.deepEqual(rig.seen, ['MESSAGE acme']);
    const check = Object.assign(new PasswordCheck(), { challengeStatus: 407 });
    for (const server of rig.servers) check.guard(server);
    const statuses: number[] = [];
    for (const method of ['REGISTER', 'INVITE'])
      logIn(rig.site.client(method, 'UDP'), 'UDP', { user: 'ann', method }, (it) =>
        statuses.push(it),
      );
    rig.run(2_000);
    assert.deepEqual(statuses, [200, 200]);
  });

  it('binds a nonce to its source, call, parties and time, whatever the password', () => {
    const rig = new Rig();
    for (const [login, status] of [
      [platformLogin, 200],
      [wrong, 403],
    ] as const) {
      const headers = rig.credentials(login);
      for (const other of [
        { callId: 'two' },
        { uri: 'sip:900@example.com' },
        { to: '<sip:900@example.com>' },
        { from },
      ])
        assert.ok(isStale(rig.ask({ headers, ...other })), JSON.stringify(other));
      assert.ok(isStale(rig.ask({ headers }, rig.site.client(`other${status}`, 'UDP'))));
      assert.equal(rig.ask({ headers }).status, status);
    }
    const headers = rig.credentials();
    rig.run(loginLimits.nonceMs);
    assert.ok(isStale(rig.ask({ headers })));
  });

  it('takes a nonce at every peer although one has a wrong clock', () => {
    const rig = new Rig();
    rig.site.cluster.peer('p1').environment.clocksAheadMs.set('p1', 3_600_000);
    for (const { core } of rig.site.cluster.running) core.membership.start();
    rig.run(60_000);
    for (let round = 0; round < 12; round++)
      assert.equal(rig.ask({ headers: rig.credentials() }).status, 200);
  });

  it('keeps a nonce valid while the stamp keys rotate', () => {
    const [old, next] = ['a', 'b'].map((id) => ({ id, secret: Buffer.alloc(16, id) }));
    const request = { message: invite(), arrival: { address: '192.0.2.77' } } as SipRequest;
    const nonce = newNonce(scopeOf(request), new Stamper([old!]), 0);
    assert.ok(isValidNonce(nonce, scopeOf(request), new Stamper([next!, old!]), 0));
    assert.ok(!isValidNonce(nonce, scopeOf(request), new Stamper([next!]), 0));
  });

  for (const [name, login] of [
    ['acme', platformLogin],
    ['dutch', dutch.accept],
  ] as const) {
    for (const isRemoved of [false, true]) {
      it(`gives a CANCEL the numbers of ${name}${isRemoved ? ' after its removal' : ''}`, () => {
        const rig = new Rig({ keys: trunksOnly, others: [dutch] });
        for (const server of rig.servers) server.behaviour = () => ({});
        rig.platform.login = login;
        const calls = Array.from({ length: 6 }, () => rig.call());
        if (isRemoved) rig.configure(undefined);
        for (const call of calls) call.cancel();
        rig.run(2_000);
        assert.ok(calls.every(({ status }) => status === 487));
        assert.deepEqual(rig.seen, [`INVITE ${name}`, `CANCEL ${name}`, `ACK ${name}`]);
        assert.equal(new Set(rig.atServers.map((each) => each.uri)).size, 1);
      });
    }
  }

  it('keeps its calls when the password changes', () => {
    const rig = new Rig({ keys: trunksOnly });
    const [caller] = rig.establish(rig.call());
    rig.configure({ ...trunk, accept: wrong });
    assert.equal(rig.call().status, 403);
    assert.equal(rig.send(caller, 'BYE')?.status, 200);
    assert.deepEqual(rig.seen, ['INVITE acme', 'ACK acme', 'BYE acme']);
  });

  it('logs and bans a guesser, whose right guess then gets no response', () => {
    const rig = new Rig({ keys: { sip: { protection: { ban: { failures: 5 } } } } });
    const lines: string[] = [];
    for (const { core } of rig.site.cluster.running)
      core.world.log.warn = (...line: unknown[]) => void lines.push(JSON.stringify(line));
    const unknown = { user: 'hunter2', password: '' };
    assert.equal(rig.ask({ headers: rig.credentials(unknown) }).status, 403);
    rig.platform.login = wrong;
    for (let guess = 0; guess < 5; guess++) assert.equal(rig.call().status, 403);
    rig.platform.login = platformLogin;
    assert.equal(rig.call().status, undefined);
    assert.deepEqual(rig.seen, []);
    assert.match(lines.join('\n'), /"trunk":"acme","address":"192.0.2.77".*wrong password/u);
    assert.doesNotMatch(lines.join(), /hunter2|staple/u);
  });

  it('shares the trunks of a limited number of INVITEs', (t) => {
    lowerLimits(t, loginLimits, { invitesMax: 100 });
    const { core, counters } = new Rig().site.cluster.peer('p1');
    const { share, trunkOf } = core.features.services.trunkLogins!;
    for (let cseq = 0; cseq <= loginLimits.invitesMax; cseq++) share(invite(cseq), 'acme');
    assert.deepEqual([trunkOf(invite(0)), trunkOf(invite(1))], [undefined, 'acme']);
    assert.equal(counters.get('trunk_logins', 'invites-full'), 1);
  });

  it('is explained with its challenge, and after the login with its numbers', async () => {
    const rig = new Rig();
    const sent: Buffer[] = [];
    rig.platform.transactions.onSend = (bytes) => sent.push(bytes);
    rig.call();
    const { sip: options, surroundings } = rig.site.cluster.peer('p1').core.explainable()!;
    const scene = { options, surroundings, stampKeys: [] };
    const explain = async (bytes?: Buffer): Promise<string> =>
      explainedText((await explainSip({ bytes } as SavedRequest, undefined, scene)) as Explanation);
    assert.match(await explain(sent[0]), /407 Trunk Login Required/u);
    assert.match(await explain(sent[2]), /trunk acme.*\+442079460000.*goes to s/su);
  });
});
