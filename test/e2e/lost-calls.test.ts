import assert from 'node:assert/strict';
import { join } from 'node:path';
import { it, type TestContext } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { requireAsterisk, type Asterisk } from '../support/asterisk.ts';
import { secondGateway, startAsteriskSite } from '../support/asterisk-site.ts';
import { Baresip } from '../support/baresip.ts';
import { hearEachOther, measureGap, serverRunning } from '../support/conference.ts';
import { balancers, serverHosts, spray, startMediaSite } from '../support/media-site.ts';
import type { NamespaceSite, SiteProcess } from '../support/namespace-site.ts';
import { requireNamespaces } from '../support/namespaces.ts';
import type { SiteEngine } from '../support/site-engine.ts';
import { SiteSockets } from '../support/site-sockets.ts';
import { hasSummary, isCalm, isComplete } from '../support/site-state.ts';
import { requireTool } from '../support/tools.ts';

/* Kills the servers and engines of both examples during real calls. Each check leaves the site idle and complete. */

interface Office {
  readonly site: NamespaceSite;
  readonly servers: ReadonlyMap<number, Asterisk>;
  readonly peers: Map<number, SiteProcess>;
  /** Empty without media anchoring. */
  readonly engines: readonly SiteEngine[];
  /** Alice is behind NAT. */
  readonly alice: Baresip;
  readonly bob: Baresip;
  readonly carol: Baresip;
  /** The guest calls through the trunk. */
  readonly guest: Baresip;
}

type Checks = Record<string, (office: Office, t: TestContext) => Promise<void>>;

/** This is longer than the silence after which a host counts as dead. */
const outageMs = 15_000;
/** This is below the RTP timeouts of Asterisk and rtpengine, which would hide a lost BYE. */
const timeoutMs = 25_000;

