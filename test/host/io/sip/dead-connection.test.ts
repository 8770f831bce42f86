import { execFile } from 'node:child_process';
import { it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { requireNamespaces } from '../../../support/namespaces.ts';

const main = fileURLToPath(new URL('../../../support/dead-connection-main.ts', import.meta.url));

it('a BYE survives an outgoing connection whose packets are dropped', async (t) => {
  if (!requireNamespaces(t)) return;
  await promisify(execFile)('unshare', ['--net', process.execPath, main], { timeout: 60_000 });
});
