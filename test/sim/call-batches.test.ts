import assert from 'node:assert/strict';
import { it } from 'node:test';
import { dialogLimits } from '../../src/cluster/calls/limits.ts';
import { tableLimits } from '../../src/cluster/tables/limits.ts';
import { rulesOf } from '../protocol/dcr/request.ts';
import { Site } from './site/site.ts';

const rule = '<header name="X-Room" return="request.X-Room"><exist/></header>';
const rules = rulesOf(`<user-centric-rules><sip-rules>${rule}</sip-rules></user-centric-rules>`);
const calls = 3 * dialogLimits.promptWritesBurst;

for (const [kind, headers, isBatched, isStopping] of [
  ['at once while it shuts down', [], false, true],
  ['without a routing key in batches', [], true],
  ['with a routing key at once', ['X-Room: 42'], false],
] as const)
  it(`a busy peer shares the answers of calls ${kind}`, (t) => {
    const site = new Site({
      seed: 1,
      serverTransport: 'UDP',
      publicSpread: 'floating',
      serverSpread: 'fixed',
      peers: 2,
      remoteServers: 1,
      rules,
    });
    const { clock, running } = site.cluster;
    const [server] = site.servers.values();
    server!.behaviour = () => ({ ringMs: 0 });
    const phone = site.client('phone', 'UDP');
    if (isStopping) void running[0]!.core.life.drained();
    const mocks = running.map(({ core }) => t.mock.method(core.world.links, 'sendTables').mock);
    for (let at = 0; at < calls; at++) {
      phone.call('sip:room@example.com', undefined, { headers: [...headers] });
      clock.run(5);
    }
    clock.run(2 * tableLimits.batchMs);
    const frames = Math.max(...mocks.map((mock) => mock.callCount()));
    assert.equal(frames < calls / 2, isBatched, `${frames} frames`);
    for (const { core } of running) assert.equal(core.tracker.of('s1').size, calls);
  });
