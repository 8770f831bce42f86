import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Behaviour, Call, StrictAgent } from '../../sim/site/strict-agent.ts';
import type { TextMessage } from '../../sim/site/text-message.ts';
import { RecoverySite } from './recovery-site.ts';

type Edit = (text: string) => string;

/** Changes the text of each further request of a user agent, and sends it to the cluster. */
function rewrite({ proxy, transactions: { pool } }: StrictAgent, edit: Edit): void {
  const to = pool.to.bind(pool);
  pool.to = (transport) => {
    const channel = to(transport, proxy);
    const send: typeof channel.send = (bytes, failed) =>
      channel.send(Buffer.from(edit(bytes.toString())), failed);
    return { ...channel, send };
  };
}

/** Lets a user agent respond to the requests of one method with a fixed status, or with 0 not at all. */
function respond(agent: StrictAgent, method: string, status: number, headers: string[] = []) {
  const seen: TextMessage[] = [];
  agent.intercepts = (message, channel) => {
    if (message.status > 0 || message.method !== method) return false;
    seen.push(message);
    if (status > 0)
      agent.transactions.respond(agent.transactions.accept(message, channel), status, 'x', headers);
    if (status === 200 && method === 'BYE') agent.forget(message.first('call-id').toLowerCase());
    return true;
  };
  return seen;
}

function dial(rig: RecoverySite, phone: StrictAgent): Call {
  const call = phone.call('sip:room1@x');
  rig.run(4_000);
  assert.equal(call.status, 200);
  return call;
}

function answered(probeCalls: boolean) {
  const rig = new RecoverySite({ keys: { health: { probeCalls } } });
  const phone = rig.phone('phone');
  const call = dial(rig, phone);
  const leg = rig.legOf(call);
  return { rig, phone, call, ...leg };
}

const swapped: Edit = (text) =>
  text.replaceAll(/^(From|To):/gmu, (_, name) => (name === 'To' ? 'From:' : 'To:'));

describe('The INVITE of a call', () => {
  const unadmitted: Record<string, Behaviour> = {
    rejected: { rejection: 403 },
    challenged: { rejection: 401 },
    ignored: { isSilent: true },
  };
  for (const [name, behaviour] of Object.entries(unadmitted))
    it(`reaches no shared table if it is ${name}`, () => {
      const rig = new RecoverySite();
      let shared = '';
      rig.site.cluster.peer('p1').environment.links.interceptTables = (_from, _to, text) => {
        shared += text;
        return [0];
      };
      rig.behaviour = () => behaviour;
      rig.phone('a').call('sip:room1@x', undefined, { headers: ['Subject: ballast'] });
      rig.run(40_000);
      assert.doesNotMatch(shared, /ballast|m=audio/u);
      rig.finish();
    });

  it('is not replaced by a rejected one with the same Call-ID and tag', () => {
    const { rig, phone, call, name, server } = answered(false);
    respond(server, 'INVITE', 401);
    phone.mediaAddress = '198.51.100.66';
    phone.call('sip:room1@premium', call.response);
    rig.run(4_000);
    rig.crash(name);
    rig.untilAudio([call], 5_000);
  });
});

for (const probeCalls of [true, false]) {
  describe(`With probeCalls: ${probeCalls}, a call is not offered again after a BYE with`, () => {
    const forms: Record<string, Edit> = {
      'a From tag in another case': (it) => it.replace('tag=phone', 'tag=PHONE'),
      'another To tag': (it) => it.replace(/^To:.*/mu, '$&x'),
      'no From tag': (it) => it.replace(/^(From:.*);tag=.*/mu, '$1'),
      'swapped tags': swapped,
      'a Call-ID in another case': (it) =>
        it.replace('call-phone', 'CALL-phone').replace(/^BYE sip:[^@]*/u, 'BYE sip:room1'),
      'compact names and white space': (it) =>
        it.replace('From:', 'f :').replaceAll(';tag=', ' ; TAG = '),
      'no Route': (it) => it.replaceAll(/^Route:.*\r\n/gmu, ''),
    };
    for (const [form, edit] of Object.entries(forms))
      it(form, () => {
        const { rig, phone, call, name, server } = answered(probeCalls);
        const byes = respond(server, 'BYE', 200);
        rewrite(phone, edit);
        rig.dialogOf(call).hangUp();
        rig.run(probeCalls ? 5_000 : 100);
        rig.crash(name);
        rig.run(10_000);
        assert.ok(byes.length > 0);
        assert.equal(rig.offersOf(call).length, 0);
      });

    it("the Via of a peer's own request, which has missed its server", () => {
      const { rig, phone, call, name } = answered(probeCalls);
      rig.behaviour = () => ({ rejection: 480 });
      rig.crash(name);
      rig.run(5_000);
      rewrite(phone, (it) => it.replace(/(?<=UDP )[^;]*/u, 'party.recovery.invalid;rport'));
      rig.dialogOf(call).hangUp();
      rig.run(1_000);
      const offers = rig.offersOf(call).length;
      rig.run(10_000);
      assert.equal(rig.offersOf(call).length, offers);
    });
  });
}

