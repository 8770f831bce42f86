import assert from 'node:assert/strict';
import { mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { readPacket } from '../../src/audio/engine/rtp.ts';
import { tone, withAudio, type VoiceApplication } from '../../src/audio/index.ts';
import { wavHeader } from '../../src/audio/sound/wav.ts';
import type { AudioPacket } from '../../src/testing/audio/network.ts';
import { simulate } from '../../src/testing/index.ts';
import type { ClusterOptions } from '../../src/testing/interface.ts';
import { ModuleCluster } from '../../src/testing/module-cluster.ts';
import { phoneMedia } from '../../src/testing/phone.ts';

const [low, middle, high] = [tone(400, 300), tone(700, 300), tone(1_100, 300)];
const textOf = ({ body }: { body: Uint8Array }) => Buffer.from(body).toString();
const eventOf = (text: string | Uint8Array) =>
  (JSON.parse(String(text)) as { event: string }).event;

const hum: VoiceApplication['talk'] = async (call) => {
  await call.play(low, { loop: true });
};
const echo: VoiceApplication['talk'] = async (call) => {
  await call.play(call.listen());
};

/** Starts a module with this dialogue, and calls it. */
async function site(talk: VoiceApplication['talk'], options: ClusterOptions = {}, body?: string) {
  const cluster = new ModuleCluster(
    withAudio(() => ({ talk })),
    options,
  );
  await cluster.started();
  const packets: AudioPacket[] = [];
  const network = cluster.simulation.audio;
  network.filter = (packet) => void packets.push(packet);
  const ann = cluster.phone('sip:ann@phones.test');
  const call = ann.call('sip:line@example.com', body === undefined ? {} : { body });
  /** Returns the addresses that send packets while time passes. */
  const senders = async (durationMs = 200) => {
    await cluster.run(50);
    packets.length = 0;
    await cluster.run(durationMs);
    return [...new Set(packets.map(({ from }) => from.address))].toSorted();
  };
  return { cluster, network, packets, ann, call, senders };
}

describe('a simulated phone with audio', () => {
  for (const via of ['rtp', 'info'] as const)
    it(`presses keys by ${via}, once the call is answered`, async () => {
      let keys = '';
      const { call, packets } = await site(async (it) => {
        it.onKey((key) => void (keys += key));
        await it.wait();
      });
      await call.press('110*#D', { via });
      assert.equal(keys, '110*#D');
      const events = packets
        .map(({ bytes }) => readPacket(bytes)!)
        .filter((it) => it.payloadType === 101);
      assert.equal(
        events.filter(({ payload }) => payload[1]! >= 0x80).length,
        via === 'rtp' ? 18 : 0,
      );
    });

  it('rejects keys that do not exist, and keys after the end of the call', async () => {
    const { call } = await site(async (it) => {
      await it.gather('key', { digits: 1 });
    });
    await assert.rejects(call.press('1x'), /Cannot press 1x/);
    await assert.rejects(call.press('1234'), /Cannot press [23]: the call has ended/);
  });

  it('says and hears files, bytes, samples at another rate and streams', async () => {
    using folder = mkdtempDisposableSync(join(tmpdir(), 'sounds-'));
    const path = join(folder.path, 'low.wav');
    const bytes = Buffer.concat([wavHeader(low.length), Buffer.from(low.buffer)]);
    writeFileSync(path, bytes);
    const { call } = await site(echo);
    await call.say(path);
    await call.say(tone(350, 600), { sampleRate: 16_000 });
    await call.say(ReadableStream.from([high]));
    for (const sound of [path, middle, high]) await call.hear(sound);
    assert.ok(call.hasHeard(bytes));
    assert.ok(call.hasHeard(Buffer.from(tone(550, 600).buffer), { sampleRate: 16_000 }));
    assert.throws(() => call.hasHeard(bytes.subarray(0, 20)), /Cannot play the sound/);
  });

  it('repeats a sound without advancing time, until it is stopped', async () => {
    const { cluster, call } = await site(echo);
    const [stop, startMs] = [new AbortController(), cluster.now()];
    await call.say(low, { loop: true, signal: stop.signal });
    assert.equal(cluster.now(), startMs);
    await call.hear(tone(400, 2_000));
    stop.abort();
    await cluster.run(1_000);
    assert.equal(call.hasHeard(low, { lastMs: 800 }), false);
    assert.equal(call.hasHeard(low, { lastMs: 2_000 }), true);
  });

  it('hears sounds in order, and says why it has not heard one', async () => {
    const { call } = await site(async (it) => {
      for (const sound of [low, middle, high]) await it.play(sound);
      await it.wait(5_000);
    });
    await assert.rejects(call.hear(low, { withinMs: 1 }), /within 1 ms. It has received no RTP/);
    await call.hear(middle);
    await assert.rejects(call.hear(low, { withinMs: 500 }), /before the end of the previous match/);
    await assert.rejects(call.hear(tone(900, 300), { withinMs: 500 }), /\d+ ms of other sounds/);
    await call.hear(high);
    await assert.rejects(call.hear(tone(900, 300)), /the call has ended.*only silence/);
  });

  it('records lost packets as silence', async () => {
    const { cluster, network, call } = await site(hum);
    await call.hear(low);
    network.filter = () => false;
    await cluster.run(1_000);
    assert.ok(call.heard.subarray(-7_000).every((sample) => sample === 0));
    network.filter = undefined;
    await call.hear(low);
    assert.equal(Math.round(call.heard.length / 800), 16);
  });

  it('holds a call, also through a failover, and resumes it', async () => {
    const { cluster, call, senders } = await site(hum);
    await call.hear(low);
    assert.match(textOf(await call.hold()), /a=recvonly/);
    assert.deepEqual(await senders(), ['198.51.100.2']);
    cluster.kill(cluster.holderOf(call));
    await cluster.run(5_000);
    assert.ok(call.requests.some(({ method }) => method === 'INVITE'));
    assert.deepEqual(await senders(), ['198.51.100.2']);
    assert.match(textOf(await call.resume()), /a=sendrecv/);
    await call.hear(low, { withinMs: 500 });
  });

  it('answers an offer in its ACK, in an INVITE and a re-INVITE without SDP', async () => {
    const { call } = await site(echo, {}, '');
    await call.say(low);
    await call.hear(low);
    assert.equal((await call.send({ method: 'INVITE', body: '' })).status, 200);
    await call.say(high);
    await call.hear(high);
  });

  it('follows the codec and the direction of SDP that the test has written', async () => {
    const body = phoneMedia.replace('0 8', '8').replaceAll('100.1', '100.2');
    const { call, packets, senders } = await site(echo, {}, body);
    await call.say(low);
    await call.hear(low);
    assert.deepEqual(new Set(packets.map(({ bytes }) => bytes[1]! & 0x7f)), new Set([8]));
    await assert.rejects(call.press('1'), /no telephone-event/);
    await call.send({ method: 'INVITE', body: `${body}a=inactive\r\n` });
    assert.deepEqual(await senders(), []);
  });

  it('has a port for each call, and stops sending at its end', async () => {
    const { ann, call, senders } = await site(echo);
    const second = ann.call('sip:line@example.com');
    await Promise.all([call.say(low), second.say(high)]);
    await Promise.all([call.hear(low), second.hear(high)]);
    assert.deepEqual([call.hasHeard(high), second.hasHeard(low)], [false, false]);
    await Promise.all([call.hangUp(), second.hangUp()]);
    assert.deepEqual(await senders(), []);
  });

  it('speaks directly with another phone after a transfer', async () => {
    const { cluster, call, senders } = await site(async (it) => {
      await it.transfer({ uri: 'sip:bob@phones.test' });
    });
    const bob = cluster.phone('sip:bob@phones.test');
    await cluster.run(2_000);
    await Promise.all([call.say(low), bob.calls[0]!.say(high)]);
    await Promise.all([call.hear(high), bob.calls[0]!.hear(low)]);
    assert.deepEqual(await senders(), ['198.51.100.2', '198.51.100.3']);
  });

  for (const source of ['192.0.2.0/24', '2001:db8::/64'])
    it(`is also the carrier of a trunk at ${source}`, async () => {
      const settings = {
        trunks: [{ name: 'acme', gateways: ['acme.example'], sources: [source] }],
      };
      const { cluster } = await site(echo, { settings });
      const call = cluster.trunk('acme').call('sip:+442079460999@example.com');
      await call.say(high);
      await call.hear(high);
    });
});

describe('a simulated phone whose module has no audio', () => {
  it('keeps its fixed SDP, and can still hold a call and send keys by INFO', async () => {
    const bodies: string[] = [];
    const answer = { headers: [['Content-Type', 'application/sdp']], body: phoneMedia } as const;
    const cluster = await simulate(() => ({
      sip(request) {
        if (request.body.length > 0) bodies.push(textOf(request));
        if (request.method === 'INVITE') request.accept(answer);
        else if (request.method === 'INFO') request.respond({ status: 200 });
      },
    }));
    const call = cluster.phone('sip:ann@phones.test').call('sip:line@example.com');
    await call.press('5', { via: 'info' });
    assert.equal((await call.hold()).status, 200);
    await call.resume();
    const key = 'Signal=5\r\nDuration=100\r\n';
    assert.deepEqual(bodies, [phoneMedia, key, `${phoneMedia}a=sendonly\r\n`, phoneMedia]);
    await assert.rejects(call.say(low), /does not use withAudio/);
  });
});

describe('the simulated audio engine', () => {
  it('sends the same packets for the same seed', async () => {
    const run = async (seed: number) => {
      const { cluster, packets } = await site(hum, { seed });
      await cluster.run(300);
      return packets;
    };
    const first = await run(1);
    assert.ok(first.length > 20);
    assert.deepEqual(await run(1), first);
    assert.notDeepEqual(await run(2), first);
  });

  it('uses the ports of the settings, which a restarted peer finds free', async () => {
    const settings = { application: { audio: { ports: '30000-30001' } } };
    const { cluster, ann, call } = await site(hum, { peers: 1, settings, store: 'memory' });
    await call.hear(low);
    assert.match(textOf(call.response!), /m=audio 30000 /);
    await assert.rejects(ann.call('sip:line@example.com').say(low), /refused with 503/);
    cluster.kill('p1');
    await cluster.run(4_000);
    await cluster.start('p1');
    await ann.call('sip:line@example.com').hear(low);
  });

  for (const end of ['kill', 'leave'] as const)
    it(`stops with ${end}, and another peer goes on`, async () => {
      const { cluster, call, senders } = await site(hum);
      await call.hear(low);
      const [former] = await senders();
      cluster[end](cluster.holderOf(call));
      assert.ok(!(await senders(5_000)).includes(former!));
      assert.ok(call.hasHeard(low, { lastMs: 400 }));
    });

  it('stands still with its peer', async () => {
    const { cluster, call } = await site(hum);
    await call.hear(low);
    cluster.standStill(cluster.holderOf(call), 1_000);
    await cluster.run(900);
    assert.equal(call.hasHeard(low, { lastMs: 800 }), false);
    await call.hear(low, { withinMs: 600 });
  });

  it('does not keep a call at a draining peer', async () => {
    const { cluster, call } = await site(hum);
    await call.hear(low);
    const former = cluster.holderOf(call);
    cluster.drain(former);
    await cluster.run(2_000);
    assert.notEqual(cluster.holderOf(call), former);
    assert.ok(call.hasHeard(low, { lastMs: 400 }));
  });

  it('receives the packets that a test sends from another address', async () => {
    const { cluster, network, call, packets } = await site(echo);
    await call.say(low);
    const stranger = { address: '203.0.113.9', port: 4_000 };
    network.send({ ...packets.findLast(({ from }) => from.port === 4_000)!, from: stranger });
    await cluster.run(100);
    const { counters } = cluster.simulation.peer(cluster.holderOf(call));
    assert.equal(counters.get('module_events', 'audio-foreign-packets'), 1);
  });
});

describe('a simulated WebSocket server', () => {
  const url = 'wss://speech.test/calls';

  it('exchanges audio with a call, and closes the stream', async () => {
    const seen: unknown[] = [];
    const { cluster, call } = await site(async (it) => {
      seen.push(await it.stream(`${url}?token=1`, { headers: { Authorization: 'Bearer a' } }));
    });
    cluster.webSocketServer(`${url}?other`, (socket, request) => {
      seen.push(request.url.search, request.headers.get('authorization'));
      socket.onClose((code) => void seen.push(code));
      socket.onMessage((text) => {
        const event = eventOf(text);
        if (event === 'media') socket.send(text);
        if (event === 'dtmf') socket.close(4_000, 'done');
      });
    });
    await call.say(low);
    await call.hear(low);
    await call.press('#');
    assert.deepEqual(seen.slice(0, 2), ['?token=1', 'Bearer a']);
    assert.deepEqual(new Set(seen.slice(2)), new Set([4_000, { code: 4_000, reason: 'done' }]));
  });

  it('refuses other URLs', async () => {
    const errors: string[] = [];
    const { cluster } = await site(async (it) => {
      for (const other of [`${url}/2?token=1`, 'wss://speech.test:8443/calls'])
        await it.stream(other).catch((error: unknown) => errors.push(String(error)));
    });
    cluster.webSocketServer(url, () => assert.fail('connected'));
    await cluster.run(1_000);
    assert.equal(errors.length, 2);
    assert.match(errors[0]!, /refused.*webSocketServer\('wss:\/\/speech.test\/calls\/2'/);
    assert.throws(() => {
      cluster.webSocketServer('/calls', () => undefined);
    }, /needs a URL/);
  });

  it('sees 1006 when the peer is killed, and the last message before 1000 at a hang-up', async () => {
    const ends: string[] = [];
    const { cluster, call } = await site(async (it) => {
      await it.stream(url);
    });
    cluster.webSocketServer(url, (socket) => {
      let event = '';
      socket.onMessage((text) => void (event = eventOf(text)));
      socket.onClose((code) => void ends.push(`${event} ${code}`));
    });
    await cluster.run(500);
    cluster.kill(cluster.holderOf(call));
    await cluster.run(5_000);
    await call.hangUp();
    await cluster.run(100);
    assert.deepEqual(ends, ['media 1006', 'stop 1000']);
  });

  it('fails the test if its handler rejects', async () => {
    const { cluster } = await site(async (it) => {
      await it.stream(url);
    });
    cluster.webSocketServer(url, () => Promise.reject(new Error('the wrong token')));
    await assert.rejects(cluster.run(1_000), /the wrong token/);
  });
});