const common: Checks = {
  'a conference outlives kill -9 of two Asterisks, and then has hold and BYE': async (
    office,
    t,
  ) => {
    const { alice, bob, guest } = office;
    const members = await confer(office, '642');
    for (let round = 0; round < 2; round++) await crash(office, t, 'ConfBridge', members);
    const [, server] = await serverRunning(office.servers, 'ConfBridge');
    for (const phone of [alice, guest]) await holds(phone, bob);
    await refreshes(server, members);
    await bob.hears(alice, guest);
    for (const phone of [alice, guest]) assert.equal(await phone.hangUp(), 200);
    await hasChannels(office, 1);
    await server.command('channel request hangup all');
    await isIdle(office);
  },

  'a recovered caller of the carrier may not transfer': async (office, t) => {
    const { alice, bob, guest } = office;
    await crash(office, t, 'ConfBridge', await confer(office, '643'));
    guest.transfer('203');
    await guest.prints(/transfer failed: (?:404|603) /);
    await hangUp(office, [alice, bob, guest]);
  },

  'a recovered echo test returns DTMF, and ends at #': async (office, t) => {
    const { site, alice } = office;
    const servers = [...office.servers.values()];
    for (const server of servers) await server.command('pjsip set logger on');
    alice.dial('700');
    await alice.hears(alice);
    // No event announces the echo test, so its point follows within a second.
    await site.until('the call has its resume point', () =>
      servers.some((it) => it.log().includes('X-Sailring-Resume: echo')),
    );
    await crash(office, t, 'Echo', [alice]);
    alice.type('5');
    await alice.prints(/received event: '5'/);
    alice.type('#');
    await isIdle(office);
  },

  'a caller who has reached the room by a hop is recovered': async (office, t) => {
    const { servers, alice, bob, carol } = office;
    alice.dial('bob');
    await bob.answer();
    const [home] = await serverRunning(servers, 'Dial');
    bob.transfer(await enterRoom(office, carol, (host) => host !== home));
    await hearEachOther([alice, carol]);
    const server = await crash(office, t, 'ConfBridge', [alice, carol]);
    assert.match((await server.channels()).join('\n'), /^PJSIP\/recovered-.*!201!/m);
    await hangUp(office, [alice, carol]);
  },

  'a recovered caller of a queue keeps its agent, and may transfer': async (office, t) => {
    const { alice, bob, carol } = office;
    alice.dial('400');
    await bob.answer();
    await hearEachOther([alice, bob]);
    await carol.reaches('idle');
    await crash(office, t, 'Queue', [alice, bob]);
    carol.forget();
    alice.transfer(carol.user);
    await carol.answer();
    await hearEachOther([bob, carol]);
    await hangUp(office, [carol]);
  },

  'a call between users and a call of the carrier go on, and ring no phone again': async (
    office,
    t,
  ) => {
    const { alice, bob, guest } = office;
    for (const [caller, target, callee] of [
      [alice, 'bob', bob],
      [guest, '+15550100', alice],
    ] as const) {
      caller.dial(target);
      await callee.answer();
      await hearEachOther([caller, callee]);
      await keepsCall(office, t, [caller, callee]);
    }
  },

  'an outgoing call goes on, and is not dialled again': async (office, t) => {
    const { alice, guest, engines } = office;
    alice.dial('+15550199');
    // Without anchoring, the carrier's gateway is an Asterisk with an echo.
    if (engines.length > 0) await guest.answer();
    const parties = engines.length > 0 ? [alice, guest] : [alice];
    await hearEachOther(parties);
    await keepsCall(office, t, parties);
  },

  'a browser stays in its conference': async (office) => {
    const { site, servers, bob } = office;
    const erin = await browserInRoom(office, bob);
    const [, server] = await serverRunning(servers, 'ConfBridge');
    server.signal('SIGKILL');
    await bob.hears({ user: 'erin', hertz: browserHertz });
    erin.child.stdin?.write(`/listen ${bob.hertz}\n`);
    await site.until('erin hears bob', () => /^heard$/m.test(erin.output()), timeoutMs);
    erin.child.stdin?.write('/hangup\n');
    await server.restart();
    await hangUp(office, [bob]);
    erin.child.stdin?.end();
  },

  'a forged X-Sailring-Recovered gets the usual challenge': async ({ site }, t) => {
    const socket = await new SiteSockets(t, site, 'outside').bind('203.0.113.2', 5090);
    let responses = '';
    socket.on('message', (bytes) => (responses += bytes.toString()));
    const invite = [
      'INVITE sip:642@sip.example.com SIP/2.0',
      'Via: SIP/2.0/UDP 203.0.113.2:5090;branch=z9hG4bKforged',
      'Max-Forwards: 70',
      'From: <sip:alice@sip.example.com>;tag=forged',
      'To: <sip:642@sip.example.com>',
      'Call-ID: forged',
      'CSeq: 1 INVITE',
      'Contact: <sip:alice@203.0.113.2:5090>',
      'X-Sailring-Recovered: peer-1;age=5',
      'x-sailring-recovered : peer-1;age=5',
      'Content-Length: 0\r\n\r\n',
    ].join('\r\n');
    const status = (): string | undefined => /^SIP\/2\.0 ([2-6]\d\d)/m.exec(responses)?.[1];
    await site.until('the INVITE has a final response', () => {
      if (status() === undefined) socket.send(invite, 5060, '192.0.2.10');
      return status() !== undefined;
    });
    assert.equal(status(), '401');
  },

  'a pause of Asterisk harms no call': async (office) => {
    await survives(office, async (_, server) => {
      server.signal('SIGSTOP');
      await pause(outageMs);
      server.signal('SIGCONT');
    });
  },

  'kill -9 of only a peer harms no call': async (office) => {
    const { site, peers } = office;
    await survives(office, async (roomHost) => {
      const isSidecar = peers.has(roomHost);
      const host = isSidecar ? roomHost : await site.holderOf('192.0.2.20');
      peers.get(host)!.child.kill('SIGKILL');
      const others = balancers.filter((other) => other !== host);
      if (!isSidecar) spray(site, others);
      await pause(outageMs);
      peers.set(host, site.startPeer(host));
      await site.peersReady([...peers.keys()]);
      if (!isSidecar) spray(site, balancers);
    });
  },
};

const withoutAnchoring: Checks = {
  'a firewall that rejects every packet of the other hosts harms no call': async (office) => {
    const { site, peers } = office;
    await survives(office, async (host) => {
      const others = [...peers.keys()].filter((it) => it !== host).map((it) => `192.0.2.${it}`);
      const rule = (address: string): string =>
        `ip ${address} { ${others.join()} } meta l4proto { tcp, udp } reject`;
      // By default, Linux sends a host one ICMP error a second and drops its other packets, which can look like a power cut.
      await site.run(host, 'sh', ['-c', 'echo 0 >/proc/sys/net/ipv4/icmp_ratemask']);
      site.nft(
        host,
        `table ip cut {
          chain in { type filter hook input priority 0; ${rule('saddr')}; }
          chain out { type filter hook output priority 0; ${rule('daddr')}; }
        }`,
      );
      await pause(outageMs);
      site.nft(host, 'delete table ip cut');
      await isComplete(office);
    });
  },

  'a conference outlives a power cut of its host': async (office, t) => {
    const { site, servers, peers } = office;
    const holder = await site.holderOf('192.0.2.10');
    const host = await cutPower(office, t, (other) => other !== holder);
    site.bootHost(host);
    await servers.get(host)!.restart();
    peers.set(host, site.startPeer(host));
    site.startKeepalived(host);
    await site.peersReady();
  },

  'a conference outlives a power cut of the holder of the floating addresses': async (
    office,
    t,
  ) => {
    const holder = await office.site.holderOf('192.0.2.10');
    await cutPower(office, t, (host) => host === holder);
  },
};

