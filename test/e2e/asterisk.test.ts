import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { it, type TestContext } from 'node:test';
import { requireAsterisk, type Asterisk } from '../support/asterisk.ts';
import {
  hosts,
  secondGateway,
  startAsteriskSite,
  type AsteriskSite,
} from '../support/asterisk-site.ts';
import type { Baresip } from '../support/baresip.ts';
import { hearEachOther, measureGap, serverRunning } from '../support/conference.ts';
import { untilConfirmed } from '../support/counted-calls.ts';
import { requireNamespaces } from '../support/namespaces.ts';
import { isCalm, isComplete } from '../support/site-state.ts';
import { suite } from '../support/suite.ts';
import { hasTone, wavBytesPerSecond, wavHeaderBytes } from '../support/tone.ts';
import { requireTool } from '../support/tools.ts';

const devices = {
  alice: { transport: 'udp', isBehindNat: true },
  bob: { transport: 'tls', isBehindNat: true },
  carol: { transport: 'udp' },
  dave: { transport: 'tcp' },
} as const;
type User = keyof typeof devices;
const users = Object.keys(devices) as User[];
const numbers = { alice: '201', bob: '202', carol: '203', dave: '204' };

interface Office extends AsteriskSite {
  readonly phones: Record<User, Baresip>;
  /** The hosts that have not been killed. */
  readonly living: Set<number>;
}

