import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, readFile, rename, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir, userInfo } from 'node:os';
import { join } from 'node:path';
import { it } from 'node:test';
import { promisify } from 'node:util';
import { readPairFiles } from '../../src/host/io/certificate-files.ts';
import { ManualPage } from '../support/manual-page.ts';
import { startPebble } from '../support/pebble.ts';
import { requireTool } from '../support/tools.ts';

const guide = new ManualPage('../examples/certbot/README.md');
const hook = '/usr/local/sbin/sailring-deploy-certificate';
const [first, second] = ['192.0.2.11', '192.0.2.12'];

// Each host is a folder, in which a substitute for ssh runs its command. The CA skips the DNS challenge.
it('installs a wildcard certificate as the certbot guide says', async (t) => {
  if (!requireTool('certbot', t) || !requireTool('pebble', t) || !requireTool('openssl', t)) return;
  const folder = await mkdtemp(join(tmpdir(), 'sailring-certbot-'));
  t.after(() => rm(folder, { recursive: true, force: true }));
  const { directory, ca } = await startPebble(
    t,
    folder,
    {},
    { PEBBLE_VA_ALWAYS_VALID: '1', PEBBLE_WFE_NONCEREJECT: '0' },
  );
  const folders = ['config', 'work', 'logs'].map((name) => `--${name}-dir ${join(folder, name)}`);
  const options = `--manual --manual-auth-hook true --server ${directory} ${folders.join(' ')} --no-eff-email`;
  const localised = (text: string) =>
    text
      .replace(/--dns-rfc2136 \S+ \S+/u, options)
      .replaceAll('chgrp sailring', `chgrp ${userInfo().gid}`)
      .replaceAll('/etc/sailring', '.')
      .replaceAll('/etc/letsencrypt', join(folder, 'config'))
      .replaceAll('/usr/local/sbin', folder);
  const env = { PATH: `${folder}:/usr/bin:/bin`, HOME: folder, REQUESTS_CA_BUNDLE: ca };
  const run = (commands: string) =>
    promisify(execFile)('sh', ['-ec', localised(commands)], { env });
  const ssh = `#!/bin/sh
    while [ "$1" = -o ]; do shift 2; done
    cd "${folder}/\${1#root@}" && head -c "\${SSH_BYTES_MAX:-1M}" | sh -c "$2"`;
  await writeFile(join(folder, 'ssh'), ssh, { mode: 0o755 });
  await writeFile(localised(hook), localised(guide.file(hook)));
  for (const host of [first, second]) await mkdir(join(folder, host));

  const order = guide.commands('certbot certonly');
  assert.ok(localised(order).includes(directory));
  await run(order);
  const file = join(folder, second, 'certbot.pem');
  const pair = await readPairFiles({ certificate: file, key: file });
  assert.ok(pair.ok && pair.value.certificate.checkHost('any.example.com'));

  // The hook installs no incomplete copy, and continues after a failed host.
  const again = guide.commands('/etc/letsencrypt/live');
  await assert.rejects(run(`SSH_BYTES_MAX=900 ${again}`), /could not install/u);
  assert.deepEqual(await readFile(file), pair.value.cert);
  await rename(file, `${file}.old`);
  await rename(join(folder, first), join(folder, 'away'));
  await assert.rejects(run(again), new RegExp(`on ${first}; run`, 'u'));
  assert.equal((await stat(file)).mode & 0o777, 0o640);
});
