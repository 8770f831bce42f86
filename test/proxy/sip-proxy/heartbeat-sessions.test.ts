import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { serverLimits } from '../../../src/cluster/state/limits.ts';
import { HeartbeatSessions } from '../../../src/proxy/sip-proxy/heartbeat-sessions.ts';

/** What a server of Restcomm says first; all of it is text. */
const start = {
  hostName: 'node-1',
  ip: '10.0.0.21',
  httpPort: '8080',
  udpPort: '5080',
  tcpPort: '5080',
  version: '0',
  sessionId: '1700000000001',
  heartbeatPort: '2611',
};
const server = {
  name: '10.0.0.21_5080',
  sip: { host: '10.0.0.21', port: 5080, transport: 'udp' },
  http: { host: '10.0.0.21', port: 8080 },
  weight: 1,
};
const rest = { sessionId: 1_700_000_000_001 };

describe('heartbeats by HTTP', () => {
  it('begin with all of a server, and go on with its session', () => {
    const sessions = new HeartbeatSessions();
    const take = (message: unknown): unknown => sessions.take(message, '10.0.0.21');
    assert.deepEqual(take({ heartbeat: rest }), { answer: { heartbeat: 'NOK' } });
    assert.deepEqual(take({ start }), { answer: { start: 'OK' }, living: server });
    assert.deepEqual(take({ heartbeat: rest }), { answer: { heartbeat: 'OK' }, living: server });
    const living = { ...server, status: 'draining' };
    assert.deepEqual(take({ shutdown: rest }), { answer: { shutdown: 'OK' }, living });
    assert.deepEqual(take({ heartbeat: rest }), { answer: { heartbeat: 'OK' }, living });
    assert.deepEqual(take({ stop: rest }), { answer: { stop: 'OK' }, stopped: living });
    assert.deepEqual(take({ stop: rest }), { answer: { stop: 'OK' } });
    assert.deepEqual(take({ shutdown: rest }), { answer: { shutdown: 'OK' } });
  });

  it('are refused without a port', () => {
    const message = { start: { ip: '10.0.0.21', sessionId: '1' } };
    assert.deepEqual(new HeartbeatSessions().take(message, '10.0.0.21'), {
      answer: { start: 'NOK' },
    });
  });

  for (const message of [null, [], 'start', {}, { start: 1 }, { switchover: {} }, { toString: {} }])
    it(`are not ${JSON.stringify(message)}`, () => {
      assert.equal(new HeartbeatSessions().take(message, '10.0.0.21'), undefined);
    });

  it('are remembered of so many servers', () => {
    const sessions = new HeartbeatSessions();
    for (let sessionId = 0; sessionId <= serverLimits.serversMax; sessionId++)
      sessions.take({ start: { ...start, sessionId } }, '10.0.0.21');
    const answerTo = (sessionId: number): unknown =>
      sessions.take({ heartbeat: { sessionId } }, '10.0.0.21')?.answer;
    assert.deepEqual(answerTo(0), { heartbeat: 'NOK' });
    assert.deepEqual(answerTo(1), { heartbeat: 'OK' });
  });
});