describe("The peers' own requests", () => {
  const [acme, other, stranger] = ['198.51.100.201', '198.51.100.202', '198.51.100.66'];
  const credentials = { user: 'account', password: 'secret' };
  const trunks = Object.entries({ acme, other }).map(([name, address]) => ({
    ...{ name, credentials, sources: [address], gateways: [`${address}:5060`] },
  }));
  const keys = { trunks, outbound: [{ trunks: ['acme'] }], sip: { country: 'US' } };
  const contact =
    (host: string): Edit =>
    (it) =>
      it.replace(/^Contact:.*/mu, `Contact: <sip:+19005550100@${host}>`);
  const route =
    (host: string): Edit =>
    (it) =>
      it
        .replace(`Route: <sip:${host};lr>\r\n`, '')
        .replace('Contact:', `Record-Route: <sip:${host};lr>\r\n$&`);
  const maddr = (host: string) => contact(`phone.example;maddr=${host}`);

  /** Lets a caller lose its server, and returns the requests that have reached a third party. */
  function strays(source: string, edit: Edit, transport?: 'TCP') {
    const rig = new RecoverySite({ keys });
    const third = [acme, stranger].map((it) => rig.phone(it, transport, `${it}:5060`));
    const { name } = rig.legOf(rig.conference(1)[0]!);
    const phone = rig.phone('phone', transport, `${source}:5060`);
    rewrite(phone, edit);
    const call = dial(rig, phone);
    if (transport === 'TCP') phone.crash();
    rig.crash(name);
    rig.run(70_000);
    const atServers = rig
      .requestsAt('server', call.callId)
      .filter((it) => it.all('via').join().includes('server.recovery'));
    return [...third.flatMap((it) => rig.received.get(it)!), ...atServers].map((it) => it.method);
  }

  const named: Record<string, Edit> = {
    'a trunk in Contact': contact('acme.trunk.invalid'),
    'a carrier in Contact': contact(acme),
    'a carrier in maddr': maddr(acme),
    'a carrier in Record-Route': route(acme),
    'a trunk, without a From tag': (it) =>
      contact('acme.trunk.invalid')(it).replace(/^(From:.*);tag=.*/mu, '$1'),
  };
  for (const [name, edit] of Object.entries(named))
    for (const [role, source] of Object.entries({
      phone: '203.0.113.9',
      lan: '192.168.7.7',
      other,
    }))
      it(`do not follow the caller "${role}" to ${name}`, () =>
        assert.deepEqual(strays(source, edit), []));

  it('do not open a connection to a host that a phone has named', () =>
    assert.deepEqual(strays('203.0.113.9', contact(`${acme};transport=tcp`), 'TCP'), []));

  for (const [name, edit] of Object.entries({
    NAT: contact('10.9.9.9'),
    proxy: route('203.0.113.9'),
  }))
    it(`reach a caller behind a ${name}`, () => {
      const rig = new RecoverySite({ keys });
      const phone = rig.phone('phone', 'UDP', '203.0.113.9:5060');
      rewrite(phone, edit);
      const call = dial(rig, phone);
      rig.crash(rig.legOf(call).name);
      rig.untilAudio([call], 5_000);
    });

  it('reach a caller whose proxy has left the dialog after the INVITE', () => {
    const rig = new RecoverySite({ lostCalls: 'hang-up' });
    const proxy = rig.phone('proxy', 'UDP', '203.0.113.9:5060');
    const phone = rig.phone('phone', 'UDP', `${stranger}:5060`);
    const transmit = proxy.transactions.transmit.bind(proxy.transactions);
    proxy.transactions.transmit = (request, branch) =>
      request.method === 'ACK'
        ? phone.transactions.transmit(request, branch)
        : transmit(request, branch);
    rewrite(proxy, maddr(stranger));
    const byes = respond(phone, 'BYE', 200);
    rig.crash(rig.legOf(dial(rig, proxy)).name);
    rig.until(() => byes.length > 0, 5_000);
  });

  it("reach a carrier's unlisted host, but without the trunk's password", () => {
    const rig = new RecoverySite({ keys, lostCalls: 'hang-up' });
    const carrier = rig.phone('carrier', 'UDP', `${acme}:5060`);
    const challenge = ['WWW-Authenticate: Digest realm="acme", nonce="n"'];
    const byes = respond(rig.phone('host', 'UDP', `${stranger}:5060`), 'BYE', 401, challenge);
    rewrite(carrier, route(stranger));
    rig.crash(rig.legOf(dial(rig, carrier)).name);
    rig.run(10_000);
    assert.deepEqual(
      byes.map((it) => it.first('authorization')),
      [''],
    );
  });

  for (const side of ['party', 'server'])
    it(`cannot be imitated with their header and the Via of the ${side}`, () => {
      const limited = trunks.map((it) => ({ ...it, limits: { incoming: { callsMax: 1 } } }));
      const rig = new RecoverySite({ keys: { trunks: limited } });
      const carrier = rig.phone('carrier', 'UDP', `${acme}:5060`);
      rewrite(carrier, (it) => it.replace(/(?<=UDP )[^;]*/u, `${side}.recovery.invalid;rport`));
      const [first, second] = [1, 2].map(() => {
        const call = carrier.call('sip:room1@x', undefined, {
          headers: ['X-Sailring-Recovered: s1'],
        });
        rig.run(1_000);
        return rig.requestsAt('server', call.callId).map((it) => it.first('x-sailring-recovered'));
      });
      assert.deepEqual([first, second], [[''], []]);
    });
});
