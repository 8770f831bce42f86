import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { mkdtempSync, rmSync } from 'node:fs';
import { networkInterfaces, tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import type { TestContext } from 'node:test';
import { formatHostPort } from '../../../src/base/network.ts';
import { runProgram } from '../../../src/cli/program.ts';
import { overviewWith } from '../../support/overview.ts';

function told(name: string, port: number, more: object): object {
  return {
    name,
    state: 'alive',
    address: `127.0.0.1:${port}`,
    status: 'ready',
    weight: 1,
    ...more,
  };
}

const status = {
  name: 'p1',
  state: 'ready',
  members: [
    told('p10', 2, { stateDigest: 'BBBBBBBB', link: 'up' }),
    told('p2', 3, { stateDigest: 'AAAAAAAA', link: 'down', state: 'suspect' }),
    { name: 'observer', state: 'alive', address: '127.0.0.1:22', weight: 0 },
    told('p3', 4, { stateDigest: 'CCCCCCCC', state: 'dead' }),
    told('p1', 1, { stateDigest: 'AAAAAAAA', link: 'self' }),
  ],
  clusterState: { clock: 3, digest: 'AAAAAAAA' },
  ring: { version: 'v1', members: [{ name: 'p1', weight: 1 }] },
  addresses: {},
  calls: 0,
  health: 0,
  rules: { source: 'file', digest: 'RRRRRRRR', odd: [] },
  reasons: [],
  warnings: [],
};
const overview = overviewWith();

async function peer(
  t: TestContext,
  host = '127.0.0.1',
  answer: object = status,
): Promise<{ url: string; tokens: (string | undefined)[] }> {
  const tokens: (string | undefined)[] = [];
  const server = createServer((request, response) => {
    tokens.push(request.headers.authorization);
    const isKnown = request.headers.authorization === 'Bearer secret';
    response.statusCode = isKnown ? 200 : 401;
    const body = request.url === '/overview' ? overview : answer;
    response.end(JSON.stringify(isKnown ? body : { error: 'a bearer token is required' }));
  });
  server.listen(0, host);
  await once(server, 'listening');
  t.after(() => server.close());
  const { port } = server.address() as AddressInfo;
  return { url: `http://${formatHostPort(host, port)}`, tokens };
}

/** A file with the token that {@link peer} wants. */
function secretFile(t: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), 'sailring-'));
  t.after(() => {
    rmSync(directory, { recursive: true });
  });
  const tokenFile = join(directory, 'token');
  writeFileSync(tokenFile, 'secret\n');
  return tokenFile;
}

async function run(...args: string[]): Promise<{ exitCode: number; out: string; err: string }> {
  const [written, complained]: string[][] = [[], []];
  const exitCode = await runProgram(args, {
    out: (text) => void written!.push(text),
    err: (text) => void complained!.push(text),
    readStdin: () => Promise.resolve(Buffer.alloc(0)),
  });
  return { exitCode, out: written!.join(''), err: complained!.join('') };
}

/** Returns the lines that `--verbose` adds about the peer itself. */
async function peerLines(t: TestContext, url: string): Promise<string[]> {
  const { out } = await run('status', '--verbose', '--admin', url, '--token-file', secretFile(t));
  return out.slice(out.indexOf('p1 is ready')).split('\n');
}