const features: Record<string, (office: Office, t: TestContext) => Promise<void>> = {
  'voicemail records a message, lights the lamp, and *97 reaches that mailbox': async (office) => {
    const { site, servers, phones, plugIn } = office;
    const { alice } = phones;
    alice.dial(numbers.dave);
    const logs = (): string => [...servers.values()].map((server) => server.log()).join('');
    await site.until('the greeting plays', () => logs().includes("Playing 'vm-theperson"));
    alice.type('#');
    const recording = (): Buffer => {
      const [file] = globSync(join(site.folder, '*/var/spool/asterisk/voicemail/*/dave/tmp/*.wav'));
      return file === undefined ? Buffer.alloc(0) : readFileSync(file).subarray(wavHeaderBytes);
    };
    await site.until('the message is recorded', () => recording().length > 2 * wavBytesPerSecond);
    assert.ok(hasTone(recording(), alice.hertz));
    assert.ok(!hasTone(recording(), phones.bob.hertz));
    await hangUp(office, [alice]);

    const dave = (phones.dave = await plugIn({ user: 'dave', ...devices.dave }));
    await dave.prints(/Voice-Message: 1\/0/);
    dave.dial('*97');
    await dave.prints(/Call established/);
    const server = servers.get(await hostOf(office, 'dave'))!;
    assert.match((await server.channels()).join(), /VoiceMailMain!dave@default/);
    assert.match(await server.command('voicemail show users'), /dave +Dave +1/);
    await hangUp(office, [dave]);
  },

  'phones over UDP, TCP and TLS, also behind NAT, call each other by number': async (office, t) => {
    const homes = await Promise.all(users.map((user) => hostOf(office, user)));
    t.diagnostic(`${users.join()} are registered at ${homes.join()}`);
    assert.ok(new Set(homes).size > 1);
    await callEveryPhone(office);
  },

  'probes confirm both legs of a live call, and deny them once their BYEs are lost': async (
    office,
    t,
  ) => {
    const { site, servers, phones } = office;
    const home = await hostOf(office, 'carol');
    await call(office, 'carol', 'dave');
    const { count } = JSON.parse((await site.admin(home, '/calls'))!) as { count: number };
    assert.ok(count >= 2);
    await untilConfirmed(site, home, count);
    // Asterisk confirms a dialog for as long as it retransmits its BYE, which is 32 s.
    if (suite === 'release' && requireTool('nft', t)) {
      const chain = 'add table t; add chain t out { type filter hook output priority 0; }';
      const dropByes = `${chain}; add rule t out udp dport 5070 @th,64,24 0x425945 drop`;
      for (const host of hosts) await site.run(host, 'nft', [dropByes]);
      for (const server of servers.values()) await server.command('channel request hangup all');
      await untilConfirmed(site, home, 0);
      const metrics = await Promise.all(hosts.map((host) => site.admin(host, '/metrics')));
      assert.match(metrics.join(), /calls_corrected_total\{.*reason="denied".*\} [1-9]/u);
      for (const host of hosts) await site.run(host, 'nft', ['delete table t']);
      for (const phone of [phones.carol, phones.dave]) await phone.prints(/session closed/);
    }
    await hangUp(office, [phones.carol]);
  },

  'a browser over WSS is called and calls': async (office) => {
    const { site, phones } = office;
    const program = join(import.meta.dirname, '../support/browser-phone-main.ts');
    const erin = site.start('outside', process.execPath, [program]);
    await site.until('erin is registered', () => erin.output().includes('registered'));
    phones.alice.dial('205');
    await phones.alice.hears(phones.alice);
    await hangUp(office, [phones.alice]);
    await site.until('erin has received the BYE', () => erin.output().includes('ended'), 30_000);
    erin.child.stdin?.write(`${numbers.bob}\n`);
    await phones.bob.answer();
    await phones.bob.hears(phones.bob);
    await hangUp(office, [phones.bob]);
    erin.child.stdin?.end();
  },

  'a ring group rings on all Asterisks, and stops when one phone answers': async (office) => {
    const { alice, bob, carol, dave } = office.phones;
    alice.dial('300');
    for (const phone of [bob, carol, dave])
      await phone.prints(/Incoming call from: Alice sip:201@/);
    await carol.answer();
    for (const phone of [bob, dave]) await phone.prints(/CANCEL sip:/);
    await talk(alice, carol);
    await hangUp(office, [carol]);
  },

  'a blind transfer reaches a phone on another Asterisk': async (office) => {
    const [caller, transferor, target] = await transferParties(office);
    await call(office, caller, transferor);
    office.phones[transferor].type(`/transfer ${numbers[target]}\n`);
    await office.phones[target].answer();
    await talk(office.phones[caller], office.phones[target]);
    await hangUp(office, [office.phones[caller]]);
  },

  'an attended transfer joins calls on two Asterisks': async (office) => {
    const { phones, servers } = office;
    const [caller, transferor, target] = await transferParties(office);
    const phone = phones[transferor];
    await call(office, caller, transferor);
    // A call by name goes straight to the callee's Asterisk, so the transferor's two calls are on different ones.
    phone.dial(target);
    await phones[target].answer();
    await phone.prints(/Call established/);
    const replaces = encodeURIComponent(lastDialogOf(phone));
    phone.type(`/line 1\n/transfer <sip:${target}@sip.example.com?Replaces=${replaces}>\n`);
    await talk(phones[caller], phones[target]);
    assert.match(servers.get(await hostOf(office, transferor))!.log(), /external_replaces@phones/);
    await hangUp(office, [phones[caller]]);
  },

  'a conference joins callers who dial it and callers who are transferred': async (office) => {
    const { alice, bob, carol, dave } = office.phones;
    await call(office, 'carol', 'dave');
    dave.type('/transfer 642\n');
    alice.dial('642');
    bob.dial('642');
    await Promise.all([alice.hears(bob, carol), bob.hears(alice, carol), carol.hears(alice, bob)]);
    await hangUp(office, [alice, bob, carol]);
  },

  'a queue rings agents on all Asterisks, and skips a busy one': async (office) => {
    const { alice, bob, carol, dave } = office.phones;
    const agents = ['bob', 'carol', 'dave'] as const;
    assert.ok(new Set(await Promise.all(agents.map((user) => hostOf(office, user)))).size > 1);
    alice.dial('400');
    for (const user of agents) await office.phones[user].prints(/Incoming call from: Alice/);
    await carol.answer();
    await talk(alice, carol);
    await hangUp(office, [alice]);

    carol.dial('700');
    await carol.hears(carol);
    await call(office, 'alice', 'bob');
    bob.type('/transfer 400\n');
    await dave.answer();
    await talk(alice, dave);
    assert.doesNotMatch(carol.output(), /INVITE sip:carol/);
    await hangUp(office, [alice, carol]);
  },

  'a phone picks up a call that rings on another Asterisk': async (office) => {
    const [caller, picker, callee] = await transferParties(office);
    const { phones } = office;
    for (const code of [`**${numbers[callee]}`, `**${callee}`, '*8']) {
      phones[caller].dial(numbers[callee]);
      await phones[callee].reaches('ringing');
      phones[picker].dial(code);
      await talk(phones[caller], phones[picker]);
      await phones[callee].prints(/CANCEL sip:/);
      await hangUp(office, [phones[caller]]);
    }
    phones[picker].dial('*8');
    await phones[picker].prints(/session closed: 404/);
  },

  'emergency numbers reach the carrier with the main number and a priority': async (office) => {
    const { carrier, phones } = office;
    for (const number of ['112', '911']) {
      phones.carol.dial(number);
      await phones.carol.hears(phones.carol);
      assert.ok(carrier.log().includes(`${number} from +15550100, priority emergency`));
      await hangUp(office, [phones.carol]);
    }
  },

  'the trunk registers, and carries calls in both directions': async (office) => {
    const { site, carrier, phones } = office;
    phones.bob.dial('+15550199');
    await phones.bob.hears(phones.bob);
    await hangUp(office, [phones.bob]);

    const contacts = (): Promise<string> => carrier.command('pjsip show contacts');
    await site.until('the trunk is registered', async () =>
      (await contacts()).includes('account/'),
    );
    await carrier.command('channel originate PJSIP/account application Echo');
    await phones.alice.answer();
    await phones.alice.hears(phones.alice);
    await carrier.command('channel request hangup all');
    await hangUp(office, []);
  },

  'an outside caller passes neither as an Asterisk nor as the carrier': async ({ plugIn }) => {
    // The first phone even has the password of the Asterisks.
    for (const [user, target, status] of [
      ['cluster', 'alice', 403],
      ['acme', '+15550100', 401],
    ] as const) {
      const phone = await plugIn({ user, transport: 'udp', registerSeconds: 0 });
      phone.dial(target);
      await phone.prints(/session closed/);
      assert.equal(Number([...phone.output().matchAll(/SIP\/2\.0 (\d+)/g)].at(-1)?.[1]), status);
      phone.unplug();
    }
  },

  'a conference keeps its callers, a mute and its lock after kill -9': async (office, t) => {
    await traceSip(office);
    const { servers, phones, plugIn } = office;
    const trunk = { transport: 'udp', gateway: secondGateway, registerSeconds: 0 } as const;
    const guest = await plugIn({ user: '+15550199', ...trunk });
    const members = [phones.alice, phones.bob, guest];
    for (const phone of members) phone.dial(phone === guest ? '+15550642' : '642');
    await hearEachOther(members);
    const [, server] = await serverRunning(servers, 'ConfBridge');
    phones.carol.dial('642');
    await guest.hears(phones.carol);
    await server.command('confbridge mute 642 PJSIP/carol');
    await server.command('confbridge lock 642');
    await crash(office, t, server, members, /~642~Yes~/u);
    const [, next] = await serverRunning(servers, 'ConfBridge');
    assert.match(await next.command('confbridge list 642'), /^PJSIP\/recovered-\w+ +m .* 203/mu);
    await office.site.until('the room is locked again', async () =>
      /^642 +4 +0 Yes/mu.test(await next.command('confbridge list')),
    );
    await hangUp(office, [...members, phones.carol]);
    guest.unplug();
  },

  'a call between two phones outlives two Asterisks': async (office, t) => {
    const { servers, phones } = office;
    await traceSip(office);
    await call(office, 'alice', 'bob');
    for (const application of ['Dial', 'Bridge']) {
      const [, server] = await serverRunning(servers, application);
      await crash(office, t, server, [phones.alice, phones.bob], /Resume: call/u);
    }
    await hangUp(office, [phones.bob]);
  },

  'draining a host loses no call': async (office, t) => {
    const { site, phones } = office;
    const holder = await site.holderOf('192.0.2.10');
    const homes = await Promise.all(users.map((user) => hostOf(office, user)));
    const host = homes.find((home) => home !== holder)!;
    await call(office, 'alice', 'bob');
    await call(office, 'carol', 'dave');
    const channels = await office.servers.get(host)!.channels();
    t.diagnostic(`host ${host} drains with ${channels.length} channels`);
    assert.notEqual(await site.admin(host, '/drain', 'POST'), undefined);
    assert.equal(await site.admin(host, '/readyz'), undefined);
    await Promise.all([talk(phones.alice, phones.bob), talk(phones.carol, phones.dave)]);
    await hangUp(office, [phones.alice, phones.carol]);
    await site.admin(host, '/undrain', 'POST');
    await site.peersReady();
  },

  'killing the holder of the floating addresses loses only its own calls': async (office, t) => {
    const { site, phones, living } = office;
    const host = await site.holderOf('192.0.2.10');
    const homes = await Promise.all(users.map((user) => hostOf(office, user)));
    const victims = users.filter((_, at) => homes[at] === host).map((user) => phones[user]);
    // Only phones on UDP can be sure to hang up, because all connections end with the holder.
    const survivors = [phones.alice, phones.carol].filter((phone) => !victims.includes(phone));
    const callers = [...victims, ...survivors];
    // The victims call their voicemail, because another call would be recovered and keep a channel at another host.
    for (const phone of callers) phone.dial(victims.includes(phone) ? '*97' : '700');
    for (const phone of victims) await phone.prints(/Call established/);
    await Promise.all(survivors.map((phone) => phone.hears(phone)));
    site.killHost(host);
    living.delete(host);
    await site.holderOf('192.0.2.10', host);
    await Promise.all(survivors.map((phone) => phone.hears(phone)));
    await hangUp(office, survivors);
    t.diagnostic(`host ${host} took ${victims.length} of ${callers.length} calls with it`);
    await registerAgain(office);
    await callEveryPhone(office);
  },
};

