import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, afterEach, describe, it } from 'node:test';
import { findAdminTarget, type TargetOptions } from '../../src/cli/admin-target.ts';
import { run } from './recorded-output.ts';

const folder = mkdtempSync(join(tmpdir(), 'sailring-admin-'));
after(() => {
  rmSync(folder, { recursive: true });
});
afterEach(() => {
  delete process.env['SAILRING_ADMIN'];
  delete process.env['SAILRING_ADMIN_TOKEN'];
});

function file(name: string, text: string): string {
  writeFileSync(join(folder, name), text);
  return join(folder, name);
}

const tokenFile = file('token', 'in-file\n');
const site = file(
  'site.yaml',
  'unknown: { env: NOT_SET }\nadmin: { listen: { address: 192.0.2.11 }, token: { file: token } }',
);
const broken = file('broken.yaml', 'admin: [');
const absent = join(folder, 'absent.yaml');
const [own, other, loopback] = ['192.0.2.11', '192.0.2.12', '127.0.0.1'].map(
  (host) => `http://${host}:7948`,
);

describe('The admin server of a command', () => {
  const cases: [string, TargetOptions, string, (string | undefined)[]][] = [
    ['is on loopback without a file', {}, absent, [loopback, undefined]],
    ['comes from the default file, whatever its other keys are', {}, site, [own, 'in-file']],
    ['is on loopback if the default file is broken', {}, broken, [loopback, undefined]],
    [
      'gets no token of the default file at another address',
      { admin: other },
      site,
      [other, undefined],
    ],
    ['gets that token at its own address', { admin: own }, site, [own, 'in-file']],
    [
      'gets the token of --config at any address',
      { admin: other, config: site },
      absent,
      [other, 'in-file'],
    ],
    [
      'gets --token-file first',
      { config: site, tokenFile: file('second', 'b') },
      absent,
      [own, 'b'],
    ],
    [
      'is on loopback without an admin section',
      { config: file('empty.yaml', ''), tokenFile },
      site,
      [loopback, 'in-file'],
    ],
    [
      'comes from the admin section of a file that has a YAML error elsewhere',
      {},
      file(
        'typo.yaml',
        'log: [\nadmin: # open\r\n  listen: { address: 192.0.2.11 }\n\n# of this site\n  token: { file: token }\nsip: {',
      ),
      [own, 'in-file'],
    ],
    [
      'is on loopback if a file with a YAML error has no admin section',
      { config: file('plain.yaml', '# no admin: section\nlog: [') },
      absent,
      [loopback, undefined],
    ],
    [
      'is on loopback for a wildcard address, with a default port from the file',
      {
        config: file(
          'any.yaml',
          'admin: { listen: { address: "::", port: { env: NOT_SET, default: 9 } } }',
        ),
      },
      absent,
      ['http://[::1]:9', undefined],
    ],
  ];
  for (const [what, options, defaultFile, expected] of cases)
    it(what, async () => {
      const { url, token } = await findAdminTarget(options, defaultFile);
      assert.deepEqual([url, token], expected);
    });

  it('gets the token variable before the token of the default file', async () => {
    process.env['SAILRING_ADMIN_TOKEN'] = 'in-variable';
    assert.equal((await findAdminTarget({}, site)).token, 'in-variable');
  });

  it('is not guessed if --config is unusable', async () => {
    await assert.rejects(findAdminTarget({ config: broken }), /broken\.yaml:1:/u);
    const quoted = file('quoted.yaml', '# peer-1\n"admin": { listen: { port: 9 } }\nlog: [');
    await assert.rejects(findAdminTarget({ config: quoted }), /quoted\.yaml:3:/u);
    await assert.rejects(findAdminTarget({ config: absent }), /cannot be read/u);
    const config = file('zero.yaml', 'admin: { listen: { port: 0 } }');
    await assert.rejects(findAdminTarget({ config }), /no fixed port/u);
  });

  it('comes from --config before the environment', async (t) => {
    const seen: string[] = [];
    const server = createServer(({ url, headers }, response) => {
      seen.push(`${headers.host} ${url} ${headers.authorization}`);
      response.end('{"overruled":[]}');
    }).listen(0, '127.0.0.1');
    t.after(() => server.close());
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    process.env['SAILRING_ADMIN'] = `localhost:${port}`;
    process.env['SAILRING_ADMIN_TOKEN'] = 'in-variable';
    const config = file(
      'live.yaml',
      `admin: { listen: { port: ${port} }, token: { file: token } }`,
    );
    assert.equal((await run(['reload', '-c', config, '--json'])).err, '');
    assert.deepEqual(seen, [`127.0.0.1:${port} /reload Bearer in-file`]);
  });
});
