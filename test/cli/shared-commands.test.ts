import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { AdminServer, type PeerStatus } from '../../src/host/admin/index.ts';
import { Counters } from '../../src/base/counters.ts';
import { runProgram } from '../../src/cli/program.ts';
import { AdminTokenFile } from '../../src/host/peer/admin-token-file.ts';
import { SharedPages } from '../support/shared-pages.ts';

interface Given {
  readonly pages: SharedPages;
  /** Runs a command against the peer. */
  readonly run: (...args: string[]) => Promise<{ exitCode: number; out: string; err: string }>;
  /** Writes a file and gives its path. */
  readonly file: (text: string | Buffer) => string;
}

async function setUp(t: TestContext): Promise<Given> {
  const pages = new SharedPages();
  const source = {
    status: (): PeerStatus => assert.fail(),
    counters: new Counters(),
    drain: () => undefined,
    undrain: () => undefined,
    routes: pages.routes,
  };
  const config = { listen: { address: '127.0.0.1', port: 0 } };
  const server = new AdminServer(config, source, () => undefined, new AdminTokenFile());
  const admin = await server.start();
  t.after(() => server.stop());
  const folder = mkdtempSync(join(tmpdir(), 'sailring-'));
  t.after(() => {
    rmSync(folder, { recursive: true });
  });
  return {
    pages,
    async run(...args) {
      const [written, complained]: [string[], string[]] = [[], []];
      const exitCode = await runProgram([...args, '--admin', `http://${admin}`], {
        out: (text) => void written.push(text),
        err: (text) => void complained.push(text),
        readStdin: () => Promise.resolve(Buffer.alloc(0)),
      });
      return { exitCode, out: written.join(''), err: complained.join('') };
    },
    file(text) {
      const path = join(folder, 'rules.xml');
      writeFileSync(path, text);
      return path;
    },
  };
}

describe('sailring rules', () => {
  it('gives rules to the cluster, shows them and takes them away', async (t) => {
    const { pages, run, file } = await setUp(t);
    const set = await run('rules', 'set', file('good'));
    assert.deepEqual([set.exitCode, set.err], [0, '']);
    assert.match(set.out, /^all peers now use rules abc; cluster state \S{8}\n$/);
    assert.equal(pages.state.rules?.text, 'good');
    pages.running = { source: 'cluster', digest: 'x', clusters: 'y', odd: ['p2'], isOverdue: true };
    assert.equal(
      (await run('rules', 'show')).out,
      [
        'the peer uses rules x, set for the whole cluster',
        'the cluster uses rules y',
        'members with different rules: p2',
        'the peer is not ready, because its rules differ from those of the cluster',
        '',
        'of a file',
        '',
      ].join('\n'),
    );
    assert.deepEqual(JSON.parse((await run('rules', 'show', '--json')).out), {
      ...pages.running,
      text: 'good',
      running: 'of a file',
      previous: { text: null },
      peers: [],
    });
    assert.match((await run('rules', 'show', '--previous')).out, /used its own rules.file/);
    assert.equal((await run('rules', 'clear')).exitCode, 0);
    assert.equal(pages.state.rules, undefined);
    assert.equal((await run('rules', 'show', '--previous')).out, 'good\n');
    assert.match((await run('rules', 'rollback')).out, /^the previous rules are in force again/);
    assert.equal((await pages.ask('GET', '/rules')).json['text'], 'good');
  });

  it('prints the faults of a file under its name, and of one that is not there', async (t) => {
    const { pages, run, file } = await setUp(t);
    const path = file('bad');
    const refused = await run('rules', 'set', path);
    assert.equal(refused.exitCode, 1);
    assert.ok(refused.err.includes(`\n${path}:3:5: error: bad\n`), refused.err);
    const missing = await run('rules', 'set', `${path}.none`);
    assert.equal(missing.exitCode, 1);
    assert.match(missing.err, /cannot read .*none: ENOENT/);
    assert.equal(pages.state.clock, 0);
  });

  it('says when the peer could not write them down', async (t) => {
    const { pages, run, file } = await setUp(t);
    pages.stored = 'failed';
    const set = await run('rules', 'set', file('good'));
    assert.equal(set.exitCode, 0);
    assert.match(set.err, /could not save it in its dataDir/);
  });
});

