import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import { describe, it } from 'node:test';
import { bans } from '../../../../src/host/features/bans/index.ts';
import { scriptLimits } from '../../../../src/host/features/script/limits.ts';
import type { SipDecision, SipScriptRequest } from '../../../../src/index.ts';
import { uriOf } from '../../../sim/site/text-message.ts';
import { ScriptedSite, type RawClient } from './scripted-site.ts';

const never = (): Promise<undefined> => new Promise(() => undefined);
const copyCount = 12;

describe('One decision of the script', () => {
  it('holds for the copies, the CANCEL and the ACK of an INVITE at all peers', async () => {
    const site: ScriptedSite = new ScriptedSite(() =>
      site.after(700, { uri: `sip:run${site.runs.length}@example.com` }),
    );
    const client = site.client();
    for (let count = 0; count < copyCount; count++) {
      client.send({ extra: [`Timestamp: ${count}`] });
      await site.run(100);
    }
    client.send({ method: 'CANCEL' });
    await site.run();
    const toTag = client.responses.find(({ status }) => status === 487)!.tag('to')!;
    client.send({ method: 'ACK', toTag });
    await site.run();
    assert.equal(site.runs.length, 1);
    const seen = site.served.map(({ message: { method, uri } }) => `${method} ${uri}`);
    const expected = ['INVITE', 'CANCEL', 'ACK'].map((it) => `${it} sip:run1@example.com`);
    assert.deepEqual([...new Set(seen)], expected);
    assert.equal(new Set(site.served.map(({ instance }) => instance)).size, 1);
  });

  it('admits no other request with the same branch', async () => {
    const site = new ScriptedSite(({ callee }) => (callee === 'alice' ? {} : { status: 403 }));
    const client = site.client();
    client.send({});
    await site.run();
    for (let count = 0; count < copyCount; count++) client.send({ uri: 'sip:900@example.com' });
    await site.run();
    assert.deepEqual(
      site.served.map(({ message }) => message.uri),
      ['sip:alice@example.com'],
    );
  });

  it('still holds for a ringing call after a reload has removed the script', async () => {
    const site = new ScriptedSite(() => ({ uri: 'sip:new@example.com' }));
    const client = site.client();
    client.send({});
    await site.run();
    site.use(undefined);
    client.send({ method: 'CANCEL' });
    client.send({ callId: 'later' });
    await site.run();
    assert.deepEqual(site.served.map(({ message }) => message.uri).toSorted(), [
      'sip:alice@example.com',
      'sip:new@example.com',
      'sip:new@example.com',
    ]);
  });

  for (const transport of ['UDP', 'TCP'] as const) {
    it(`is aborted by a CANCEL over ${transport}, so that no server rings`, async () => {
      const site: ScriptedSite = new ScriptedSite(() => site.after(1_500, {}));
      const client = site.client(transport);
      const callIds = Array.from({ length: copyCount }, (_, at) => `call${at}`);
      for (const callId of callIds) client.send({ callId });
      await site.run(600);
      for (const callId of callIds) client.send({ callId, method: 'CANCEL' });
      await site.run(2_000);
      assert.deepEqual(site.served, []);
      assert.deepEqual(new Set(client.finals()), new Set(['200 CANCEL', '487 INVITE']));
      const ended = client.responses.filter(({ status }) => status === 487);
      assert.equal(new Set(ended.map((it) => it.first('call-id'))).size, copyCount);
      assert.ok(site.runs.every(({ signal }) => signal.aborted));
    });
  }
});

