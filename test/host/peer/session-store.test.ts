import assert from 'node:assert/strict';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it } from 'node:test';
import type { Config } from '../../../src/host/config/index.ts';
import { peerStore } from '../../../src/host/peer/session-store.ts';
import { tagOfPool } from '../../../src/protocol/ring/index.ts';
import { commitOf, opened } from '../io/store/driver-contract.ts';

it('A single peer without sessions refuses those of another pool only if that was served last', async (t) => {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'sailring-pools-'));
  const store = join(folder.path, 'sessions.db');
  const driver = await opened(t, store);
  await driver.commit([commitOf(`${tagOfPool('billing')}a`, '', 'v')]);
  const start = async (): Promise<string> => {
    const warnings: string[] = [];
    const log = { info: () => undefined, warn: (_: object, text: string) => warnings.push(text) };
    const config = { application: { kind: 'embedded', store } } as Config;
    const peer = (await peerStore(config, log, true))!;
    await peer.start().finally(() => peer.stop());
    return warnings.join();
  };
  assert.match(await start(), /none of this peer's pool default/u);
  await driver.pools('billing');
  await assert.rejects(start(), /sessions move --from billing --to default --offline/u);
  await driver.pools('default');
  assert.match(await start(), /none of this peer's pool default/u);
});
