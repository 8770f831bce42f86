import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { CreateApplication } from '../../../src/sessions/module/interface.ts';
import { recoveryLimits } from '../../../src/sessions/recovery/limits.ts';
import { hostModule, moduleConfig, type HostedModule } from '../../../src/testing/module-host.ts';
import type { SimulatedPeer } from '../../../src/testing/peer.ts';
import { VirtualTime } from '../../../src/testing/virtual-time.ts';
import { account, AccountCarrier } from '../../sim/site/account-carrier.ts';
import { Site } from '../../sim/site/site.ts';
import type { Behaviour } from '../../sim/site/strict-agent.ts';
import type { TextMessage } from '../../sim/site/text-message.ts';
import { lowerLimits } from '../../support/lower-limits.ts';

interface Setup {
  readonly transport?: 'UDP' | 'TCP';
  /** A trunk's call rings at its second gateway. The peer answers the challenge of a trunk, and the module that of a `pbx`. */
  readonly callee?: 'phone' | 'trunk' | 'pbx';
  readonly behaviour?: Behaviour;
  readonly peers?: number;
  readonly workers?: number;
  readonly callerName?: string;
}

/** Returns a site on which a module's bridge rings. */
async function ringing({
  transport = 'UDP',
  callee = 'phone',
  behaviour = {},
  peers = 3,
  workers = 1,
  callerName = 'ann',
}: Setup = {}) {
  const hosts = ['203.0.113.1', '203.0.113.2'];
  const lower = transport.toLowerCase();
  const uri =
    callee === 'trunk' ? 'sip:100@acme.trunk.invalid' : `sip:100@${hosts[0]};transport=${lower}`;
  const events: string[] = [];
  let primary = '';
  const moduleAt =
    (process: string): CreateApplication =>
    () => ({
      credentials: () => account,
      resumed: () => void events.push('resumed'),
      async sip(request) {
        primary ||= process;
        events.push(request.method);
        events.push(String((await request.connect({ uri })).status));
      },
    });
  const trunk = { name: 'acme', sources: hosts, gateways: hosts, domain: 'acme.example' };
  const site = new Site({
    ...{
      seed: Number(process.env.SAILRING_SEED ?? 1),
      peers,
      workers,
      remoteServers: 0,
      isEmbedded: true,
      hasSdp: true,
    },
    ...{ serverTransport: 'UDP', publicSpread: 'random', serverSpread: 'fixed' },
    host: (peer) =>
      hostModule(moduleAt(peer.name), () => undefined)(peer as SimulatedPeer<HostedModule>),
    config: {
      ...moduleConfig(),
      sip: {
        internal: undefined,
        listeners: ['udp', 'tcp'].map((it) => ({ transport: it, address: '0.0.0.0' })),
      },
      trunks: callee === 'trunk' ? [{ ...trunk, transport: lower, credentials: account }] : [],
    },
  });
  const { cluster } = site;
  const time = new VirtualTime(cluster.clock);
  const gateways = site.carrier('acme.example', transport, ['gw1', 'gw2'], hosts);
  if (callee !== 'phone') new AccountCarrier(gateways, cluster.clock).needsRegistration = false;
  const caller = site.client(callerName, transport);
  const seen: TextMessage[] = [];
  let first: string | undefined;
  for (const agent of [caller, ...gateways]) {
    agent.admits = (message) => seen.push(message) > 0;
    agent.behaviour = (_, { method }) =>
      callee === 'trunk' && method === 'INVITE' && (first ??= agent.name) === agent.name
        ? { rejection: 503 }
        : behaviour;
  }
  await time.run(100);
  const call = caller.call('sip:100@example.com');
  await time.run(1_000);
  const leg = gateways.flatMap(({ received }) => received).find(({ state }) => state === 'ringing');
  assert.ok(leg);
  assert.ok(first === undefined || !leg.invite!.tag.startsWith(first));
  const { counters } = cluster.peer(primary);
  const endings = (): number =>
    seen.filter((it) => it.method === 'CANCEL' || it.status === 500).length;
  return { site, cluster, time, call, leg, seen, events, primary, gateways, counters, endings };
}

type Rig = Awaited<ReturnType<typeof ringing>>;

function assertEnded({ call, leg, seen }: Rig): void {
  assert.deepEqual([call.status, leg.endedBy], [500, 'cancel']);
  const tagsOf = (status: number) =>
    seen.flatMap((it) => (it.status === status ? it.tag('to') : []));
  assert.ok(!tagsOf(180).includes(tagsOf(500)[0]), 'the ACK of the 500 would fit the dialog');
  const { message, tag } = leg.invite!;
  const acks = seen.filter((it) => it.method === 'ACK' && it.tag('to') === tag);
  assert.ok(
    acks.some((it) => it.via.branch === message.via.branch && it.cseq === message.cseq),
    'the 487 has no ACK',
  );
}

const deaths = {
  crash: ({ site, primary }: Rig): void => site.kill(primary, 'process'),
  'power cut': ({ site, primary }: Rig): void => site.kill(primary, 'host'),
  restart: ({ site, cluster, primary }: Rig) => {
    site.kill(primary, 'process');
    cluster.clock.after(500, () => site.start(primary));
  },
};

/** Pauses only the module's process, so that its host still responds to probes of the link port. */
function pauseProcess({ cluster, primary }: Rig, durationMs: number): void {
  const probePort = (_: unknown, done: (cause?: string) => void) =>
    cluster.clock.after(1, () =>
      done(cluster.peer(primary).isRunning ? undefined : 'connection refused'),
    );
  for (const { core } of cluster.running) Object.assign(core.world, { probePort });
  cluster.standStill(primary, durationMs, 3_000);
}