describe('The script', () => {
  it("replaces a caller's headers, and wins over a trunk's", async () => {
    const incomingHeaders = { set: { 'X-Account': 'trunk', 'X-Carrier': 'acme' } };
    const trunks = [{ name: 'acme', sources: ['203.0.113.50'], incomingHeaders }];
    const site = new ScriptedSite(
      ({ trunk }) => ({ headers: { 'X-Account': `Zoë at ${trunk}`, 'X-Billing-*': null } }),
      { config: { trunks } },
    );
    site.client().send({ extra: ['x-account: forged', 'X-Billing-Id: 1', 'X-Other: kept'] });
    await site.run();
    const { message } = site.served[0]!;
    const names = ['x-account', 'x-carrier', 'x-billing-id', 'x-other'];
    assert.deepEqual(
      names.map((name) => Buffer.from(message.all(name).join(), 'latin1').toString()),
      ['Zoë at acme', 'acme', '', 'kept'],
    );
  });

  it('sees an INVITE with an invented To tag, and no stray CANCEL, ACK or BYE passes it', async () => {
    const site = new ScriptedSite(() => ({ status: 403 }));
    const client = site.client();
    client.send({ toTag: 'invented' });
    client.send({ callId: 'cancel', method: 'CANCEL' });
    client.send({ callId: 'ack', method: 'ACK', toTag: 'invented' });
    client.send({ callId: 'bye', method: 'BYE', toTag: 'invented' });
    await site.run(1_000);
    assert.deepEqual(site.served, []);
    assert.deepEqual(client.finals().toSorted(), ['403 INVITE', '481 BYE', '481 CANCEL']);
  });

  it('sends all requests with one routing key to one instance', async () => {
    const site = new ScriptedSite(() => ({ key: 'room' }), { remoteServers: 4 });
    const client = site.client();
    for (let at = 0; at < copyCount; at++) client.send({ callId: `call${at}` });
    await site.run();
    assert.equal(site.served.length, copyCount);
    assert.equal(new Set(site.served.map(({ instance }) => instance)).size, 1);
  });

  const list = [1, 2, 3, 4].map((number) => ({
    name: `s${number}`,
    sip: `10.0.2.${number}:5080`,
    pool: number > 2 ? 'blue' : 'default',
  }));
  const withPools = { remoteServers: 4, config: { instances: { list } } };

  it('passes the ACK of a caller that ignores Record-Route', async () => {
    const site = new ScriptedSite(() => undefined, withPools);
    for (const server of site.site.servers.values()) server.behaviour = () => ({ ringMs: 10 });
    const client = site.client();
    for (let at = 0; at < copyCount; at++) {
      const callId = `call${at}`;
      client.send({ callId });
      await site.run();
      const toTag = client.responses.at(-1)!.tag('to')!;
      client.send({ callId, method: 'ACK', toTag, branch: `ack${at}` });
      await site.run(1_000);
    }
    assert.equal(site.served.filter(({ message }) => message.method === 'ACK').length, copyCount);
  });

  it("sends a server's call for any domain to its pool", async () => {
    const site = new ScriptedSite(() => ({ pool: 'blue' }), withPools);
    for (const server of site.site.servers.values()) server.behaviour = () => ({ ringMs: 10 });
    const call = site.site.servers.get('s1')!.call('sip:alice@customer.example');
    await site.run();
    for (const dialog of call.dialogs.values()) dialog.hangUp();
    await site.run();
    const seen = site.served.map(({ instance, message }) => `${instance} ${message.method}`);
    assert.match(seen.join(), /^(s[34]) INVITE,\1 ACK,\1 BYE$/);
  });

  it("sees a trunk's numbers as the servers do, and its own are not converted", async () => {
    const numbers = { country: 'DE', format: 'national' };
    const trunks = [{ name: 'acme', sources: ['203.0.113.50'], numbers }];
    const site = new ScriptedSite(() => ({ uri: 'sip:0815@pbx' }), { config: { trunks } });
    site.client().send({ uri: 'sip:0301234567@example.com' });
    await site.run();
    assert.deepEqual(
      [site.runs[0]!.callee, site.served[0]!.message.uri],
      ['+49301234567', 'sip:0815@pbx'],
    );
  });

  it('sees a number whose digits are escaped as a server would read it', async () => {
    const site = new ScriptedSite(() => undefined);
    site.client().send({ uri: 'sip:%2b%3900%2D1%40%23%%33%39@example.com' });
    await site.run();
    assert.equal(site.runs[0]!.callee, '+900-1%40%23%2539');
  });

  it('sees the number of a tel URI', async () => {
    const site = new ScriptedSite(() => undefined);
    site.client().send({ uri: 'tel:112;phone-context=+49' });
    await site.run();
    assert.deepEqual([site.runs[0]!.callee, site.runs[0]!.isEmergency], ['112', true]);
  });

  it('sees the Request-URI that a strict Route gives, and wins over it in each attempt', async () => {
    const site = new ScriptedSite(() => ({ uri: 'sip:chosen@pbx' }));
    for (const server of site.site.servers.values()) server.behaviour = () => ({ rejection: 503 });
    site.client().send({ uri: 'sip:112@example.com', extra: ['Route: <sip:900@example.com>'] });
    await site.run();
    assert.deepEqual([site.runs[0]!.callee, site.runs[0]!.isEmergency], ['900', false]);
    const seen = site.served.map(({ message }) => [message.uri, ...message.all('route')].join());
    assert.equal(new Set(site.served.map(({ instance }) => instance)).size, 2);
    assert.deepEqual([...new Set(seen)], ['sip:chosen@pbx']);
  });

  it("keeps the instance of a server's registered Contact, unless that is outside its pool", async () => {
    const site = new ScriptedSite(
      ({ server, header }) =>
        server === undefined ? { uri: 'sip:in@pbx', pool: header('X-Pool')! } : undefined,
      withPools,
    );
    const [provider] = site.site.carrier('provider.example', 'UDP', ['provider']);
    let contact = '';
    provider!.reply = (request) => ((contact = uriOf(request.first('contact'))), {});
    site.site.servers.get('s1')!.send('REGISTER', 'sip:provider.example', {}, () => undefined);
    await site.run();
    const reached = async (pool: string): Promise<Set<string>> => {
      site.served.length = 0;
      for (let at = 0; at < copyCount; at++)
        site.client().send({ callId: pool + String(at), uri: contact, extra: [`X-Pool: ${pool}`] });
      await site.run();
      return new Set(site.served.map(({ instance }) => instance));
    };
    assert.deepEqual(await reached('default'), new Set(['s1']));
    assert.deepEqual(await reached('blue'), new Set(['s3', 's4']));
  });

  it('gives 404 for a pool that does not exist', async () => {
    const site = new ScriptedSite(() => ({ pool: 'missing' }));
    const client = site.client();
    client.send({});
    await site.run();
    assert.deepEqual([client.finals(), site.served], [['404 INVITE'], []]);
  });
});

