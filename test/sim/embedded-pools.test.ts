import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type {
  ApplicationContext,
  CreateApplication,
  Dialog,
} from '../../src/sessions/module/interface.ts';
import { hostModule, moduleConfig, type HostedModule } from '../../src/testing/module-host.ts';
import { publicAddress } from '../../src/testing/configs.ts';
import { phoneMedia } from '../../src/testing/phone.ts';
import { SimulatedCluster } from '../../src/testing/simulated-cluster.ts';
import { VirtualTime } from '../../src/testing/virtual-time.ts';
import { tenantRules } from './tenants.ts';

const pools: Readonly<Record<string, string>> = {
  p1: 'a',
  p2: 'a',
  p3: 'b',
  p4: 'b',
  p5: 'default',
};

/** Starts five peers whose module answers every call. */
async function start(): Promise<{
  cluster: SimulatedCluster<HostedModule>;
  time: VirtualTime;
  caller: ApplicationContext;
  accepted: Dialog[];
}> {
  const contexts = new Map<string, ApplicationContext>();
  const accepted: Dialog[] = [];
  const module: CreateApplication = (context) => {
    contexts.set(context.instance, context);
    return { sip: (request) => void accepted.push(request.accept()) };
  };
  const cluster = new SimulatedCluster(
    {
      seed: 1,
      sprayer: 'per-packet',
      peers: 5,
      rules: tenantRules,
      config: (name) => ({ ...moduleConfig(), pool: pools[name] }),
    },
    hostModule(module, () => undefined),
  );
  const time = new VirtualTime(cluster.clock);
  await time.run(1_000);
  return { cluster, time, caller: contexts.get('p1')!, accepted };
}

/** Returns the pools whose modules have received a message, or a request of one method. */
function poolsReached(
  { trace, peers }: SimulatedCluster<HostedModule>,
  method?: string,
): unknown[] {
  const hops = trace.hops
    .filter(({ leg, from }) => leg === 'application' && peers.has(from))
    .filter(({ message }) => method === undefined || message?.method === method);
  return [...new Set(hops.map(({ from }) => pools[from]))];
}

describe('embedded instances in two pools', () => {
  it('keep the replicas of incoming and outgoing calls in their own pool', async () => {
    const { cluster, time, caller } = await start();
    const phone = cluster.phone({ media: phoneMedia });
    const outgoing = caller.call({ uri: `sip:answer@${phone.options.address}` });
    const incoming = Array.from({ length: 6 }, () =>
      phone.call({ uri: 'sip:100@example.com', headers: ['Tenant: a'] }),
    );
    for (const call of incoming) call.start();
    await time.run(2_000);
    assert.equal((await outgoing).status, 200);

    cluster.kill('p1', 'process', 500);
    await time.run(5_000);
    const statuses: number[] = [];
    for (const callId of [...phone.incoming.keys(), ...incoming.map((call) => call.callId)]) {
      phone.hangUp(callId, (status) => statuses.push(status));
    }
    await time.run(5_000);
    assert.deepEqual(statuses, Array<number>(7).fill(200));
    assert.deepEqual(poolsReached(cluster), ['a']);
  });

  for (const [side, receiver] of [
    ['caller', 'b'],
    ['callee', 'a'],
  ] as const) {
    it(`connect a module's call to a module of another pool, which the ${side} ends`, async () => {
      const { cluster, time, caller, accepted } = await start();
      const outgoing = caller.call({ uri: `sip:100@${publicAddress}`, headers: [['Tenant', 'b']] });
      await time.run(2_000);
      const { dialog } = await outgoing;
      void (side === 'caller' ? dialog : accepted[0])?.end();
      await time.run(2_000);
      assert.deepEqual(poolsReached(cluster, 'BYE'), [receiver]);
      assert.equal(
        cluster.trace.hops.findLast(({ message }) => message?.cseqMethod === 'BYE')?.message
          ?.status,
        200,
      );
    });
  }
});