const withAnchoring: Checks = {
  'a conference outlives kill -9 of each engine, and then has hold and BYE': async (office, t) => {
    const { servers, engines, alice, bob, guest } = office;
    const members = await confer(office, '644');
    const sizes = await Promise.all(engines.map(async (engine) => (await engine.calls()).length));
    for (const engine of sizes[0] === 0 ? engines.toReversed() : engines) {
      await measureGap(t, members, () => engine.kill());
      await engine.start();
      await hasSummary(office, /^(?!.*rtp-)/);
    }
    const [, server] = await serverRunning(servers, 'ConfBridge');
    for (const phone of [alice, guest]) await holds(phone, bob);
    await refreshes(server, members);
    assert.equal(await alice.hangUp(), 200);
    await hasChannels(office, 2);
    await server.command('channel request hangup all');
    await isIdle(office);
  },

  'a conference outlives a power cut of its host': async (office, t) => {
    await cutPower(office, t, () => true);
  },
};

const browserHertz = 1_500;
const guestOptions = { user: '+15550199', transport: 'udp', registerSeconds: 0 } as const;

it('Lost calls on the site of examples/asterisk/', async (t) => {
  if (!hasTools(t)) return;
  const { plugIn, ...started } = await startAsteriskSite(t);
  await run(t, withoutAnchoring, {
    ...started,
    engines: [],
    alice: await plugIn({ user: 'alice', transport: 'udp', isBehindNat: true }),
    bob: await plugIn({ user: 'bob', transport: 'udp' }),
    carol: await plugIn({ user: 'carol', transport: 'tcp' }),
    guest: await plugIn({ ...guestOptions, gateway: secondGateway }),
  });
});

it('Lost calls on the site of examples/rtpengine/', async (t) => {
  if (!hasTools(t) || !requireTool('rtpengine', t)) return;
  const { site, peers, servers, engines } = await startMediaSite(t);
  const alice = new Baresip(site, { user: 'alice', transport: 'udp', isBehindNat: true });
  const bob = new Baresip(site, { user: 'bob', transport: 'tcp' });
  const carol = new Baresip(site, { user: 'carol', transport: 'tcp' });
  const guest = new Baresip(site, { ...guestOptions, gateway: '198.51.100.1' });
  for (const phone of [alice, bob, carol]) await phone.registered();
  await guest.prints(/baresip is ready/);
  await run(t, withAnchoring, {
    ...{ site, peers, alice, bob, carol, guest },
    servers: new Map(serverHosts.map((host, at) => [host, servers[at]!])),
    engines: [...engines.values()],
  });
});

function hasTools(t: TestContext): boolean {
  const tools = ['baresip', 'chromium', 'curl', 'keepalived', 'openssl'] as const;
  return requireAsterisk(t) && requireNamespaces(t) && tools.every((name) => requireTool(name, t));
}