describe('The ringing legs of a module', () => {
  for (const [death, happen] of Object.entries(deaths))
    for (const transport of ['UDP', 'TCP'] as const)
      for (const callee of ['phone', 'trunk', 'pbx'] as const)
        it(`end after a ${death}, with a ${callee} over ${transport}`, async () => {
          const rig = await ringing({ transport, callee });
          happen(rig);
          await rig.time.run(12_000);
          assertEnded(rig);
          assert.deepEqual(rig.events, ['INVITE']);
        });

  for (const peers of [2, 6])
    it(`end after nothing but 100 Trying, with ${peers} peers`, async () => {
      const rig = await ringing({ behaviour: { delayMs: 60_000 }, peers });
      deaths['power cut'](rig);
      await rig.time.run(12_000);
      assertEnded(rig);
    });

  for (const [fault, happen] of Object.entries({
    'a long pause of the host': (rig: Rig) => rig.site.pause(rig.primary, 15_000),
    'a pause of the process that exceeds health.pauseMs': (rig: Rig) => pauseProcess(rig, 40_000),
  }))
    it(`end after ${fault}, also for the module that resumes`, async () => {
      const rig = await ringing();
      happen(rig);
      await rig.time.run(45_000);
      assertEnded(rig);
      assert.deepEqual(rig.events, ['INVITE', '487']);
      const { activity } = rig.cluster.peer(rig.primary).core.sessions!.store;
      assert.deepEqual([...activity!.work()], []);
    });

  it('end if the paused process is killed', async () => {
    const rig = await ringing();
    pauseProcess(rig, 40_000);
    await rig.time.run(12_000);
    assert.equal(rig.endings(), 0);
    deaths.crash(rig);
    await rig.time.run(6_000);
    assertEnded(rig);
  });

  it('end when the process resumes if the peers have hung up the callee that answered meanwhile', async () => {
    const rig = await ringing({ behaviour: { ringMs: 6_500 } });
    pauseProcess(rig, 17_000);
    await rig.time.run(20_000);
    assert.deepEqual([rig.call.status, rig.leg.endedBy], [487, 'remote-bye']);
  });

  it('ring on if only a further worker process has a long pause', async () => {
    const rig = await ringing({ behaviour: { ringMs: 20_000 }, workers: 2, callerName: 'ann4' });
    assert.match(rig.primary, /\.2$/);
    pauseProcess(rig, 17_000);
    await rig.time.run(25_000);
    assert.deepEqual([rig.call.status, rig.leg.state, rig.endings()], [200, 'established', 0]);
  });

  const othersOf = ({ primary }: Rig): string[] =>
    ['p1', 'p2', 'p3'].filter((it) => it !== primary);
  for (const [fault, happen] of Object.entries({
    'a drain': (rig: Rig) => rig.cluster.drain(rig.primary),
    'a broken link': (rig: Rig) => rig.cluster.cut(rig.primary, othersOf(rig)[0]!),
    'a short pause in which it is declared dead': (rig: Rig) => rig.site.pause(rig.primary, 7_000),
    'a long pause of only the process': (rig: Rig) => pauseProcess(rig, 17_000),
    'the isolation of another peer': (rig: Rig) =>
      rig.cluster.divide([othersOf(rig)[0]!], 12_000, 3_000),
  }))
    it(`ring on at a live process after ${fault}`, async () => {
      const rig = await ringing({ behaviour: { ringMs: 16_000 } });
      happen(rig);
      await rig.time.run(20_000);
      assert.deepEqual([rig.call.status, rig.leg.state, rig.endings()], [200, 'established', 0]);
    });

  for (const moment of ['before', 'after'])
    it(`leave a replicated call alone if the process dies ${moment} its 200`, async () => {
      const rig = await ringing({ behaviour: { ringMs: 1_100 } });
      const { cluster, time, call } = rig;
      const isDue = (): boolean =>
        moment === 'after'
          ? call.status === 200
          : cluster.running.some(({ core }) => core.sessions!.store.status.copies > 0);
      while (!isDue()) cluster.clock.run(0.05);
      deaths.crash(rig);
      await time.run(12_000);
      assert.deepEqual([call.status, rig.leg.state, rig.endings()], [200, 'established', 0]);
    });

  it('include a re-INVITE, whose 500 keeps the To tag of its dialog', async () => {
    const rig = await ringing({ behaviour: { ringMs: 1_100 } });
    await rig.time.run(1_000);
    for (const gateway of rig.gateways) gateway.admits = () => false;
    [...rig.call.dialogs.values()][0]!.send('INVITE', [], () => undefined);
    await rig.time.run(1_000);
    deaths.crash(rig);
    await rig.time.run(8_000);
    const rejection = rig.seen.find(({ status }) => status === 500);
    assert.equal(rejection?.tag('to'), rig.call.response!.tag('to'));
  });

  it('hang up a callee whose 200 precedes the CANCEL', async () => {
    const rig = await ringing({ behaviour: { ringMs: 2_000 } });
    deaths.crash(rig);
    await rig.time.run(20_000);
    assert.deepEqual([rig.call.status, rig.leg.endedBy], [500, 'remote-bye']);
  });

  for (const [reason, limits] of [
    ['dialog', { dialogBytesMax: 100 }],
    ['calls-full', { callsMax: 1 }],
  ] as const)
    it(`count the limit "${reason}"`, async (t) => {
      lowerLimits(t, recoveryLimits, limits);
      assert.ok((await ringing()).counters.get('recovery_limits', reason) > 0);
    });
});
