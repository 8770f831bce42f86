import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SipMonitor } from '../../../src/cluster/availability/sip-monitor.ts';
import { Counters } from '../../../src/base/counters.ts';
import { health } from '../../../src/host/config/sections/health.ts';
import { buildResponse } from '../../../src/protocol/sip/index.ts';
import { parsed } from '../../support/pipeline-parts.ts';

describe('the probe of a shared sent-by address', () => {
  it('accepts only an address whose response arrives, and repeats the others', () => {
    const probes: Buffer[] = [];
    let changes = 0;
    const server = new SipMonitor({
      server: { instance: 's', host: '127.0.0.1', port: 5080, transport: 'udp' },
      hostPort: '127.0.0.1:5080',
      token: 'token',
      health: health.parse({}),
      localAddress: () => '127.0.0.1:6000',
      counters: new Counters(),
      now: () => 1,
      log: { info: () => undefined, warn: () => undefined },
      healthChanged: () => changes++,
      resolve: () => undefined,
      queryPeers: () => undefined,
      open: () => ({
        deliver: () => true,
        deliverResponse: () => true,
        keepAlive: () => undefined,
        probe: (options) => void probes.push(options),
        stop: () => undefined,
      }),
    });
    const addresses = ['127.0.0.2:5070', '127.0.0.2:6000'];
    const accepted = (): boolean[] => addresses.map((sentBy) => server.acceptsSentBy(sentBy));
    assert.deepEqual(accepted(), [false, false]);

    // The server ignores `rport`, so only the response to the second probe arrives. Its status is irrelevant.
    assert.ok(
      server.responded(buildResponse(parsed(probes[1]!), { status: 503, toTag: 's' }), 'UDP'),
    );
    assert.deepEqual(accepted(), [false, true]);
    assert.deepEqual([changes, server.health], [1, 'up']);

    server.resolved();
    assert.deepEqual(
      probes.map((probe) => parsed(probe).topVia?.sentBy),
      [...addresses, addresses[0]],
    );
  });
});

describe('a sent-by test without a response', () => {
  const sentBy = '127.0.0.2:5070';

  /** Returns the monitor of a peer, which can query `other`, and the probes that test {@link sentBy}. */
  function monitorAt(
    localAddress: string,
    { port = 5080, now = (): number => 0 } = {},
    other?: SipMonitor,
  ): [SipMonitor, Buffer[]] {
    const probes: Buffer[] = [];
    const monitor = new SipMonitor({
      server: { instance: 's', host: '127.0.0.1', port, transport: 'udp' },
      hostPort: `127.0.0.1:${port}`,
      token: 'token',
      health: health.parse({}),
      localAddress: () => localAddress,
      counters: new Counters(),
      now,
      log: { info: () => undefined, warn: () => undefined },
      healthChanged: () => undefined,
      resolve: () => undefined,
      queryPeers: (test, passed) => other?.hasPassed(test) === true && passed(),
      open: () => ({
        deliver: () => true,
        deliverResponse: () => true,
        keepAlive: () => undefined,
        probe: (probe) => probe.includes(sentBy) && probes.push(probe),
        stop: () => undefined,
      }),
    });
    monitor.acceptsSentBy(sentBy);
    return [monitor, probes];
  }

  it("takes another peer's result only for the same server and the same need for rport", () => {
    const [first, [probe]] = monitorAt('10.0.0.1:5070');
    const learns = (localAddress: string, port?: number): boolean => {
      const [second] = monitorAt(localAddress, port === undefined ? {} : { port }, first);
      second.learnSentBys();
      return second.acceptsSentBy(sentBy);
    };
    assert.equal(learns('10.0.0.2:5070'), false);
    first.responded(buildResponse(parsed(probe!), { status: 200, toTag: 's' }), 'UDP');
    assert.deepEqual(
      [learns('10.0.0.2:5070'), learns('10.0.0.2:5071'), learns('10.0.0.2:5070', 5081)],
      [true, false, false],
    );
  });

  it('is repeated for two seconds, and is then left to the keep-alives', () => {
    let nowMs = 0;
    const [monitor, probes] = monitorAt('10.0.0.1:5070', { now: () => nowMs });
    for (; nowMs < 120_000; nowMs += 250) {
      monitor.heard('UDP');
      monitor.tick(nowMs);
    }
    assert.equal(probes.length, 9);
  });

  it('is repeated at once when any message shows that the server is back', () => {
    const [monitor, probes] = monitorAt('10.0.0.1:5070');
    monitor.refused('EHOSTUNREACH');
    probes.length = 0;
    monitor.heard('UDP');
    assert.equal(probes.length, 1);
  });
});

describe('a server that stalls for 20 s', () => {
  for (const [host, before, during, expected] of [
    ['responds', true, true, ['avoided', false]],
    ['has never responded, as behind a firewall', false, false, ['avoided', false]],
    ['stops responding', true, false, ['gone', true]],
  ] as const)
    it(`is ${expected[0]} if its host ${host}`, () => {
      let [nowMs, isHostUp] = [1, before];
      const monitor = new SipMonitor({
        server: { instance: 's', host: '127.0.0.1', port: 5080, transport: 'udp' },
        hostPort: '127.0.0.1:5080',
        token: 'token',
        health: health.parse({}),
        localAddress: () => '127.0.0.1:6000',
        counters: new Counters(),
        now: () => nowMs,
        log: { info: () => undefined, warn: () => undefined },
        healthChanged: () => undefined,
        resolve: () => undefined,
        queryPeers: () => undefined,
        probeHost: (done) => done(isHostUp),
        open: () => ({
          deliver: () => true,
          deliverResponse: () => true,
          keepAlive: () => undefined,
          probe: () => undefined,
          stop: () => undefined,
        }),
      });
      monitor.responded(Buffer.from('SIP/2.0 200 OK\r\n\r\n'), 'UDP');
      isHostUp = during;
      monitor.deliver(Buffer.from('INFO '));
      for (; nowMs < 20_000; nowMs += 250) monitor.tick(nowMs);
      assert.deepEqual([monitor.health, monitor.isHostSilent], expected);
    });
});
