import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { Baresip } from '../support/baresip.ts';
import { freeSipPorts } from '../support/free-port.ts';
import { LoopbackSite } from '../support/loopback-site.ts';
import { freePhonePort } from '../support/module-site.ts';
import { forHost, shippedFile, type SiteProcess } from '../support/namespace-site.ts';
import { main } from '../support/program.ts';
import {
  startRegisteringCarrier,
  startTransparentBalancer,
} from '../support/registering-carrier.ts';
import { requireTool } from '../support/tools.ts';

const shipped = shippedFile('examples/voice-agents/peer.yaml');
const password = 'correct-horse-battery';
const ownNumber = '02079460000';
const e164 = (national: string): string => `+44${national.slice(1)}`;

/** Each run has its own loopback networks, so the peers keep their default ports for gossip, link and admin. */
const network = `127.${64 + (process.pid % 64)}`;
const [siteNetwork, carrierNetwork] = [`${network}.2.`, `${network}.100.`];

interface Peer extends SiteProcess {
  readonly name: string;
  readonly host: string;
  readonly file: string;
}

interface Status {
  readonly members: readonly { readonly link?: string }[];
  readonly trunks: readonly { readonly registration?: { state: string; peer?: string } }[];
}

/** A baresip that neither registers nor knows the password, and the URI with which it calls a number. */
interface Agent {
  readonly phone: Baresip;
  readonly uriOf: (number: string) => string;
}

/** Starts the carrier, two of its subscribers, a load balancer and the three peers of the guide. */
async function startSite(t: TestContext) {
  const site = new LoopbackSite(t);
  const [port = 0, internalPort = 0] = await freeSipPorts(2);
  const agentPorts = await Promise.all([freePhonePort(), freePhonePort()]);
  const subscribers = new Map([
    ['02079460123', await freePhonePort()],
    ['02079460124', await freePhonePort()],
  ]);
  const carrier = { host: `${carrierNetwork}1`, port };
  const account = { password, number: ownNumber, subscribers };
  const registeredFrom = await startRegisteringCarrier(t, { ...carrier, ...account });

  for (const name of ['gossip.key', 'stamp.key'])
    writeFileSync(join(site.folder, name), `${randomBytes(32).toString('base64')}\n`);
  writeFileSync(join(site.folder, 'acme.password'), `${password}\n`);
  const peers = [11, 12, 13].map((number): Peer => {
    const [name, host] = [`peer-${number - 10}`, `${siteNetwork}${number}`];
    const text = forHost(shipped, number)
      .replaceAll(/\b50[67]0\b/g, (old) => String(old === '5060' ? port : internalPort))
      .replaceAll(/192\.0\.2\.2(\d):\d+/g, (_, n: string) => `127.0.0.1:${agentPorts[+n - 1]}`)
      .replaceAll('192.0.2.', siteNetwork)
      .replaceAll('198.51.100.', carrierNetwork);
    const file = join(site.folder, `${name}.yaml`);
    writeFileSync(file, `${text}admin: { listen: { address: ${host} } }\n`);
    return { name, host, file, ...site.start(name, process.execPath, [main, 'start', '-c', file]) };
  });
  const living = (): Peer[] => peers.filter(({ child }) => !child.killed);
  await startTransparentBalancer(t, { host: `${siteNetwork}10`, port }, carrier, () =>
    living().map(({ host }) => host),
  );

  /** Waits until the carrier and all living peers agree on the peer that has registered. */
  const registrant = async (): Promise<Peer> => {
    let found: Peer | undefined;
    await site.until('a living peer has registered', async () => {
      const source = await registeredFrom();
      found = living().find(({ host }) => host === source);
      const statuses = await Promise.all(living().map(statusOf));
      return found !== undefined && statuses.every((status) => isRegisteredBy(found!, status));
    });
    return found!;
  };
  const baresip = async (user: string, own: number, proxy: string): Promise<Baresip> => {
    const loopback = { port: own, proxy };
    const phone = new Baresip(site, { user, transport: 'udp', registerSeconds: 0, loopback });
    await phone.prints(/baresip is ready/);
    return phone;
  };
  /** Starts an agent that names the trunk, and one that relies on `outbound`. Each agent uses one of these peers as its outbound proxy. */
  const startAgents = async ([first, second]: readonly Peer[]): Promise<Agent[]> => [
    {
      phone: await baresip(
        e164(ownNumber),
        agentPorts[0],
        `${first!.host}:${internalPort};trunk=acme`,
      ),
      uriOf: (number) => `sip:${number}@sip.acme.example`,
    },
    {
      phone: await baresip(e164(ownNumber), agentPorts[1], `${second!.host}:${internalPort}`),
      uriOf: (number) => `sip:${number}@${second!.host}:${internalPort}`,
    },
  ];
  const phones = await Promise.all(
    [...subscribers].map(([user, own]) => baresip(user, own, `${carrier.host}:${port}`)),
  );
  return { site, peers, phones, registrant, startAgents };
}

type Rig = Awaited<ReturnType<typeof startSite>>;

async function statusOf({ host }: Peer): Promise<Status | undefined> {
  const response = await fetch(`http://${host}:7948/status`).catch(() => undefined);
  const text = await response?.text();
  return response?.ok === true ? (JSON.parse(text!) as Status) : undefined;
}

async function seesAllServers({ host }: Peer): Promise<boolean> {
  const page = await (await fetch(`http://${host}:7948/instances`)).text();
  return page.includes('"agent-2"') && !page.includes('"health"');
}

