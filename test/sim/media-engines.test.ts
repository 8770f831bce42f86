import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { mediaLimits } from '../../src/proxy/media/limits.ts';
import type { ConfigKeys } from '../../src/testing/configs.ts';
import { MediaSite } from './site/media-site.ts';
import { engineKeys, type SimulatedEngine } from './site/simulated-engine.ts';

/* Tests the choice of a media engine: faults, weights, drains and reloads. */

const both = 'rtp-1,rtp-2';

function weighted(...weights: number[]): ConfigKeys {
  return { media: { engines: weights.map((weight, at) => ({ ...engineKeys(at + 1), weight })) } };
}

const faults: Record<string, (engine: SimulatedEngine) => void> = {
  'has crashed': (engine) => engine.crash(),
  'has lost its host': (engine) => engine.crash('host'),
  'is frozen': (engine) => engine.freeze(10_000),
  'is slow': (engine) => (engine.delayMs = 3_000),
  'has no free ports': (engine) => (engine.portsMax = 0),
};

for (const [name, strike] of Object.entries(faults)) {
  it(`new calls move within a second from an engine that ${name}`, () => {
    const media = new MediaSite();
    strike(media.engines[0]);
    const calls = media.calls();
    media.run(900);
    assert.equal(media.pathsOf(calls), 'rtp-2');
    assert.ok(media.count('media_sessions', 'next-engine') > 0);
    media.run(1_500);
    const later = media.calls();
    assert.equal(media.pathsOf(later), 'rtp-2');
    media.finish([...calls, ...later], 45_000);
  });

  it(`new calls get 500 if every engine ${name}`, () => {
    const media = new MediaSite();
    media.engines.forEach(strike);
    const calls = media.calls();
    media.run(3_000);
    assert.deepEqual(new Set(calls.map(({ status }) => status)), new Set([500]));
    media.finish([], 45_000);
    assert.deepEqual(
      media.atServers.map(({ method }) => method),
      [],
    );
  });
}

it('no rejected call reaches a server if the engines return between two copies of its INVITE', () => {
  const media = new MediaSite();
  for (const engine of media.engines) engine.freeze(3_000);
  const calls = Array.from({ length: 50 }, () => media.call());
  media.run(10_000);
  assert.deepEqual(new Set(calls.map(({ status }) => status)), new Set([500, 200]));
  assert.deepEqual(
    new Set(media.atServers.map((message) => message.first('call-id'))),
    new Set(calls.filter(({ status }) => status === 200).map(({ callId }) => callId)),
  );
});

it('a peer that reaches no engine rejects no call that rings through another peer', () => {
  const media = new MediaSite({}, { peers: 12 });
  media.behaviour = () => ({ ringMs: 4_000 });
  const deaf = media.site.cluster.peer('p1');
  const run = deaf.run.bind(deaf);
  let isReply = false;
  deaf.run = (step) => (isReply ? undefined : run(step));
  for (const engine of media.engines) {
    const receive = engine.receive.bind(engine);
    engine.receive = (datagram, reply, refused) => {
      const marked: typeof reply = (bytes) => {
        isReply = true;
        reply(bytes);
        isReply = false;
      };
      receive(datagram, marked, refused);
    };
  }
  const calls = Array.from({ length: 60 }, () => media.call());
  media.run(12_000);
  assert.ok(deaf.counters.get('media_commands', 'timeout') > 0);
  assert.deepEqual(
    new Set(media.atServers.map((message) => message.first('call-id'))),
    new Set(calls.filter(({ status }) => status === 200).map(({ callId }) => callId)),
  );
});

it('the second fork of a call gets 500 if the engines have failed since the first', (t) => {
  const media = new MediaSite();
  const { transactions } = media.phone;
  const { mock } = t.mock.method(transactions, 'request');
  media.behaviour = () => ({ rejection: 486 });
  media.call();
  for (const engine of media.engines) engine.crash();
  const statuses: number[] = [];
  transactions.request(
    mock.calls[0]!.arguments[0],
    transactions.newBranch(),
    (it) => void statuses.push(it),
  );
  media.run(5_000);
  assert.deepEqual(statuses, [500]);
});