it('The site of examples/asterisk/', async (t) => {
  const tools = ['baresip', 'chromium', 'curl', 'keepalived', 'openssl'] as const;
  if (!requireAsterisk(t) || !requireNamespaces(t)) return;
  if (!tools.every((name) => requireTool(name, t))) return;
  const started = await startAsteriskSite(t);
  const office = { ...started, phones: {} as Office['phones'], living: new Set(hosts) };
  // Dave's phone is still switched off, so that his calls go to voicemail.
  for (const user of ['alice', 'bob', 'carol'] as const) {
    office.phones[user] = await started.plugIn({ user, ...devices[user] });
  }
  for (const [name, check] of Object.entries(features)) {
    const outcome = { hasPassed: false };
    await t.test(name, async (subtest) => {
      await isComplete(office);
      await isCalm(office);
      await check(office, subtest);
      outcome.hasPassed = true;
    });
    // A failed check leaves calls behind, so the later ones would only time out.
    if (!outcome.hasPassed) return;
  }
});

async function traceSip({ servers }: Office): Promise<void> {
  for (const server of servers.values()) await server.command('pjsip set logger on');
}

/** Kills an Asterisk once it has sent a matching resume point for each of its channels, and starts it again. */
async function crash(
  office: Office,
  t: TestContext,
  server: Asterisk,
  phones: readonly Baresip[],
  point: RegExp,
): Promise<void> {
  const { length } = await server.channels();
  await office.site.until('the resume points are set', () => {
    const sent = server
      .log()
      .split('<---')
      .filter((it) => point.test(it));
    return new Set(sent.map((it) => /^From: .*/mu.exec(it)?.[0])).size >= length;
  });
  await measureGap(t, phones, () => {
    server.signal('SIGKILL');
  });
  await server.restart();
  await isComplete(office);
}

