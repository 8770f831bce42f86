import assert from 'node:assert/strict';
import { tone, type AudioCall } from '../../src/audio/index.ts';
import type { AudioPacket } from '../../src/testing/audio/network.ts';
import { endpointOf } from '../sim/site/sdp.ts';
import { relayedTo } from '../sim/site/simulated-engine.ts';
import type { Dialog } from '../sim/site/strict-agent.ts';
import type { Rig } from './rig/rig.ts';
import { SimulatedDeployment } from './rig/simulated-deployment.ts';

/* The scenario `voice`, in which the modules use `sailring/audio`. */

/** The time within which audio follows a change. It allows for lost datagrams. */
const changeMs = 2_000;
const pin = '47';

/** Plays a tone, and hangs up once the party has keyed the PIN. */
export async function talk(call: AudioCall): Promise<void> {
  void call.play(tone(440, 1_000), { loop: true });
  if ((await call.gather('pin', { digits: pin.length, timeoutMs: 60_000 })) !== pin)
    await call.wait();
}

export async function playVoice(rig: Rig): Promise<void> {
  const calls = await rig.establish([...rig.dialIn(3), ...(await rig.dialOut(2))]);
  const parties = calls.map((it) => (it.from.role === 'server' ? it.callee : it.caller));
  const press = async (key: string): Promise<void> => {
    const type = ['Content-Type: application/dtmf-relay'];
    const infos = parties.map((it) => rig.sendInDialog(it, 'INFO', type, `Signal=${key}\r\n`));
    await rig.finish('a key', infos, 200);
  };
  await expectRtp(rig, 'after the answer', parties);
  await press(pin[0]!);

  // The model of the media engine drops the direction of a stream.
  if (rig.plan.engineCount === 0) {
    const held = [parties[0]!, parties.at(-1)!];
    for (const direction of ['sendonly', 'sendrecv']) {
      for (const party of held)
        party.localSdp = party.localSdp!.replace(/(?:a=sendonly\r\n)?$/u, `a=${direction}\r\n`);
      const offers = held.map((party) => rig.sendInDialog(party, 'INVITE'));
      await rig.finish(`an offer with ${direction}`, offers, 200);
      const hearing = parties.filter((it) => direction === 'sendrecv' || !held.includes(it));
      await expectRtp(rig, `after ${direction}`, hearing);
    }
  }

  // This server has answered a call, and the next has placed one.
  for (const server of new Set([calls[0]!.to, calls.at(-1)!.from])) {
    const moving = parties.filter((_, at) => [calls[at]!.from, calls[at]!.to].includes(server));
    const before = moving.map(({ remoteSdp }) => remoteSdp);
    await rig.drain(server);
    await rig.until(`the calls of ${server.name} have new offers`, () =>
      moving.every(({ remoteSdp }, at) => remoteSdp !== before[at]),
    );
    await expectRtp(rig, `after the drain of ${server.name}`, parties);
  }

  // The registration leaves a draining peer.
  await rig.untilRegistered();
  await press(pin[1]!);
  await rig.until('the PIN has ended the calls', () => parties.every((it) => it.state === 'ended'));
  await expectRtp(rig, 'after the BYE', []);
}

/** Expects one stream for each of these parties and no other, between the two endpoints that the party has negotiated. */
async function expectRtp(rig: Rig, when: string, parties: readonly Dialog[]): Promise<void> {
  const { deployment } = rig;
  assert.ok(deployment instanceof SimulatedDeployment, 'only the simulator has this network');
  const { engines, site } = deployment;
  const { audio } = site.cluster;
  const streams = new Set<string>();
  const nameOf = ({ address, port }: AudioPacket['to']): string => `${address}:${port}`;
  const echoes = new WeakSet<AudioPacket>();
  audio.filter = (packet) => {
    if (echoes.has(packet)) return true;
    const { from, to, bytes } = packet;
    const relayed = engines.map((engine) => engine.targetOf(nameOf(to))).find(Boolean);
    streams.add(`${nameOf(from)} to ${relayed ?? nameOf(to)}`);
    // An address that sends no RTP would get only a few seconds of audio.
    const echo = { from: to, to: from, bytes };
    echoes.add(echo);
    audio.send(echo);
    return false;
  };
  let [found, expected] = ['', ''];
  for (
    let waitedMs = 0;
    waitedMs === 0 || (found !== expected && waitedMs < changeMs);
    waitedMs += 100
  ) {
    streams.clear();
    await rig.pass(100);
    const wanted = parties.map(({ localSdp, remoteSdp }) => {
      const source = engines.length > 0 ? relayedTo(engines, remoteSdp) : endpointOf(remoteSdp);
      return `${source} to ${endpointOf(localSdp)}`;
    });
    [found, expected] = [[...streams].sort().join(', '), wanted.sort().join(', ')];
  }
  rig.expect(found === expected, `${when}, RTP goes from [${found}] instead of [${expected}]`);
}