describe('an engine that rejects calls', () => {
  const statusOf = ({ site }: MediaSite): unknown =>
    site.cluster.peer('p1').core.features.media.status!.engines.map((it) => it.cause ?? it.state);

  it('is found without any call, gets no new ones, and returns', () => {
    const media = new MediaSite();
    const before = media.calls();
    media.engines[0].portsMax = 0;
    media.run(mediaLimits.trialMs + mediaLimits.pingMs);
    assert.deepEqual(statusOf(media), ['Ran out of ports', 'up']);
    const during = media.calls();
    media.reInvite(before);
    assert.deepEqual([media.pathsOf(before), media.pathsOf(during)], [both, 'rtp-2']);
    assert.equal(media.count('media_sessions', 'next-engine'), 0);
    media.engines[0].portsMax = 100;
    media.run(mediaLimits.trialMs + mediaLimits.pingMs);
    assert.deepEqual(statusOf(media), ['up', 'up']);
    media.finish([...before, ...during]);
  });

  it('does not count towards the engines that a call tries', () => {
    const media = new MediaSite({}, { engines: 5 });
    for (const engine of media.site.engines.slice(1)) engine.portsMax = 0;
    assert.equal(media.pathsOf(media.calls(30)), 'rtp-1');
  });
});

it('a call waits for a limited number of silent engines', () => {
  const media = new MediaSite({}, { engines: 5, peers: 1 });
  for (const engine of media.site.engines) engine.freeze(3_000);
  media.call(media.site.client('caller', 'TCP'));
  media.run(3_100);
  const offered = media.site.engines.filter(({ history }) => history.length > 0);
  assert.equal(offered.length, mediaLimits.attemptsMax);
});

describe('on a network that drops IP fragments', () => {
  for (const [when, waitMs] of [
    ['at once', 0],
    ['after the peers have noticed it', 10_000],
  ] as const)
    it(`calls have audio and are released, ${when}`, () => {
      const media = new MediaSite();
      for (const engine of media.engines) engine.replyBytesMax = 1_472;
      media.run(waitMs);
      const calls = media.calls();
      media.reInvite(calls);
      assert.equal(media.pathsOf(calls), both);
      media.behaviour = () => ({ rejection: 486 });
      media.calls();
      media.finish(calls, waitMs > 0 ? 100 : mediaLimits.releaseMs + 2_000);
      const { engines } = media.site.cluster.peer('p1').core.features.media.status!;
      assert.ok(engines.every(({ state, losesFragments }) => state === 'up' && losesFragments));
    });
});

it('a session is released although its release has overtaken the offer at a slow engine', () => {
  const media = new MediaSite();
  media.engines[0].delayMs = 3_000;
  const calls = media.calls();
  media.run(350);
  media.engines[0].delayMs = 0;
  media.run(5_000);
  assert.equal(media.pathsOf(calls), 'rtp-2');
  assert.ok(media.engines[0].sessions.length > 0);
  media.finish(calls, 35_000);
});

