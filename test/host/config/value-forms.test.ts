import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { parse } from 'yaml';
import { z } from 'zod';
import {
  configJsonSchema,
  configReference,
  formatProblem,
  formatWarning,
  parseConfig,
  type Config,
  type ConfigResult,
} from '../../../src/host/config/index.ts';

const application = 'application: { kind: embedded, module: demo }';
const listener = 'sip: { listeners: [{ transport: udp }] }';
type Environment = Record<string, string>;

function read(text: string, env: Environment): ConfigResult {
  const world = { hostname: 'host', env, readFile: () => Buffer.from('s'.repeat(32)) };
  return parseConfig([text, listener, application].join('\n'), 'peer.yaml', world);
}

function accepted(text: string, env: Environment = {}): { config: Config; warnings: string[] } {
  const result = read(text, env);
  assert.ok(result.ok, result.ok ? '' : result.problems.map(formatProblem).join('\n'));
  return { config: result.config, warnings: result.warnings.map(formatWarning) };
}

function rejected(text: string, env: Environment = {}): string {
  const result = read(text, env);
  assert.ok(!result.ok, `accepted: ${text}`);
  return result.problems.map(formatProblem).join('\n');
}

const fromEnvironment = `
name: { env: NAME }
processes: { env: PROCESSES }
weight: { env: WEIGHT }
trace: { env: TRACE }
drainTimeoutMs: { env: DRAIN }
drainQuietMs: { env: PORT }
log: { level: { env: LEVEL } }
gossip: { listen: { address: { env: IP }, port: { env: PORT } }, seeds: [{ env: SEED }] }
stamps: { keys: [{ id: { env: PORT }, secret: { file: { env: NAME } } }] }
http: { listeners: [{ requestHeaders: { set: { X-Pod: { env: NAME } }, add: { env: NAME } } }] }`;

describe('{ env: NAME }', () => {
  it('stands for text, numbers, durations and booleans, by the type of the key', () => {
    const { config, warnings } = accepted(fromEnvironment, {
      NAME: '007',
      PROCESSES: 'auto',
      WEIGHT: '2.5',
      TRACE: 'false',
      DRAIN: '2m',
      LEVEL: 'warn',
      IP: '127.0.0.9',
      PORT: '7000',
      SEED: 'seed.example:7946',
    });
    assert.deepEqual(warnings, []);
    assert.deepEqual(
      [config.name, config.processes, config.weight, config.trace, config.log.level],
      ['007', 'auto', 2.5, false, 'warn'],
    );
    assert.deepEqual([config.drainTimeoutMs, config.drainQuietMs], [120_000, 7_000]);
    assert.deepEqual(config.gossip.listen, { address: '127.0.0.9', port: 7_000 });
    assert.deepEqual(config.gossip.seeds, ['seed.example:7946']);
    assert.equal(config.stamps.keys[0]?.id, '7000');
    // A header may be called "env", so a map of headers is not a reference.
    assert.deepEqual(config.http.listeners[0]?.requestHeaders, {
      set: { 'X-Pod': '007' },
      add: { env: 'NAME' },
    });
  });

  it('reports a variable that is not set, once', () => {
    for (const name of ['POD', 'constructor'])
      assert.equal(
        rejected(`name: { env: ${name} }`),
        `peer.yaml:1:14: error: the environment variable ${name} is not set; set it before the peer starts`,
      );
  });

  it('names the variable whose value is wrong', () => {
    assert.match(rejected('name: { env: POD }', { POD: 'a b' }), /not a valid name.*variable POD/u);
    for (const PORT of ['', 'tcp://192.0.2.1:80', '5.060', '8.000', '70000'])
      assert.match(
        rejected('admin: { listen: { port: { env: PORT } } }', { PORT }),
        /admin\.listen\.port must .*variable PORT/u,
      );
  });
});