async function talk(one: Baresip, other: Baresip): Promise<void> {
  await Promise.all([one.hears(other), other.hears(one)]);
}

async function call({ phones }: Office, caller: User, callee: User): Promise<void> {
  phones[caller].dial(numbers[callee]);
  await phones[callee].answer();
  await talk(phones[caller], phones[callee]);
}

/** Lets each phone make one call and receive one. */
async function callEveryPhone(office: Office): Promise<void> {
  const { alice, bob, dave } = office.phones;
  await Promise.all([call(office, 'alice', 'bob'), call(office, 'carol', 'dave')]);
  await hangUp(office, [alice, dave]);
  await Promise.all([call(office, 'bob', 'carol'), call(office, 'dave', 'alice')]);
  await hangUp(office, [bob, alice]);
}

/** Hangs up these phones, and waits until the BYEs have ended every call on all Asterisks and phones. */
async function hangUp(office: Office, some: readonly Baresip[]): Promise<void> {
  const { site, servers, living, phones } = office;
  for (const phone of some) phone.type('/hangup\n');
  const running = [...living].map((host) => servers.get(host)!);
  const isIdle = async (): Promise<boolean> =>
    (await Promise.all(running.map((server) => server.channels()))).flat().length === 0;
  // Asterisk's own RTP timeout, which would hide a lost BYE, is 30 s.
  await site.until('no Asterisk has a channel', isIdle, 25_000);
  if (living.size === hosts.length) {
    const busy = Object.values(phones).filter((phone) =>
      phone.output().includes('Call established'),
    );
    for (const phone of busy) await phone.prints(/BYE sip:/);
  }
  for (const phone of Object.values(phones)) phone.forget();
}