describe('running calls', () => {
  it('are released at their new engine if the former one resumes during the BYE', () => {
    const media = new MediaSite();
    const calls = media.calls();
    media.engines[0].standStill();
    media.run(3_000);
    media.reInvite(calls, 1_500);
    assert.equal(media.pathsOf(calls), 'rtp-2');
    media.site.cluster.clock.after(50, () => media.engines[0].goOn());
    media.finish(calls, 5_000);
  });

  it('wait for a slow engine only if it is their own', () => {
    const media = new MediaSite();
    const calls = media.calls();
    const paths = calls.map((call) => media.pathOf(call));
    const statuses = calls.map(() => 0);
    media.engines[0].delayMs = 700;
    calls.forEach((call, at) =>
      media.dialogsOf(call)[0].send('INVITE', [], (status) => (statuses[at] = status)),
    );
    media.run();
    assert.deepEqual(
      statuses.map((status) => (status === 200 ? 'rtp-2' : 'rtp-1')),
      paths,
    );
    media.run(5_000);
    assert.deepEqual(new Set(statuses), new Set([200]));
    assert.deepEqual(
      calls.map((call) => media.pathOf(call)),
      paths,
    );
    assert.equal(media.pathsOf(calls), both);
  });

  for (const death of ['process', 'host'] as const) {
    it(`move with a re-INVITE when the ${death} of their engine has died, and stay when it returns`, () => {
      const media = new MediaSite();
      const calls = media.calls();
      media.engines[0].crash(death);
      assert.equal(media.pathsOf(calls), 'rtp-2,silent');
      media.reInvite(calls, 3_000);
      assert.equal(media.pathsOf(calls), 'rtp-2');
      media.engines[0].start();
      media.run(2_000);
      media.reInvite(calls);
      assert.equal(media.pathsOf(calls), 'rtp-2');
      media.finish(calls);
      assert.equal(media.pathsOf(media.calls()), both);
    });
  }
});

it('new calls are shared by weight', () => {
  const media = new MediaSite(weighted(1, 3));
  media.calls(200);
  const { length } = media.engines[0].sessions;
  assert.equal(media.sessionCount, 200);
  assert.ok(length > 35 && length < 65, `${length} of 200`);
});

function setDraining({ site }: MediaSite, engine: string, isDraining: boolean): void {
  site.cluster.peer('p1').core.features.media.engines.setDraining(engine, isDraining);
}

describe('running calls keep their path, and new calls follow', () => {
  const changes: Record<string, [path: string, change: (media: MediaSite, isOn: boolean) => void]> =
    {
      'a drain by command': ['rtp-1', (media, isOn) => setDraining(media, 'rtp-2', isOn)],
      'a drain by weight': ['rtp-1', (media, isOn) => media.reload(weighted(1, isOn ? 0 : 1))],
      'the removal of an engine': ['rtp-1', (media, isOn) => media.reload(isOn ? weighted(1) : {})],
      'the removal of the section': [
        'direct',
        (media, isOn) => media.reload(isOn ? { media: undefined } : {}),
      ],
    };
  for (const [name, [path, change]] of Object.entries(changes)) {
    it(`${name}, and its reversal`, () => {
      const media = new MediaSite();
      const before = media.calls();
      change(media, true);
      media.run(1_000);
      const during = media.calls();

      media.reInvite(before);
      assert.deepEqual([media.pathsOf(before), media.pathsOf(during)], [both, path]);
      for (const call of before) media.dialogsOf(call)[0].hangUp();
      media.run();
      change(media, false);
      media.run(1_000);
      const after = media.calls();
      media.reInvite(during);
      assert.deepEqual([media.pathsOf(during), media.pathsOf(after)], [path, both]);
      media.finish([...during, ...after]);
    });
  }

  it('the addition of the section at one peer after the other', () => {
    const media = new MediaSite({ media: undefined });
    media.reload({}, ['p1']);
    media.run(1_000);
    const calls = media.calls(20);
    const paths = calls.map((call) => media.pathOf(call));
    assert.equal(media.pathsOf(calls), `direct,${both}`);
    media.reInvite(calls);
    assert.deepEqual(
      calls.map((call) => media.pathOf(call)),
      paths,
    );
    media.finish(calls);
  });

  it('the addition of the section, and then of an engine', () => {
    const media = new MediaSite({ media: undefined });
    const groups = [{ media: undefined }, weighted(1), weighted(1, 1)].map((keys) => {
      media.reload(keys);
      return media.calls();
    });
    media.reInvite(groups.flat());
    assert.deepEqual(
      groups.map((calls) => media.pathsOf(calls)),
      ['direct', 'rtp-1', both],
    );
    media.finish(groups.flat());
  });
});

it('new calls get 500 if all engines drain', () => {
  const media = new MediaSite(weighted(1, 0));
  setDraining(media, 'rtp-1', true);
  media.run(1_000);
  assert.equal(media.call().status, 500);
});