async function run(t: TestContext, own: Checks, office: Office): Promise<void> {
  for (const [name, check] of Object.entries({ ...common, ...own })) {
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
}

/** Lets Alice, Bob and the guest meet in a room. */
async function confer({ alice, bob, guest }: Office, room: string): Promise<Baresip[]> {
  const members = [alice, bob, guest];
  for (const phone of members) phone.dial(phone === guest ? `+15550${room}` : room);
  await hearEachOther(members);
  return members;
}

/** Lets a phone try the rooms until one is on a wanted host, and returns its number. The phone stays in that room. */
async function enterRoom(
  office: Office,
  phone: Baresip,
  isWanted: (host: number) => boolean,
): Promise<string> {
  for (let room = 600; room < 700; room++) {
    phone.dial(String(room));
    await phone.prints(/Call established/);
    let host = 0;
    await office.site.until('the phone is in the room', async () => {
      [host] = await serverRunning(office.servers, 'ConfBridge').catch(() => [0] as const);
      return host !== 0;
    });
    if (isWanted(host)) return String(room);
    await phone.hangUp();
  }
  throw new Error('no room is on a wanted host');
}

async function browserInRoom(office: Office, other: Baresip): Promise<SiteProcess> {
  const { site } = office;
  const program = join(import.meta.dirname, '../support/browser-phone-main.ts');
  const erin = site.start(office.engines.length > 0 ? 'home' : 'outside', process.execPath, [
    program,
    String(browserHertz),
  ]);
  await site.until('erin is registered', () => erin.output().includes('registered'));
  await isCalm(office);
  erin.child.stdin?.write('645\n');
  await site.until('the call of erin has a result', () =>
    /^(?:confirmed|failed)$/m.test(erin.output()),
  );
  assert.match(erin.output(), /^confirmed$/m);
  other.dial('645');
  await other.hears({ user: 'erin', hertz: browserHertz });
  return erin;
}

/** Kills the Asterisk that runs an application, and starts it again after the recovery. Returns the calls' new Asterisk. */
async function crash(
  office: Office,
  t: TestContext,
  application: string,
  phones: readonly Baresip[],
): Promise<Asterisk> {
  const [, server] = await serverRunning(office.servers, application);
  await measureGap(t, phones, () => {
    server.signal('SIGKILL');
  });
  await server.restart();
  await isComplete(office);
  const resumedIn = ['Dial', 'Queue'].includes(application) ? 'Bridge' : application;
  return (await serverRunning(office.servers, resumedIn))[1];
}

/** Cuts the power of a wanted host while it has a conference, and returns that host. */
async function cutPower(
  office: Office,
  t: TestContext,
  isWanted: (host: number) => boolean,
): Promise<number> {
  const room = await enterRoom(office, office.bob, isWanted);
  await office.bob.hangUp();
  const members = await confer(office, room);
  const [host] = await serverRunning(office.servers, 'ConfBridge');
  await measureGap(t, members, () => {
    office.site.killHost(host);
  });
  await hangUp(office, members);
  return host;
}

/** Kills an Asterisk of a call between two parties, and ends the call once they hear each other again. */
async function keepsCall(
  office: Office,
  t: TestContext,
  parties: readonly Baresip[],
): Promise<void> {
  await crash(office, t, 'Dial', parties);
  for (const phone of parties) assert.doesNotMatch(phone.output(), /Incoming call|BYE sip:/);
  await hangUp(office, parties.slice(0, 1));
}

/** Checks that a conference has the same channels after a fault, and that its phones have received no INVITE or BYE. */
async function survives(
  office: Office,
  fault: (host: number, server: Asterisk) => Promise<void>,
): Promise<void> {
  const members = await confer(office, '646');
  const [host, server] = await serverRunning(office.servers, 'ConfBridge');
  const before = await channelNames(office);
  for (const phone of members) phone.forget();
  await fault(host, server);
  await hearEachOther(members);
  assert.deepEqual(await channelNames(office), before);
  for (const phone of members) assert.doesNotMatch(phone.output(), /^(?:INVITE|BYE) sip:/m);
  await hangUp(office, members);
}

/** Holds and resumes a phone's call, after which audio must pass in both directions. */
async function holds(phone: Baresip, other: Baresip): Promise<void> {
  for (const [command, direction] of [
    ['/hold', 'recvonly'],
    ['/resume', 'sendrecv'],
  ] as const) {
    phone.forget();
    phone.type(`${command}\n`);
    await phone.prints(new RegExp(`SIP/2.0 200 .*a=${direction}.*\\nACK sip:`, 's'));
  }
  await other.hears(phone);
  await phone.listensTo(other);
}

/** Makes Asterisk send a re-INVITE on each of its channels. */
async function refreshes(server: Asterisk, phones: readonly Baresip[]): Promise<void> {
  for (const phone of phones) phone.forget();
  for (const line of await server.channels())
    await server.command(
      `dialplan set chanvar ${nameIn(line)} PJSIP_SEND_SESSION_REFRESH() invite`,
    );
  for (const phone of phones) await phone.prints(/INVITE sip:.*SIP\/2\.0 200 .*\nACK sip:/s);
}

const nameIn = (channel: string): string => channel.slice(0, channel.indexOf('!'));

async function channelNames({ servers }: Office): Promise<string[]> {
  const running = [...servers.values()].filter((server) => server.isRunning);
  return (await Promise.all(running.map((server) => server.channels()))).flat().map(nameIn).sort();
}

async function hasChannels(office: Office, count: number): Promise<void> {
  const hasCount = async (): Promise<boolean> => (await channelNames(office)).length === count;
  await office.site.until(`the Asterisks have ${count} channels`, hasCount, timeoutMs);
}

async function hangUp(office: Office, phones: readonly Baresip[]): Promise<void> {
  for (const phone of phones) phone.type('/hangup\n');
  await isIdle(office);
}

/** Waits until no Asterisk, engine or phone has a call. */
async function isIdle(office: Office): Promise<void> {
  const { site, engines, alice, bob, carol, guest } = office;
  await hasChannels(office, 0);
  for (const engine of engines) {
    const isEmpty = async (): Promise<boolean> => (await engine.calls()).length === 0;
    await site.until('the engine has no session', isEmpty, timeoutMs);
  }
  for (const phone of [alice, bob, carol, guest]) {
    await phone.reaches('idle');
    phone.forget();
  }
}