/** Restarts the phones, in place of waiting up to two minutes for their next REGISTER. */
async function registerAgain({ phones, plugIn }: Office): Promise<void> {
  await Promise.all(
    users.map(async (user) => {
      phones[user].unplug();
      phones[user] = await plugIn({ user, ...devices[user] });
    }),
  );
}

/**
 * Returns the host of a user's latest registration. A phone whose refresh meets a crash or a drain moves to another
 * Asterisk, and the former one lists its contact until that expires.
 */
async function hostOf({ servers, living }: Office, user: User): Promise<number> {
  const expiry = new RegExp(`/contact/${user};.*"expiration_time":"(\\d+)"`, 'gu');
  const contacts: { host: number; expiresAtSeconds: number }[] = [];
  for (const host of living) {
    const stored = await servers.get(host)!.command('database show registrar');
    for (const [, seconds] of stored.matchAll(expiry))
      contacts.push({ host, expiresAtSeconds: Number(seconds) });
  }
  const [latest] = contacts.toSorted((one, other) => other.expiresAtSeconds - one.expiresAtSeconds);
  assert.ok(latest !== undefined, `${user} is not registered`);
  return latest.host;
}

/** Returns a caller, a transferor and a target. The last two are registered at different Asterisks. */
async function transferParties(office: Office): Promise<[User, User, User]> {
  const home = await hostOf(office, 'carol');
  for (const target of ['alice', 'bob', 'dave'] as const) {
    const caller = target === 'alice' ? 'bob' : 'alice';
    if ((await hostOf(office, target)) !== home) return [caller, 'carol', target];
  }
  throw new Error('all phones are registered at one Asterisk');
}

/** Returns the Replaces value (RFC 3891) of the phone's latest outgoing call. baresip 1.0 cannot write it itself. */
function lastDialogOf(phone: Baresip): string {
  const ack = phone.output().split('ACK sip:').at(-1) ?? '';
  const field = (pattern: RegExp): string => pattern.exec(ack)?.[1] ?? '';
  const tags = `to-tag=${field(/^To:.*;tag=(\S+)/m)};from-tag=${field(/^From:.*;tag=(\S+)/m)}`;
  return `${field(/^Call-ID: (\S+)/m)};${tags}`;
}