describe('A failure of the script', () => {
  const failures: Record<string, () => unknown> = {
    exception: () => Promise.reject(new Error('the database is down')),
    timeout: never,
    invalid: () => ({ staus: 403 }),
  };
  for (const [failure, sip] of Object.entries(failures)) {
    it(`by ${failure} gives 500, except for an emergency call`, async () => {
      const site = new ScriptedSite(sip as () => undefined);
      const client = site.client();
      client.send({ extra: ['Priority: emergency'] });
      client.send({ callId: 'help', uri: 'sip:112@example.com' });
      await site.run(scriptLimits.emergencyMs + 100);
      assert.deepEqual(
        site.served.map(({ message }) => message.uri),
        ['sip:112@example.com'],
      );
      await site.run(scriptLimits.timeoutMs);
      assert.deepEqual([...new Set(client.finals())], ['500 INVITE']);
      assert.equal(site.served.length, 1);
      assert.equal(site.count('script_runs', failure), 2);
      assert.match(site.logs.join(), /"callee":"alice".*the routing script has failed/);
    });
  }

  it('shows in the trace of an emergency call', async () => {
    const site = new ScriptedSite(never, { config: { trace: true } });
    site.client().send({ uri: 'sip:112@example.com' });
    await site.run(scriptLimits.emergencyMs + 100);
    const hops = site.site.cluster.running.flatMap(({ core }) => {
      const calls = core.trace!.calls({}).map(([call]) => call);
      return core.trace!.hops({ calls }).hops;
    });
    assert.match(JSON.stringify(hops), /failed, so the call is unchecked/u);
  });

  it('ends no established call', async () => {
    const site = new ScriptedSite(() => undefined);
    for (const server of site.site.servers.values()) server.behaviour = () => ({ ringMs: 10 });
    const call = site.site.client('phone', 'UDP').call('sip:alice@example.com');
    await site.run();
    site.use({ sip: never });
    const [dialog] = call.dialogs.values();
    const statuses: number[] = [];
    for (const method of ['INVITE', 'INFO', 'BYE']) {
      dialog!.send(method, [], (status) => status >= 200 && statuses.push(status));
      await site.run();
    }
    assert.deepEqual(statuses, [200, 200, 200]);
  });

  it('is not logged with its text if the script has read the body', async () => {
    const site = new ScriptedSite(({ body }) => JSON.parse(body!) as undefined);
    site
      .client()
      .send({ method: 'MESSAGE', body: 'PIN 4711', extra: ['Content-Type: text/plain'] });
    await site.run();
    assert.match(site.logs.join(), /the routing script has failed/);
    assert.doesNotMatch(site.logs.join(), /4711/);
  });

  it('by a full queue turns away the flood, but no other source', async () => {
    const site: ScriptedSite = new ScriptedSite(() => site.after(1_000, { status: 603 }), {
      peers: 1,
    });
    const [flood, other] = [site.client('TCP'), site.client('TCP', '203.0.113.51')];
    for (let at = 0; at <= scriptLimits.waitingMax; at++)
      flood.send({ method: 'MESSAGE', callId: `flood${at}` });
    await site.run(400);
    other.send({ method: 'MESSAGE' });
    await site.run(400);
    assert.deepEqual([flood.finals(), site.count('script_runs', 'full')], [['500 MESSAGE'], 1]);
    await site.run(1_000);
    assert.deepEqual(other.finals(), ['603 MESSAGE']);
  });
});

