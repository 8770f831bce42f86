import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { tone } from '../../src/audio/index.ts';
import { audioLimits } from '../../src/audio/limits.ts';
import { g711 } from '../../src/audio/sound/g711.ts';
import { Counters } from '../../src/base/counters.ts';
import { Sprayer } from '../../src/host/io/sprayer/sprayer.ts';
import type { Order } from '../support/audio-module.ts';
import { startAudioPhone } from '../support/audio-phone.ts';
import { startClusterProcess } from '../support/cluster.ts';
import { hearEachOther } from '../support/conference.ts';
import { freeSipPorts, freeTcpPort, freeUdpPort } from '../support/free-port.ts';
import { LoopbackSite } from '../support/loopback-site.ts';
import { endPeerProcess, ringOf, startPeerProcess, type PeerProcess } from '../support/peers.ts';
import { startSpeechService, type ServedStream } from '../support/speech-service.ts';
import { hasTone, wavBytesPerSecond, wavHeaderBytes } from '../support/tone.ts';
import { findTool, requireTool } from '../support/tools.ts';

const address = '127.0.0.1';
const module = join(import.meta.dirname, '../support/audio-module.ts');
const application = { kind: 'embedded', module, store: 'memory' };
/** No phone sends this tone. */
const promptHertz = 400;
const reInvite = /^INVITE sip:[^]*^ACK sip:/mu;

/** Sets what `audio-module.ts` does with the next calls. The first order must precede the start of the peers. */
function order(site: LoopbackSite, given: Order): void {
  const file = (process.env['AUDIO_ORDER'] = join(site.folder, 'order.json'));
  writeFileSync(file, JSON.stringify(given));
}

async function replicated(site: LoopbackSite, admins: readonly string[]): Promise<void> {
  await site.until('all calls have a replica', async () => {
    const pages = admins.map(async (admin) => (await fetch(`${admin}/metrics`)).text());
    return (await Promise.all(pages)).every((page) =>
      /^sailring_sessions_uncopied\S* 0$/mu.test(page),
    );
  });
}

/** Starts an rtpengine, and two peers behind a sprayer. All calls to one number have one routing key. */
async function startAnchoringPeers(t: TestContext, site: LoopbackSite) {
  const control = `${address}:${await freeUdpPort()}`;
  site.start('', findTool('rtpengine')!, [
    ...['-f', '-E', '--config-file=none', '--table=-1', '--num-threads=2', '--log-level=4'],
    ...[`--interface=${address}`, `--listen-ng=${control}`, '--port-min=61000', '--port-max=65000'],
  ]);
  const rules = join(site.folder, 'rules.xml');
  const rule = '<header name="To" return="request.to.uri.user"><exist/></header>';
  writeFileSync(rules, `<user-centric-rules><sip-rules>${rule}</sip-rules></user-centric-rules>`);
  const [publicPort = 0, ...ports] = await freeSipPorts(3);
  // The phone's offer needs the first flag, and the module's re-INVITE the second.
  const mediaOptions = { flags: ['codec-transcode-PCMU', 'codec-transcode-G722'] };
  const peers: PeerProcess[] = [];
  for (const port of ports) {
    const config = {
      application,
      rules: { file: rules },
      gossip: { seeds: peers.map(({ gossip }) => gossip) },
      sip: {
        publicAddress: `${address}:${publicPort}`,
        listeners: ['udp', 'tcp'].map((transport) => ({ transport, address, port, mediaOptions })),
        internal: { address, port: 0 },
      },
      media: { engines: [{ name: 'rtp-1', address: control }] },
    };
    peers.push(await startPeerProcess(t, `peer-${peers.length + 1}`, config));
  }
  await ringOf(
    peers.map(({ admin }) => admin),
    2,
  );
  const sprayer = new Sprayer({
    mode: 'per-packet',
    sip: { address, port: publicPort },
    http: { address, port: 0 },
    peers: peers.map(({ sip, http }) => ({ sip: sip.udp, http })),
    counters: new Counters(),
  });
  t.after(() => sprayer.stop());
  await sprayer.start();
  return { peers, proxy: `${address}:${publicPort}` };
}