function isRegisteredBy({ name }: Peer, status: Status | undefined): boolean {
  const { state, peer } = status?.trunks[0]?.registration ?? {};
  return state === 'registered' && peer === name;
}

/** Dials until a phone rings. A rejected call fails the test, unless a peer has logged that the machine starves it of CPU time. */
async function dial(rig: Rig, caller: Baresip, uri: string, rings: () => boolean): Promise<void> {
  const start = (): void => {
    caller.forget();
    caller.type(`/dial ${uri}\n`);
  };
  start();
  await rig.site.until(`${uri} rings`, () => {
    if (!/session closed: [45]\d\d /.test(caller.output())) return rings();
    const isStarved = rig.peers.some((it) => /is overloaded|"reason":"silent"/.test(it.output()));
    assert.ok(isStarved, caller.output());
    start();
    return false;
  });
  await caller.prints(/^SIP\/2\.0 180 /m);
}

/** Lets an agent call a subscriber, whose phone then rings. */
async function ringOut(rig: Rig, { phone, uriOf }: Agent, subscriber: Baresip): Promise<void> {
  subscriber.forget();
  await dial(rig, phone, uriOf(e164(subscriber.user)), () => subscriber.state === 'ringing');
  // The agent sees neither a challenge nor a national number.
  assert.doesNotMatch(phone.output(), /^SIP\/2\.0 40[17] |^(?:From|To): .*sip:0/m);
}

/** Lets a subscriber call the account's number, and returns the agent that rings. */
async function ringIn(rig: Rig, subscriber: Baresip, agents: Agent[]): Promise<Agent> {
  for (const { phone } of agents) phone.forget();
  const ringing = (): Agent | undefined => agents.find(({ phone }) => phone.state === 'ringing');
  await dial(rig, subscriber, subscriber.uriOf(ownNumber), () => ringing() !== undefined);
  const invite = ringing()!.phone.output();
  for (const text of [`INVITE sip:${e164(ownNumber)}@`, `<sip:${e164(subscriber.user)}@`])
    assert.ok(invite.includes(text), `${text} is not in\n${invite}`);
  assert.match(invite, /^X-Sailring-Trunk: acme\r$/m);
  return ringing()!;
}

async function connect(caller: Baresip, callee: Baresip): Promise<void> {
  await callee.answer();
  await caller.reaches('established');
}

/** Sends a BYE or a CANCEL, which must reach the other party. */
async function end(sender: Baresip, receiver: Baresip): Promise<void> {
  const isCancel = sender.state === 'calling';
  assert.equal(await sender.hangUp(), 200);
  await receiver.prints(isCancel ? /^CANCEL sip:/m : /^BYE sip:/m);
  if (isCancel) await sender.prints(/^SIP\/2\.0 487 /m);
  await Promise.all([sender.reaches('idle'), receiver.reaches('idle')]);
}

/** Makes calls from each agent and to the agents, and ends them by CANCEL and by a BYE from either side. */
async function callInEveryWay(rig: Rig, phone: Baresip, agents: Agent[]): Promise<void> {
  const outgoing = agents.map((agent) => async () => {
    await ringOut(rig, agent, phone);
    return [agent.phone, phone] as const;
  });
  const incoming = async () => [phone, (await ringIn(rig, phone, agents)).phone] as const;
  for (const ring of [...outgoing, incoming]) {
    await end(...(await ring()));
    for (const isCallerFirst of [true, false]) {
      const [caller, callee] = await ring();
      await connect(caller, callee);
      await (isCallerFirst ? end(caller, callee) : end(callee, caller));
    }
  }
}

describe('the example "Voice-agent servers"', () => {
  it('carries calls through a carrier that demands registration and digest, before and after kill -9', async (t) => {
    if (!requireTool('kamailio', t) || !requireTool('baresip', t)) return;
    const rig = await startSite(t);
    const { site, peers, phones, registrant, startAgents } = rig;
    const [ann, bob] = phones as [Baresip, Baresip];
    await site.until('the peers have formed a cluster', async () =>
      (await Promise.all(peers.map(statusOf))).every(
        (it) => it?.members.filter(({ link }) => link === 'up').length === 2,
      ),
    );
    const first = await registrant();
    // No agent uses the peer that has registered, so the carrier accepts a call only if that peer relays it.
    const agents = await startAgents(peers.filter((peer) => peer !== first));
    await site.until('every peer sees that both agents are up', async () =>
      (await Promise.all(peers.map(seesAllServers))).every(Boolean),
    );
    await callInEveryWay(rig, ann, agents);

    const called = await ringIn(rig, ann, agents);
    await connect(ann, called.phone);
    const calling = agents.find((agent) => agent !== called)!;
    await ringOut(rig, calling, bob);
    await connect(calling.phone, bob);
    first.child.kill('SIGKILL');
    await Promise.all([called.phone.hears(ann), bob.hears(calling.phone)]);
    await registrant();
    await end(ann, called.phone);
    await end(calling.phone, bob);
    await callInEveryWay(rig, ann, agents);

    const config = site.start('', process.execPath, [main, 'config', '-c', first.file]);
    await once(config.child, 'close');
    assert.match(config.output(), /user: account/);
    assert.match(first.output(), /registered at a trunk/);
    for (const program of [config, ...peers]) assert.ok(!program.output().includes(password));
  });
});