describe('sailring instance', () => {
  it('enables, drains, disables, weighs and forgets', async (t) => {
    const { pages, run } = await setUp(t);
    const steps: readonly (readonly [args: string[], decided: unknown])[] = [
      [['drain', 'peer-1'], { status: 'draining' }],
      [['weight', 'peer-1', '0.5'], { status: 'draining', weight: 0.5 }],
      [
        ['disable', 'peer-1', '--timeout', '60'],
        { status: 'disabled', weight: 0.5, quiesceMs: 60_000 },
      ],
      [['disable', 'peer-1'], { status: 'disabled', weight: 0.5 }],
      [['enable', 'peer-1'], { status: 'enabled', weight: 0.5 }],
      [['weight', 'peer-1', 'default'], { status: 'enabled' }],
      [['forget', 'peer-1'], undefined],
    ];
    for (const [args, decided] of steps) {
      const { exitCode, err } = await run('instance', ...args);
      assert.deepEqual([exitCode, err], [0, ''], args.join(' '));
      assert.deepEqual(pages.state.instance('peer-1'), decided, args.join(' '));
    }
  });

  it('lists what was decided', async (t) => {
    const { run } = await setUp(t);
    const drained = await run('instance', 'drain', 'peer-22', '--create');
    assert.equal(drained.out, 'peer-22 is draining\n');
    await run('instance', 'weight', 'peer-1', '2');
    assert.equal(
      (await run('instance', 'list')).out,
      [
        'instance  gossip  status  weight  override',
        'peer-1    alive   ready   1       enabled, weight 2',
        'peer-22   -       -       -       draining',
        '',
      ].join('\n'),
    );
  });

  it('tells which servers are gone', async (t) => {
    const { run } = await setUp(t);
    await run('instance', 'register', 'fs-9', '--sip', '127.0.0.1:5080');
    assert.match((await run('instance', 'list')).out, /^fs-9 +- +ready, server down +1 /mu);
  });

  it('lists how many calls instances have, where peers tell it', async (t) => {
    const { pages, run } = await setUp(t);
    pages.calls.set('peer-1', 12);
    await run('instance', 'drain', 'peer-2', '--create');
    assert.equal(
      (await run('instance', 'list')).out,
      [
        'instance  gossip  status  weight  override  calls',
        'peer-1    alive   ready   1       -         12',
        'peer-2    -       -       -       draining  -',
        '',
      ].join('\n'),
    );
  });

  it('registers a server, and lists it with its address', async (t) => {
    const { pages, run } = await setUp(t);
    const place = ['--sip', '127.0.0.1:5080', '--http', '127.0.0.1:8080'];
    const done = await run('instance', 'register', 'fs-1', ...place, '--calls-max', '300');
    assert.deepEqual([done.exitCode, done.out], [0, 'fs-1 is registered\n']);
    assert.equal(pages.state.server('fs-1')?.server.callsMax, 300);
    assert.match(
      (await run('instance', 'list')).out,
      /^instance .* override  server\nfs-1 .* sip 127\.0\.0\.1:5080, http 127\.0\.0\.1:8080\n/u,
    );
  });

  const refused: readonly (readonly [args: string[], says: RegExp])[] = [
    [['register', 'fs-1'], /add the server's address: --sip host:port/],
    [
      ['register', 'fs-1', '--sip', '10.0.0.1'],
      /rejected the request \(400\): sip "10.0.0.1" is not host:port/,
    ],
    [
      ['register', 'fs-1', '--sip', 'a:1', '--weight', 'x'],
      /argument 'x' is invalid\. Use a number/,
    ],
    [
      ['drain', 'peer-9'],
      /rejected the request \(404\): unknown instance "peer-9"; did you mean "peer-1"\?/,
    ],
    [['weight', 'peer-1', '0'], /Use 0\.1 to 100, or default/],
    [['weight', 'peer-1', 'much'], /Use 0\.1 to 100, or default/],
    [['disable', 'peer-1', '--timeout', '-1'], /Use whole seconds/],
    [['forget', 'peer-1'], /rejected the request \(404\)/],
  ];
  for (const [args, says] of refused) {
    it(`refuses ${args.join(' ')}`, async (t) => {
      const { pages, run } = await setUp(t);
      const { exitCode, err } = await run('instance', ...args);
      assert.equal(exitCode, 1);
      assert.match(err, says);
      assert.equal(pages.state.clock, 0);
    });
  }
});

describe('sailring policy', () => {
  it('is set, shown and taken away', async (t) => {
    const { pages, run } = await setUp(t);
    const set = await run('policy', 'set', '--algorithm', 'round-robin');
    assert.deepEqual([set.exitCode, set.err], [0, '']);
    assert.match(set.out, /^all peers use round-robin; cluster state \S{8}\n$/);
    assert.deepEqual(pages.state.policy, { algorithm: 'round-robin' });
    assert.equal((await run('policy', 'show')).out, 'all peers use round-robin\n');
    assert.deepEqual(JSON.parse((await run('policy', 'show', '--json')).out), {
      policy: { algorithm: 'round-robin' },
    });
    const clear = await run('policy', 'clear');
    assert.deepEqual([clear.exitCode, clear.err], [0, '']);
    assert.match(clear.out, /^each peer uses its configured sip.algorithm; cluster state /);
    assert.deepEqual(pages.state.policy, {});
    assert.equal(
      (await run('policy', 'show')).out,
      'no override: each peer uses its configured sip.algorithm\n',
    );
  });

  it('answers changes as JSON, and says when the peer could not write them down', async (t) => {
    const { pages, run } = await setUp(t);
    pages.stored = 'failed';
    const set = await run('policy', 'set', '--algorithm', 'consistent-hash', '--json');
    assert.equal(set.exitCode, 0);
    assert.deepEqual(JSON.parse(set.out), {
      policy: { algorithm: 'consistent-hash' },
      clock: 1,
      digest: pages.state.digest.slice(0, 8),
      stored: 'failed',
    });
    assert.match(set.err, /could not save it in its dataDir/);
  });

  it('is refused with the reason of the peer', async (t) => {
    const { pages, run } = await setUp(t);
    pages.fault = 'entries-full';
    const { exitCode, out, err } = await run('policy', 'set', '--algorithm', 'round-robin');
    assert.deepEqual([exitCode, out], [1, '']);
    assert.match(err, /^sailring: error: .* rejected the request \(507\): .* 4096 entries/);
  });

  const refused: readonly (readonly [args: string[], says: RegExp])[] = [
    [['set'], /required option '--algorithm <name>' or '--http-algorithm <name>'/],
    [['set', '--algorithm', 'any'], /Allowed choices are consistent-hash, round-robin/],
    [['show', 'algorithm'], /too many arguments/],
  ];
  for (const [args, says] of refused) {
    it(`refuses ${args.join(' ')}`, async (t) => {
      const { pages, run } = await setUp(t);
      const { exitCode, err } = await run('policy', ...args);
      assert.equal(exitCode, 1);
      assert.match(err, says);
      assert.equal(pages.state.clock, 0);
    });
  }
});

describe('sailring pin', () => {
  it('gives a key to an instance, shows it and takes it back', async (t) => {
    const { pages, run } = await setUp(t);
    assert.equal((await run('pin', 'list')).out, 'no routing key is pinned\n');
    assert.equal((await run('pin', 'room-7', 'peer-1')).out, 'room-7 is pinned to peer-1\n');
    assert.match((await run('pin', 'list')).out, /^key +instance\nroom-7 +peer-1\n$/);
    assert.equal((await run('unpin', 'room-7')).out, 'room-7 is no longer pinned\n');
    assert.equal(pages.state.pins().size, 0);
    // A room may have any name.
    assert.equal((await run('pin', 'list', 'peer-1')).out, 'list is pinned to peer-1\n');
    assert.equal((await run('pin', 'a&b=c', 'peer-9', '--create')).exitCode, 0);
    assert.equal((await run('unpin', 'a&b=c')).exitCode, 0);
  });

  const refused: readonly (readonly [args: string[], says: RegExp])[] = [
    [['pin', 'room-7'], /the instance is missing; run: sailring pin room-7 INSTANCE/],
    [['pin', 'room-7', 'peer-9'], /\(404\): unknown instance "peer-9"; did you mean "peer-1"\?/],
    [['unpin', 'room-7'], /rejected the request \(404\): routing key "room-7" is not pinned/],
  ];
  for (const [args, says] of refused) {
    it(`refuses ${args.join(' ')}`, async (t) => {
      const { pages, run } = await setUp(t);
      const { exitCode, err } = await run(...args);
      assert.equal(exitCode, 1);
      assert.match(err, says);
      assert.equal(pages.state.clock, 0);
    });
  }
});
