import assert from 'node:assert/strict';
import { mkdir, mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it } from 'node:test';
import { Counters } from '../../../../src/base/counters.ts';
import { PersistedFile } from '../../../../src/host/io/state/persisted-file.ts';
import { asked } from '../../../support/waiting.ts';

it('has a notice for dataDir from a failed write until the content is on disk', async (t) => {
  const parent = await mkdtemp(join(tmpdir(), 'sailring-state-'));
  const folder = join(parent, 'missing');
  const file = new PersistedFile({
    ...{ folder, name: 'logins', bytesMax: 100, counters: new Counters(), counter: 'state_files' },
    ...{ log: { error: () => undefined }, texts: { setAside: '', unwritten: '' } },
  });
  t.after(async () => {
    await file.close();
    await rm(parent, { recursive: true });
  });
  assert.equal(await file.save(Buffer.from('content')), false);
  assert.deepEqual(
    file.notices().map(({ text }) => text),
    [`cannot write to dataDir ${folder}: its folder does not exist`],
  );
  await mkdir(folder);
  await asked(() => file.notices().length === 0);
  assert.equal(await readFile(file.path, 'utf8'), 'content');
});
