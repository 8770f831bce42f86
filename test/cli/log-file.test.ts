import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readFile, rename, rm, truncate } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { Counters } from '../../src/base/counters.ts';
import { BufferedOutput } from '../../src/cli/buffered-output.ts';
import { needs } from '../support/abilities.ts';
import { asked } from '../support/waiting.ts';

async function written(output: BufferedOutput, line: string): Promise<void> {
  output.write(Buffer.from(line));
  await asked(() => output.isFlushed);
}

describe('a log file', () => {
  it('survives a missing folder, a rename and a truncation', async (t) => {
    const folder = await mkdtemp(join(tmpdir(), 'sailring-log-'));
    t.after(() => rm(folder, { recursive: true }));
    const path = join(folder, 'later', 'calls.log');
    const counters = new Counters();
    const output = new BufferedOutput({ path }, counters);
    const events: unknown[] = [];
    output.onFailing = (cause) => events.push(cause.split(':')[0]);
    output.onRecovered = (dropped) => events.push(dropped);
    for (const line of ['lost\n', 'lost too\n']) await written(output, line);
    await mkdir(join(folder, 'later'));
    await written(output, 'one\n');
    assert.deepEqual(events, ['ENOENT', 2]);
    assert.equal(counters.get('log_drops', 'write-failed'), 2);

    await rename(path, `${path}.1`);
    await written(output, 'two\n');
    assert.equal(await readFile(`${path}.1`, 'utf8'), 'one\n');
    await truncate(path);
    await written(output, 'three\n');
    assert.equal(await readFile(path, 'utf8'), 'three\n');
  });

  it('is a notice after one failed write, until it is writable again, without further lines', async (t) => {
    const folder = await mkdtemp(join(tmpdir(), 'sailring-log-'));
    t.after(() => rm(folder, { recursive: true }));
    const path = join(folder, 'later', 'calls.log');
    const output = new BufferedOutput({ path }, new Counters());
    const texts = () => output.failure.notices('').map(({ text }) => text);
    await written(output, 'lost\n');
    assert.deepEqual(texts(), [`cannot write ${path}: its folder does not exist`]);
    await mkdir(join(folder, 'later'));
    await asked(() => texts().length === 0);
    assert.equal(existsSync(path), false);
  });

  it('counts the lines that a full disk rejects', needs.fullDevice, async () => {
    const counters = new Counters();
    await written(new BufferedOutput({ path: '/dev/full' }, counters), 'lost\n');
    assert.equal(counters.get('log_drops', 'write-failed'), 1);
  });
});
