import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it } from 'node:test';
import { lacksVrrpSocket } from '../../../src/host/io/vrrp-socket.ts';

it('A host lacks a VRRP socket only if the kernel lists its raw sockets without one', (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'sailring-raw-'));
  t.after(() => {
    rmSync(folder, { recursive: true });
  });
  const lacksWith = (file: string, local: string): boolean => {
    writeFileSync(join(folder, file), ` 148: ${local} 00000000:0000 07 00000000:00000070 00:0\n`);
    return lacksVrrpSocket(folder);
  };
  assert.equal(lacksVrrpSocket(folder), false);
  assert.equal(lacksWith('raw', '0B0200C0:0070'), false);
  assert.equal(lacksWith('raw', '00000000:0001'), true);
  assert.equal(lacksWith('raw6', `${'0'.repeat(32)}:0070`), false);
});
