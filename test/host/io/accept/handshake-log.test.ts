import assert from 'node:assert/strict';
import { it } from 'node:test';
import { HandshakeLog } from '../../../../src/host/io/accept/handshake-log.ts';
import { handshakeLogLimits } from '../../../../src/host/io/accept/limits.ts';

it('logs a source once in a period, and a limited number of sources for each reason', () => {
  const { sourcesMax, periodMs } = handshakeLogLimits;
  const lines: object[] = [];
  const host = (at: number, port = 5_061) => ({ address: `192.0.2.${at}`, port });
  const log = new HandshakeLog({ info: (line) => void lines.push(line) }, host(200));
  for (let port = 1; port < 100; port++) log.failed('tls-cipher', host(1, port), 0);
  assert.deepEqual(lines, [
    { source: '192.0.2.1:1', reason: 'tls-cipher', listener: '192.0.2.200:5061' },
  ]);
  for (let at = 1; at < 100; at++) log.failed('tls-cipher', host(at), periodMs - 1);
  assert.equal(lines.length, sourcesMax);
  log.failed('tls-version', host(1), periodMs - 1);
  log.failed('tls-cipher', host(1), periodMs);
  assert.equal(lines.length, sourcesMax + 2);
});