describe('A login through the script', () => {
  const md5 = (...parts: string[]): string => hash('md5', parts.join(':'));
  const secrets: Record<string, object> = {
    bob: { password: 'right' },
    carol: { password: null, ha1: md5('carol', 'phones', 'right').toUpperCase() },
    dave: { password: '' },
  };

  function sip(request: SipScriptRequest): SipDecision {
    const login = request.login('phones');
    if (login === undefined) return { challenge: 'phones' };
    if (!login.matches(secrets[login.user] as undefined)) return { status: 403 };
    return { headers: { 'X-User': login.user, Authorization: null } };
  }

  let serial = 0;

  /** Returns the last response to a REGISTER that answers a fresh challenge, or the given one. */
  async function register(
    site: ScriptedSite,
    client: RawClient,
    [user, password]: readonly [string, string],
    oldNonce?: string,
  ): Promise<RawClient['responses'][number] | undefined> {
    const uri = 'sip:example.com';
    const send = async (extra: string[]) => {
      client.responses.length = 0;
      client.send({ method: 'REGISTER', uri, callId: `register${++serial}`, extra });
      await site.run();
      return client.responses.at(-1);
    };
    const nonce = oldNonce ?? nonceOf(await send([]));
    const ha1 = md5(user, 'phones', password);
    const response = md5(ha1, nonce, '00000001', 'c', 'auth', md5('REGISTER', uri));
    return send([
      `Authorization: Digest username="${user}", realm="phones", nonce="${nonce}", uri="${uri}", response="${response}", qop=auth, nc=00000001, cnonce="c"`,
    ]);
  }

  function nonceOf(challenge: RawClient['responses'][number] | undefined): string {
    return /nonce="([^"]+)"/u.exec(challenge?.all('www-authenticate').join() ?? '')?.[1] ?? 'none';
  }

  it('admits only the right password, at any peer and with a new Call-ID', async () => {
    const site = new ScriptedSite(sip);
    const client = site.client();
    const tries = [
      ['bob', 'right'],
      ['carol', 'right'],
      ['bob', 'wrong'],
      ['dave', ''],
      ['nobody', 'undefined'],
    ] as const;
    const statuses = [];
    for (const login of tries) statuses.push((await register(site, client, login))?.status);
    assert.deepEqual(statuses, [200, 200, 403, 403, 403]);
    assert.deepEqual(
      site.served.map(({ message }) => [message.first('x-user'), ...message.all('authorization')]),
      [['bob'], ['carol']],
    );
  });

  it('challenges an expired nonce as stale, and one of another source too', async () => {
    const site = new ScriptedSite(sip);
    const client = site.client();
    client.send({ method: 'REGISTER' });
    await site.run();
    const nonce = nonceOf(client.responses[0]);
    const thief = await register(site, site.client('UDP', '203.0.113.66'), ['bob', 'right'], nonce);
    await site.run(600_000);
    const late = await register(site, client, ['bob', 'right'], nonce);
    assert.deepEqual([thief?.status, late?.status, site.served], [401, 401, []]);
    assert.match(late!.all('www-authenticate').join(), /stale=true/i);
  });

  it('reports wrong passwords to the bans', async () => {
    const ban = { failures: 5, withinMs: 600_000, forMs: 3_600_000 };
    const site = new ScriptedSite(sip, { config: { sip: { protection: { ban } } } });
    const client = site.client();
    for (let count = 0; count < 8; count++) await register(site, client, ['bob', `guess${count}`]);
    await site.run(2_000);
    const { core } = site.site.cluster.running[0]!;
    assert.match(JSON.stringify([...core.features.of(bans).list.all()]), /203\.0\.113\.50/);
  });
});
