import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { machine } from '../../../src/host/config/config-text.ts';
import { loadEnvFile } from '../../../src/host/config/index.ts';
import { nextTokenReader } from '../../../src/host/config/next-token.ts';
import { temporaryTree } from '../../support/file-tree.ts';

const [former, next] = ['former-0123456789abcdef', 'next-0123456789abcdef'];

describe('the token that a reload would apply', () => {
  it('is read again only after a change, despite errors in other sections', (t) => {
    const yaml = 'wieght: 1\nadmin: { listen: { port: 0 }, token: { file: token } }';
    const folder = temporaryTree(t, { 'peer.yaml': yaml, token: former });
    const readFile = t.mock.fn(machine.readFile.bind(machine));
    const read = nextTokenReader(join(folder, 'peer.yaml'), { ...machine, readFile });
    assert.deepEqual([read(), read(), readFile.mock.callCount()], [former, former, 2]);
    writeFileSync(join(folder, 'token'), next);
    assert.equal(read(), next);
    writeFileSync(join(folder, 'token'), 'short');
    assert.equal(read(), undefined);
  });

  it('comes from the edited env file, not from the copy that the module has', (t) => {
    const yaml = 'application: { envFile: env }\nadmin: { token: { env: ROTATED_TOKEN } }';
    const folder = temporaryTree(t, { 'peer.yaml': yaml, env: `ROTATED_TOKEN=${next}` });
    t.after(() => delete process.env['ROTATED_TOKEN']);
    loadEnvFile({ kind: 'embedded', envFile: ['env', `ROTATED_TOKEN=${former}`] });
    assert.equal(nextTokenReader(join(folder, 'peer.yaml'))(), next);
  });
});
