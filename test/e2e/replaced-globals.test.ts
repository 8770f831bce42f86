import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it } from 'node:test';
import { pathToFileURL } from 'node:url';
import { startPeerProcess } from '../support/peers.ts';

const root = join(import.meta.dirname, '../..');
const read = (path: string): string => readFileSync(join(root, path), 'utf8');
const namesIn = (text: string): string[] => text.match(/(?<=`)[\w./]+(?=`)/gu) ?? [];

it('a peer with a module replaces exactly the globals that are listed', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'sailring-globals-'));
  t.after(() => {
    rmSync(folder, { recursive: true, force: true });
  });
  // The probe is imported before any code of the peer, and then again as the peer's module.
  const module = join(import.meta.dirname, 'replaced-globals-probe.ts');
  const program = join(folder, 'main.mjs');
  const imports = [module, join(root, 'src/main.ts')].map((file) => pathToFileURL(file).href);
  writeFileSync(program, imports.map((url) => `await import(${JSON.stringify(url)});`).join('\n'));
  const application = { kind: 'embedded', module, store: join(folder, 'sessions.db') };
  const peer = await startPeerProcess(t, 'one', { application }, program);
  const replaced = (await (await fetch(`http://${peer.http}/`)).json()) as string[];

  const [, section = ''] =
    /^## Replaced globals$(.*?)^#/msu.exec(read('docs/reference/modules.md')) ?? [];
  const firstColumn = section.match(/^\|[^|]*/gmu) ?? [];
  assert.deepEqual(replaced.toSorted(), firstColumn.flatMap(namesIn).toSorted());
  const installed = namesIn(read('src/host/io/application/globals.ts'));
  assert.deepEqual(
    replaced.filter((name) => !installed.includes(name)),
    [],
  );
});