describe('a placeholder that Sailring does not expand', () => {
  for (const secret of [
    '${THE_STAMP_SECRET}',
    '${THE_STAMP_SECRET:-fallback}',
    'prefix-${the_stamp_secret}',
    '$THE_STAMP_SECRET',
    '$(THE_STAMP_SECRET)',
    '%THE_STAMP_SECRET%',
    '{{ the_stamp_secret }}',
    '{ env: THE_STAMP_SECRET }',
  ])
    it(`${secret} stays the secret, with a warning that does not print it`, () => {
      const { config, warnings } = accepted(`stamps: { keys: [{ id: a, secret: '${secret}' }] }`);
      assert.equal(Buffer.from(config.stamps.keys[0]!.secret).toString(), secret);
      assert.equal(warnings.length, 1);
      assert.match(warnings[0]!, /^peer.yaml:1:35: warning: stamps.keys\[0\].secret .*env: NAME/u);
      assert.doesNotMatch(warnings[0]!, /the_stamp/iu);
    });

  it('is not seen in a password that merely contains such characters', () => {
    assert.deepEqual(accepted("admin: { token: 'x$Y9{a}%b$2y$10$ABC%' }").warnings, []);
  });

  it('causes a warning in other text too', () => {
    assert.match(accepted('dataDir: ${STATE}/peer').warnings.join(), /dataDir .*env: NAME/u);
  });

  it('is named as the cause of an error', () => {
    for (const text of [
      'name: ${POD}',
      'weight: ${WEIGHT}',
      'drainTimeoutMs: ${DRAIN}',
      'admin:\n  token: ${SHORT}',
      'admin: { token: ${IN_FLOW_STYLE} }',
    ])
      assert.match(rejected(text), /does not expand.*\{ env: NAME \}/u);
  });
});

describe('a duration', () => {
  for (const [text, ms] of Object.entries({
    '250ms': 250,
    '30s': 30_000,
    '30 s': 30_000,
    '1.1s': 1_100,
    '10m': 600_000,
    '1h30m': 5_400_000,
    '1d': 86_400_000,
    '0s': 0,
  }))
    it(`${text} is ${ms} ms`, () => {
      assert.equal(accepted(`drainTimeoutMs: ${text}`).config.drainTimeoutMs, ms);
    });

  it('is read in nested keys, but not in a header whose name ends in Ms', () => {
    const { http } = accepted(
      'http: { timeouts: { idleMs: 2m }, listeners: [{ requestHeaders: { set: { X-Ms: 2m } } }] }',
    ).config;
    assert.equal(http.timeouts.idleMs, 120_000);
    assert.deepEqual(http.listeners[0]?.requestHeaders?.set, { 'X-Ms': '2m' });
  });

  it('is rejected when it is ambiguous or has an unknown unit', () => {
    for (const text of ['10M', '1w', '-5s', '1m30', '1,5s', '1.000s', '600.000ms', '10:00'])
      assert.match(rejected(`drainTimeoutMs: ${text}`), /duration such as 30s/u);
  });

  it('keeps the bounds of its key', () => {
    assert.match(rejected('drainTimeoutMs: 2d'), /at most 86400000 \(2d is 172800000 ms\)/u);
  });
});

describe('a whole number with a thousands separator', () => {
  it('keeps the value that releases gave it, with a warning', () => {
    const { config, warnings } = accepted('drainTimeoutMs: 600.000\ncallsMax: 2.000');
    assert.deepEqual([config.drainTimeoutMs, config.callsMax], [600, 2]);
    assert.match(warnings[0]!, /^peer.yaml:1:17: .*600\.000.* as 600;.* 600000 /u);
    assert.match(warnings[1]!, /^peer.yaml:2:11: .*2\.000.* as 2;.* 2000 /u);
  });

  it('causes no warning where fractions are allowed', () => {
    assert.deepEqual(accepted('weight: 1.000').warnings, []);
  });

  it('is named as the cause of an error', () => {
    for (const text of ['1.500', '1,500', '1 500', '1_500', "1'500"])
      assert.match(rejected(`callsMax: ${text}`), /write 1500 /u);
    assert.match(rejected('health: { probeMs: 5.000 }'), /write 5000 /u);
  });
});

describe('processes', () => {
  it('names the values that it takes', () => {
    for (const value of ['all', '1.5', 'true'])
      assert.match(rejected(`processes: ${value}`), /whole number.*"auto"/u);
    assert.match(configReference(), /`processes` \| integer, 1 to 64, `auto` \|/u);
  });
});

describe('the JSON Schema for editors', () => {
  const schema = z.fromJSONSchema(configJsonSchema());
  const isValid = (content: unknown): boolean => schema.safeParse(content).success;

  it('accepts environment references and durations', () => {
    assert.ok(isValid(parse(fromEnvironment)));
    assert.ok(isValid(parse('{ drainTimeoutMs: 1h30m, health: { probeMs: 500 } }')));
    assert.ok(isValid(parse('admin: { token: { env: TOKEN } }')));
  });

  it('rejects what the peer rejects', () => {
    for (const text of ['drainTimeoutMs: soon', 'callsMax: 10m', 'name: { en: A }', 'weight: 0'])
      assert.ok(!isValid(parse(text)), text);
  });
});