describe('sailring status', () => {
  it('names those who hold back what all peers must begin at once', async (t) => {
    const levels = [
      told('p1', 1, { level: 3 }),
      told('p10', 2, { level: 2 }),
      told('p2', 3, { level: 1 }),
      told('p3', 4, { level: 1, state: 'dead' }),
    ];
    const { url } = await peer(t, undefined, { ...status, level: 1, members: levels });
    const { out } = await run('status', '--admin', url, '--token-file', secretFile(t));
    const [, line] = out.split('\n');
    assert.equal(line, 'cluster protocol level 1 is in effect; upgrade p2, p10 to reach level 3');
  });

  it('tells why the peer gets nothing new, and what else is wrong, above the members', async (t) => {
    const { url } = await peer(t, undefined, {
      ...status,
      calls: 1,
      health: 2,
      reasons: ['p2 cannot be linked'],
      warnings: ['p3 has a clock 20 s behind the one here'],
    });
    assert.deepEqual((await peerLines(t, url)).slice(0, 5), [
      'p1 is ready, but fails its readiness check; ring v1 of 1; cluster state AAAAAAAA; gossip health 2 (0 is healthy, 8 is the worst)',
      '1 call; rules RRRRRRRR',
      'NOT READY: p2 cannot be linked',
      'WARNING: p3 has a clock 20 s behind the one here',
      '',
    ]);
  });

  it('shows members with links and states as a table, with the token of a file', async (t) => {
    const { url } = await peer(t);
    const tokenFile = secretFile(t);
    const { exitCode } = await run('status', '--admin', url, '--token-file', tokenFile);
    assert.equal(exitCode, 0);
    assert.equal(
      (await peerLines(t, url)).join('\n'),
      [
        'p1 is ready; ring v1 of 1; cluster state AAAAAAAA',
        '0 calls; rules RRRRRRRR',
        '',
        'member    gossip   instance  weight  link       cluster state     address',
        'observer  alive    -         0       -          -                 127.0.0.1:22',
        'p1        alive    ready     1       this peer  AAAAAAAA          127.0.0.1:1',
        'p2        suspect  ready     1       DOWN       AAAAAAAA          127.0.0.1:3',
        'p3        dead     -         1       -          -                 127.0.0.1:4',
        'p10       alive    ready     1       up         BBBBBBBB DIFFERS  127.0.0.1:2',
        '',
      ].join('\n'),
    );
    const json = await run('status', '--admin', url, '--token-file', tokenFile, '--json');
    assert.deepEqual(JSON.parse(json.out), { ...status, overview });
  });

  it('names what is wrong on a line each, whatever another peer has said', async (t) => {
    const warnings = ['p2 cannot be linked: \u001b[2Jalert number 42\n'];
    const { url } = await peer(t, undefined, { ...status, warnings });
    const [, , line] = await peerLines(t, url);
    assert.equal(line, 'WARNING: p2 cannot be linked: \\x1b[2Jalert number 42\\x0a');
  });

  it('says why there is no answer, and what to do', async (t) => {
    const { url } = await peer(t);
    const refused = await run('status', '--admin', url);
    assert.equal(refused.exitCode, 1);
    assert.match(
      refused.err,
      /rejected the request \(401\): a bearer token is required; pass the token with --token-file/u,
    );
    const silent = await run('status', '--admin', 'http://127.0.0.1:1');
    assert.equal(silent.exitCode, 1);
    assert.match(
      silent.err,
      /^sailring: error: cannot reach the admin server at http:\/\/127\.0\.0\.1:1: .*--admin or SAILRING_ADMIN/u,
    );
  });
});

describe('the address of the admin server', () => {
  const hasIpv6 = Object.values(networkInterfaces())
    .flat()
    .some((address) => address?.address === '::1');

  it('is host:port as the ready line has it, or a URL', async (t) => {
    const { url } = await peer(t);
    const hostPort = url.slice('http://'.length);
    for (const admin of [hostPort, url, `${url}/`]) {
      const { err } = await run('status', '--admin', admin);
      assert.match(err, /rejected the request \(401\)/u, admin);
    }
  });

  it('may be of IPv6', { skip: !hasIpv6 && 'this machine has no ::1' }, async (t) => {
    const { url } = await peer(t, '::1');
    const { err } = await run('status', '--admin', url.slice('http://'.length));
    assert.match(err, /\[::1\]:\d+ rejected the request \(401\)/u);
  });

  it('comes from the option, else from the environment, at every command that has it', async (t) => {
    const { url } = await peer(t);
    t.after(() => delete process.env['SAILRING_ADMIN']);
    process.env['SAILRING_ADMIN'] = url.slice('http://'.length);
    const commands = [['status'], ['rules', 'show'], ['instance', 'list'], ['policy', 'show']];
    for (const command of [...commands, ['keys', 'list']])
      assert.match((await run(...command)).err, /rejected the request \(401\)/u, command.join(' '));
    process.env['SAILRING_ADMIN'] = 'nonsense';
    assert.match((await run('status', '--admin', url)).err, /rejected the request \(401\)/u);
  });

  for (const [address, cause] of [
    ['', /empty/u],
    ['127.0.0.1', /The port is missing, as in 127\.0\.0\.1:7948/u],
    ['peer-1', /The port is missing, as in peer-1:7948/u],
    ['::1', /IPv6 address needs brackets and a port, as \[::1\]:7948/u],
    ['::1:7948', /IPv6 address needs brackets/u],
    ['127.0.0.1:70000', /Use host:port or a URL/u],
    ['ftp://127.0.0.1', /Use host:port or a URL/u],
    ['http://[::1', /Use host:port or a URL/u],
  ] as const)
    it(`is refused as ${JSON.stringify(address)}, with the cause and where it stands`, async (t) => {
      const option = await run('status', '--admin', address);
      assert.equal(option.exitCode, 1);
      assert.match(option.err, cause);
      t.after(() => delete process.env['SAILRING_ADMIN']);
      process.env['SAILRING_ADMIN'] = address;
      const environment = await run('status');
      assert.equal(environment.exitCode, 1);
      assert.match(environment.err, cause);
      assert.match(environment.err, /SAILRING_ADMIN/u);
    });
});
