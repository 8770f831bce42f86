import assert from 'node:assert/strict';
import { mkdtempSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Authority, createKey } from '../../../../src/cli/init/authority.ts';
import type { LinkTlsFiles } from '../../../../src/host/io/link/index.ts';
import { useIdleClock } from '../../../support/idle-clock.ts';
import { Cable, TestPeer, stopAll } from './test-peer.ts';

useIdleClock();

const limits = {
  keepaliveIntervalMs: 50,
  keepaliveTimeoutMs: 50,
  reconnectBackoffMaxMs: 1,
  silenceMs: 60_000,
};
const authority = new Authority(createKey(), undefined, Date.now());

function certificateOf(name: string, t: TestContext): LinkTlsFiles {
  const folder = mkdtempSync(join(tmpdir(), 'sailring-link-'));
  t.after(() => rm(folder, { recursive: true }));
  const write = (file: string, text: string): string => {
    writeFileSync(join(folder, file), text);
    return join(folder, file);
  };
  const key = createKey();
  return {
    key: write('key', key),
    certificate: write('certificate', authority.issue(name, key, [])),
    ca: write('ca', authority.certificate),
  };
}

for (const hasTls of [false, true]) {
  describe(`a peer that refuses a new link ${hasTls ? 'with' : 'without'} TLS`, () => {
    for (const [fault, hasEnded, title] of [
      ['cut', true, 'has exited if its host has closed the old one'],
      ['reset', true, 'has exited if its host has reset the old one'],
      ['reject', false, 'may be behind a firewall if the old one has timed out'],
    ] as const) {
      it(title, async (t) => {
        const peer = (name: string): TestPeer =>
          new TestPeer(name, { limits, ...(hasTls && { tls: certificateOf(name, t) }) });
        const [a, b] = [peer('a'), peer('b')];
        await Promise.all([a.links.start(), b.links.start()]);
        const cable = await Cable.to(b.links.port);
        t.after(async () => {
          cable.cut();
          await stopAll(a, b);
        });
        a.links.setPeers([b.member(cable.address)]);
        b.links.setPeers([a.member()]);
        await a.untilUp(b);

        cable[fault]();
        while (a.counters.get('link_failures', 'unreachable') < 2) await nextTurn();
        assert.equal(a.links.hasEnded('b'), hasEnded);
      });
    }
  });
}
