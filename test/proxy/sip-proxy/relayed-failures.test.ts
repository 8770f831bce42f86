import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  RelayedFailures,
  type RelayedFailureParts,
} from '../../../src/proxy/sip-proxy/relayed-failures.ts';

function message(start: string, method: string, transport: string): Buffer {
  const lines = [
    start,
    `Via: SIP/2.0/${transport} a;branch=z9hG4bK1`,
    'From: <sip:a@a>;tag=1',
    'To: <sip:b@b>;tag=2',
    'Call-ID: c',
    `CSeq: 1 ${method}`,
    'Content-Length: 0',
  ];
  return Buffer.from(`${lines.join('\r\n')}\r\n\r\n`);
}

const usual = { status: 487, transport: 'TCP', state: 'gone', downAtMs: 3_000, hasAck: false };

describe('A relayed failure', () => {
  for (const [name, changes, expected] of [
    ['is repeated when its ingress peer is gone', { status: 486 }, 1],
    ['is repeated during a pause if it is a 487', { state: 'awaited' }, 1],
    ['waits for a paused peer that may fail over', { status: 503, state: 'awaited' }, 0],
    ['is not repeated after its ACK', { hasAck: true }, 0],
    ['is not repeated if the link breaks much later', { downAtMs: 10_000 }, 0],
    ['is left to a sender that uses UDP', { transport: 'UDP' }, 0],
  ] as const)
    it(name, () => {
      const { status, transport, state, downAtMs, hasAck } = { ...usual, ...changes };
      const timers: [number, () => void][] = [];
      let [nowMs, count] = [0, 0];
      const clock = {
        now: () => nowMs,
        schedule: (...timer: [number, () => void]) => timers.push(timer),
      };
      const parts = {
        world: { clock, links: { isUp: () => nowMs < downAtMs } },
        presence: { ofFlows: () => state },
      };
      const failures = new RelayedFailures(parts as unknown as RelayedFailureParts, (copy) => {
        count++;
        failures.response('p1', copy, false);
      });
      failures.response('p1', message(`SIP/2.0 ${status} Reason`, 'INVITE', transport), true);
      if (hasAck) failures.request(message('ACK sip:b@b SIP/2.0', 'ACK', transport));
      for (const [atMs, wake] of timers) {
        nowMs = atMs;
        wake();
      }
      assert.equal(count, expected);
    });
});