describe('Audio with real phones', () => {
  it('three phones in the demo conference hear only each other, also after a crash and a restart', async (t) => {
    if (!requireTool('baresip', t)) return;
    const site = new LoopbackSite(t);
    const { addresses, pid, lines } = await startClusterProcess(t);
    const callers = [];
    for (const user of ['ann', 'bob', 'cy'])
      callers.push(await startAudioPhone(site, user, addresses.sip.udp));
    const phones = callers.map(({ phone }) => phone);
    const hearEachOtherAfter = async (fault: () => unknown): Promise<void> => {
      for (const phone of phones) phone.forget();
      await fault();
      for (const phone of phones) await phone.prints(reInvite);
      await hearEachOther(phones);
    };
    for (const phone of phones) phone.dial('42');
    await hearEachOther(phones);

    await replicated(
      site,
      addresses.peers.map(({ admin }) => admin),
    );
    const name = /^X-Served-By: (\S+)/mu.exec(phones[0]!.output())![1];
    const primary = addresses.peers.find((peer) => peer.name === name)!;
    await hearEachOtherAfter(() => process.kill(primary.pid, 'SIGKILL'));

    await hearEachOtherAfter(async () => {
      process.kill(pid, 'SIGUSR2');
      const restarts = (): string[] => lines().filter((line) => line.includes('"restarted"'));
      await site.until('both other peers have restarted', () => restarts().length === 2);
    });

    for (const { phone, received } of callers) {
      assert.ok(!hasTone(received(), phone.hertz), `${phone.user} has heard an echo`);
      assert.equal(await phone.hangUp(), 200);
    }
  });

  it('phones with SRTP and with G.722 reach a module through rtpengine, also after a crash', async (t) => {
    if (!requireTool('baresip', t) || !requireTool('rtpengine', t)) return;
    const site = new LoopbackSite(t);
    const { url, streams } = await startSpeechService(t);
    order(site, { promptHertz, stream: { url } });
    const { peers, proxy } = await startAnchoringPeers(t, site);
    const { phone: srtp } = await startAudioPhone(site, 'srtp', proxy, { hasSrtp: true });
    const { phone: g722 } = await startAudioPhone(site, 'g722', proxy, { hasOnlyG722: true });
    const bothConverse = async (keys: string): Promise<void> => {
      for (const phone of [srtp, g722]) {
        const stream = (): ServedStream | undefined =>
          streams.findLast(({ parameters }) => parameters['caller']?.includes(phone.user));
        // In a recording with twice the sample rate, a tone appears at half its frequency.
        await phone.hears({ user: 'the prompt', hertz: promptHertz / (phone === g722 ? 2 : 1) });
        await site.until(`the service hears ${phone.user}`, () =>
          hasTone(stream()?.samples ?? Buffer.of(), phone.hertz),
        );
        for (const key of keys) {
          phone.type(key);
          await site.until(`the key of ${phone.user} arrives`, () => stream()!.keys.endsWith(key));
        }
        assert.equal(stream()!.keys, keys);
      }
    };
    for (const phone of [srtp, g722]) phone.dial('100');
    await bothConverse('1#');

    await replicated(
      site,
      peers.map(({ admin }) => `http://${admin}`),
    );
    const primary = peers.find(({ pid }) => String(pid) === streams[0]!.parameters['pid'])!;
    streams.length = 0;
    for (const phone of [srtp, g722]) phone.forget();
    await endPeerProcess(primary, 'SIGKILL');
    for (const phone of [srtp, g722]) await phone.prints(reInvite);
    await bothConverse('2*');
    for (const phone of [srtp, g722]) assert.equal(await phone.hangUp(), 200);
  });

  it('the audio thread streams and records', async (t) => {
    if (!requireTool('baresip', t)) return;
    const site = new LoopbackSite(t);
    const { url, streams } = await startSpeechService(t);
    order(site, {});
    let log = '';
    const peer = await startPeerProcess(
      t,
      'peer-1',
      { application },
      undefined,
      (text) => (log += text),
    );
    const { phone } = await startAudioPhone(site, 'ann', peer.sip.udp);
    /** Places a call that the module ends, and returns what its operation has resolved or rejected with. */
    const outcomeOf = async (given: Order, serve?: (stream: ServedStream) => unknown) => {
      [log, streams.length] = ['', 0];
      order(site, given);
      phone.dial('100');
      if (serve !== undefined) {
        await site.until('the stream starts', () => streams[0]?.parameters['pid'] !== undefined);
        await serve(streams[0]!);
      }
      await phone.prints(/^BYE sip:/mu);
      await site.until('the module prints the outcome', () => /^outcome .*\n/mu.test(log));
      assert.doesNotMatch(log, /audio thread has failed/u);
      return JSON.parse(/^outcome (.*)/mu.exec(log)![1]!) as unknown;
    };

    await t.test('a stream has its headers, and audio in both directions', async () => {
      const headers = { Authorization: 'Bearer token' };
      const outcome = await outcomeOf({ stream: { url, headers } }, async (stream) => {
        assert.equal(stream.headers.authorization, headers.Authorization);
        const heard = phone.hears({ user: 'the service', hertz: promptHertz });
        const payload = Buffer.from(g711.PCMU.encode(tone(promptHertz, 1_000))).toString('base64');
        stream.send({ event: 'media', media: { payload } });
        stream.send({ event: 'mark', mark: { name: 'greeted' } });
        await heard;
        await site.until('the service hears the phone', () => hasTone(stream.samples, phone.hertz));
        await site.until('the mark returns', () => stream.messages.some(({ mark }) => mark));
        stream.socket.close(4_000, 'done');
      });
      assert.deepEqual(outcome, { code: 4_000, reason: 'done' });
    });

    await t.test('a refused connection rejects, and the error omits the query', async () => {
      const origin = `ws://${address}:${await freeTcpPort()}`;
      const outcome = String(await outcomeOf({ stream: { url: `${origin}/?token=secret` } }));
      assert.ok(outcome.startsWith(`Error: The stream to ${origin} has failed`), outcome);
      assert.match(outcome, /ECONNREFUSED/u);
      assert.doesNotMatch(outcome, /secret/u);
    });

    await t.test('an invalid header rejects, and the error omits its value', async () => {
      const headers = { Authorization: 'secret\n' };
      const outcome = String(await outcomeOf({ stream: { url, headers } }));
      assert.match(outcome, /has failed: .*Authorization/u);
      assert.doesNotMatch(outcome, /secret/u);
    });

    await t.test('an oversized message rejects', async () => {
      const payload = 'A'.repeat(audioLimits.streamMessageBytesMax);
      const outcome = await outcomeOf({ stream: { url } }, (stream) => {
        stream.send({ event: 'media', media: { payload } });
      });
      assert.match(String(outcome), /has failed: Max payload size exceeded/u);
    });

    await t.test('a recording is a WAV file with what the phone has said', async () => {
      const path = join(site.folder, 'message.wav');
      assert.equal(await outcomeOf({ record: { path, maxMs: 2_000 } }), 2_000);
      const file = readFileSync(path);
      assert.equal(file.length, wavHeaderBytes + 2 * wavBytesPerSecond);
      assert.equal(file.readUInt32LE(wavHeaderBytes - 4), 2 * wavBytesPerSecond);
      assert.ok(hasTone(file.subarray(wavHeaderBytes), phone.hertz));
    });
  });
});
