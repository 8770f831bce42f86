import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { CreateApplication } from '../../src/sessions/module/interface.ts';
import { hostModule, moduleConfig, type HostedModule } from '../../src/testing/module-host.ts';
import type { SimulatedPeer } from '../../src/testing/peer.ts';
import { VirtualTime } from '../../src/testing/virtual-time.ts';
import { Site } from './site/site.ts';
import type { StrictAgent } from './site/strict-agent.ts';

const number = '+442079460999';
const asserted = [`P-Asserted-Identity: <sip:${number}@x.example>`];
const withheld = [...asserted, 'Privacy: id'];

/** Bridges a call to the first URI in its X-Targets, and passes the others on. */
const module: CreateApplication = () => ({
  async sip(request) {
    const [uri, ...others] = request.header('X-Targets')!.split(' ');
    const routes = request.headers('X-Route').map((it) => ['Route', it] as const);
    await request.connect({ uri: uri!, headers: [['X-Targets', others.join(' ')], ...routes] });
  },
});

async function start() {
  const trunks = [
    {
      name: 'acme',
      sources: ['203.0.113.0/24'],
      gateways: ['203.0.113.1'],
      domain: 'acme.example',
    },
    { name: 'pbx', sources: ['192.0.2.50'] },
    { name: 'far', gateways: ['far.example'] },
  ];
  const site = new Site({
    ...{ seed: 1, peers: 3, remoteServers: 0, serverTransport: 'UDP', isEmbedded: true },
    ...{ publicSpread: 'random', serverSpread: 'random', hasSdp: true },
    config: { ...moduleConfig(), trunks, outbound: [{ trunks: ['acme'] }], sip: { country: 'GB' } },
    host: (peer) => hostModule(module, () => undefined)(peer as SimulatedPeer<HostedModule>),
  });
  const time = new VirtualTime(site.cluster.clock);
  const parties = {
    acme: site.carrier('acme.example', 'UDP', ['acme'], ['203.0.113.1'])[0]!,
    far: site.carrier('far.example', 'UDP', ['far'])[0]!,
    pbx: site.client('pbx', 'UDP', '192.0.2.50:5060'),
    phone: site.client('phone', 'UDP', '192.0.2.60:5060'),
  };
  for (const party of Object.values(parties)) party.behaviour = () => ({ ringMs: 100 });
  await time.run(1_000);
  /** Makes a call, and returns whether the callee has seen the number. */
  const shows = async (from: StrictAgent, to: StrictAgent, targets: string, headers: string[]) => {
    const call = from.call('sip:1@example.com', undefined, {
      headers: [`X-Targets: ${targets}`, ...headers],
    });
    await time.run(1_000);
    assert.equal(call.status, 200, targets);
    return to.received.splice(0)[0]!.invite!.message.head.includes(number);
  };
  return { ...parties, shows, cluster: `sip:1@${parties.phone.proxy}` };
}

describe("A module's bridge", () => {
  it('shows a withheld number to a trunk, however the module names it', async () => {
    const { acme, far, pbx, shows, cluster } = await start();
    for (const [callee, targets] of [
      [acme, 'sip:+442079460123@acme.trunk.invalid'],
      [acme, 'tel:+442079460123'],
      [acme, cluster.replace('1@', '+442079460123@')],
      [acme, 'sip:1@203.0.113.1'],
      [acme, 'sip:1@acme.example'],
      [far, 'sip:1@far.example'],
      [acme, `${cluster} sip:1@acme.trunk.invalid`],
    ] as const)
      assert.equal(await shows(pbx, callee, targets, withheld), true, targets);
  });

  it('shows a phone only a number that is not withheld', async () => {
    const { acme, phone, shows, cluster } = await start();
    const uri = `sip:1@${phone.address}`;
    assert.equal(await shows(acme, phone, uri, asserted), true);
    assert.equal(await shows(acme, phone, uri, withheld), false);
    assert.equal(await shows(acme, phone, `${cluster} ${uri}`, withheld), false);
    const routed = [...withheld, `X-Route: <${uri};lr>`];
    assert.equal(await shows(acme, phone, 'sip:1@203.0.113.1', routed), false);
  });

  it("passes on no phone's assertion, even if the phone claims to be a trunk", async () => {
    const { acme, phone, shows, cluster } = await start();
    const headers = [...asserted, 'X-Sailring-Trunk: pbx'];
    for (const targets of ['sip:1@acme.trunk.invalid', `${cluster} sip:1@acme.trunk.invalid`])
      assert.equal(await shows(phone, acme, targets, headers), false);
  });
});
