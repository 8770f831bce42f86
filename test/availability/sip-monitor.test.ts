import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SipMonitor } from '../../src/availability/sip-monitor.ts';
import { Counters } from '../../src/base/counters.ts';
import { health } from '../../src/config/sections/health.ts';
import { buildResponse } from '../../src/sip/index.ts';
import { parsed } from '../support/pipeline-parts.ts';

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
