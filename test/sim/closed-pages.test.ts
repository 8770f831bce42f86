import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { CreateApplication } from '../../src/sessions/module/interface.ts';
import { applicationLimits } from '../../src/sessions/module/limits.ts';
import { hostModule, moduleConfig, type HostedModule } from '../../src/testing/module-host.ts';
import type { SimulatedPeer } from '../../src/testing/peer.ts';
import { VirtualTime } from '../../src/testing/virtual-time.ts';
import { Site } from './site/site.ts';
import type { StrictAgent } from './site/strict-agent.ts';

const endMs = applicationLimits.closedPagesBatchMs + applicationLimits.pageReturnMs + 1_000;
/** With this many calls, some are at another peer than the connection. */
const several = 4;

/** Starts a registrar that bridges the calls for `page` to its last registration, and all others to a desk phone. */
async function start(transport: 'WS' | 'TCP' = 'WS') {
  const results: number[] = [];
  const warnings: string[] = [];
  let binding = { uri: '', path: '' };
  const module: CreateApplication = () => ({
    async sip(request) {
      if (request.method === 'REGISTER') {
        binding = { uri: request.addresses('Contact')[0]!.uri, path: request.header('Path')! };
        request.respond({ status: 200, headers: [['Contact', `<${binding.uri}>`]] });
      }
      if (request.method !== 'INVITE') return;
      const toPage = { uri: binding.uri, headers: [['Route', binding.path]] } as const;
      const call = request.user === 'page' ? toPage : { uri: 'sip:desk@192.0.2.60:5060' };
      results.push((await request.connect(call)).status);
    },
  });
  const site = new Site({
    ...{ seed: 1, peers: 3, remoteServers: 0, serverTransport: 'UDP', isEmbedded: true },
    ...{ publicSpread: 'floating', serverSpread: 'random', hasSdp: true, config: moduleConfig() },
    host: (peer) =>
      hostModule(
        module,
        (_instance, _level, line) => void warnings.push(line),
      )(peer as SimulatedPeer<HostedModule>),
  });
  const time = new VirtualTime(site.cluster.clock);
  const [page, desk] = [
    site.client('page', transport),
    site.client('desk', 'UDP', '192.0.2.60:5060'),
  ];
  for (const party of [page, desk]) party.behaviour = () => ({ ringMs: 100 });
  const register = async (): Promise<void> => {
    page.register('page', () => undefined);
    await time.run(1_000);
  };
  const call = async (from: StrictAgent, user: string) => {
    const calls = Array.from({ length: several }, () => from.call(`sip:${user}@example.com`));
    await time.run(1_000);
    return calls;
  };
  const disconnect = (): void => {
    site.wire.disconnect(page);
    site.moveAddresses();
  };
  const close = (): void => {
    disconnect();
    for (const sockets of site.sockets.values()) sockets.reportClosedPages();
  };
  const deskStates = (): string[] => [...new Set(desk.received.map(({ state }) => state))];
  await time.run(1_000);
  return {
    site,
    time,
    page,
    desk,
    results,
    warnings,
    register,
    call,
    disconnect,
    close,
    deskStates,
  };
}

describe('a closed page', () => {
  it('ends its answered calls in both directions, and no others', async () => {
    const { site, time, page, desk, warnings, register, call, close } = await start();
    await register();
    const other = await call(site.client('other', 'WS'), 'desk');
    await call(page, 'desk');
    const toPage = await call(desk, 'page');
    const statesOf = (calls: typeof other): string[] =>
      calls.flatMap(({ dialogs }) => [...dialogs.values()].map(({ state }) => state));
    close();
    await time.run(endMs);
    const ofDesk = desk.received.slice(several).map(({ state }) => state);
    assert.deepEqual([...ofDesk, ...statesOf(toPage)], Array(2 * several).fill('ended'));
    assert.deepEqual([statesOf(other), warnings], [Array(several).fill('established'), []]);
  });

  it('ends its ringing calls in both directions', async () => {
    const { time, page, desk, results, register, call, close } = await start();
    const methods: string[] = [];
    desk.admits = ({ method, status }) => status !== 0 || methods.push(method) > 0;
    for (const party of [page, desk]) party.behaviour = () => ({});
    await register();
    await call(page, 'desk');
    const toPage = await call(desk, 'page');
    close();
    await time.run(2_000);
    assert.equal(methods.filter((it) => it === 'CANCEL').length, several);
    assert.deepEqual(
      toPage.map(({ status }) => status),
      Array(several).fill(480),
    );
    assert.equal(results.filter((it) => it === 487).length, several);
  });

  it('keeps its calls if it returns twice in quick succession', async () => {
    const { time, page, register, call, close, deskStates } = await start();
    await register();
    await call(page, 'desk');
    for (const stayMs of [5_000, 30_000]) {
      close();
      await time.run(3_000);
      await register();
      await time.run(stayMs);
    }
    assert.deepEqual(deskStates(), ['established']);
  });

  for (const way of ['REGISTER', 'INFO'])
    it(`keeps its calls if it returns with ${way}, until it closes again`, async () => {
      const { time, page, register, call, close, deskStates } = await start();
      await register();
      const calls = await call(page, 'desk');
      close();
      await time.run(5_000);
      if (way === 'REGISTER') await register();
      else
        for (const { dialogs } of calls)
          for (const it of dialogs.values()) it.send(way, [], () => undefined);
      await time.run(60_000);
      assert.deepEqual(deskStates(), ['established']);
      close();
      await time.run(endMs);
      assert.deepEqual(deskStates(), ['ended']);
    });
});

for (const transport of ['WS', 'TCP'] as const)
  it(`a call outlives a broken ${transport} connection`, async () => {
    const { time, page, call, disconnect, deskStates } = await start(transport);
    await call(page, 'desk');
    disconnect();
    await time.run(60_000);
    assert.deepEqual(deskStates(), ['established']);
  });

for (const [transport, state] of [
  ['WS', 'ended'],
  ['TCP', 'established'],
] as const)
  it(`a call is ${state} after its probes have missed a broken ${transport} connection`, async () => {
    const { site, time, page, call, disconnect, deskStates } = await start(transport);
    await call(page, 'desk');
    disconnect();
    // A phone behind NAT accepts no connection at its Contact.
    site.wire.barriers.add((_, to) => (to === page.name ? 'refused' : undefined));
    await time.run(applicationLimits.probeIntervalMsDefault + 150_000);
    assert.deepEqual(deskStates(), [state]);
    if (state === 'ended') return;
    await time.run(applicationLimits.reconnectMsMax + applicationLimits.probeIntervalMsDefault);
    assert.deepEqual(deskStates(), ['ended']);
  });
