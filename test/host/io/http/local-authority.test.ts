import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { localAuthority } from '../../../../src/host/io/http/local-authority.ts';
import { exchange, startRig } from './http-rig.ts';
import { echoing } from './listener-parts.ts';

describe('the authority of a client that names none', () => {
  const rows: readonly (readonly [address: string, port: number, isTls: boolean, host: string])[] =
    [
      ['192.0.2.1', 8080, false, '192.0.2.1:8080'],
      ['192.0.2.1', 80, false, '192.0.2.1'],
      ['192.0.2.1', 80, true, '192.0.2.1:80'],
      ['192.0.2.1', 443, true, '192.0.2.1'],
      ['::ffff:192.0.2.1', 8080, false, '192.0.2.1:8080'],
      ['2001:db8::1', 8080, false, '[2001:db8::1]:8080'],
      ['fe80::1%eth0', 80, false, '[fe80::1]'],
    ];
  for (const [localAddress, localPort, isTls, host] of rows) {
    it(`is ${host} at ${localAddress} port ${localPort}${isTls ? ' with TLS' : ''}`, () => {
      assert.equal(localAuthority({ localAddress, localPort }, isTls), host);
    });
  }

  it('is Host for the application: some refuse an empty one', async (t) => {
    const rig = await startRig(t, { instances: { p1: echoing } });
    const host = `127.0.0.1:${rig.port}`;
    for (const [lines, expected] of [
      ['', host],
      ['Host:\r\n', host],
      ['Host: a\r\n', 'a'],
    ] as const) {
      const text = await exchange(t, rig.port, `GET / HTTP/1.0\r\nX: y\r\n${lines}\r\n`);
      assert.deepEqual(text.match(/^Host: .*$/gim), [`Host: ${expected}`]);
      assert.match(text, new RegExp(`^X-Forwarded-Host: ${expected}$`, 'm'));
    }
  });
});
