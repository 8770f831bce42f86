import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import type { Explanation, LocatedKey } from '../../src/observability/diagnostics/explain/index.ts';
import { run } from '../cli/recorded-output.ts';
import { ManualPage } from '../support/manual-page.ts';

const page = new ManualPage('guides/pools.md');

/** Saves a configuration of the page with its rule file, and returns the path of the configuration. */
function saved(t: TestContext, config: string, rules: string, edit = (it: string) => it): string {
  const folder = mkdtempSync(join(tmpdir(), 'sailring-'));
  t.after(() => {
    rmSync(folder, { recursive: true });
  });
  const base =
    'name: lb-1\nsip: { listeners: [{ transport: udp }], internal: { address: 192.0.2.11 } }\n' +
    `stamps: { keys: [{ id: k1, secret: '${'A'.repeat(43)}=' }] }\n`;
  writeFileSync(join(folder, rules), edit(page.file(rules)));
  writeFileSync(join(folder, config), edit(base + page.file(config)));
  return join(folder, config);
}

function invite(uri: string): string {
  return [
    `INVITE ${uri} SIP/2.0`,
    'Via: SIP/2.0/UDP 198.51.100.7:5060;branch=z9hG4bK1',
    'From: <sip:alice@example.com>;tag=1',
    `To: <${uri}>`,
    'Call-ID: 1',
    'CSeq: 1 INVITE',
    'Max-Forwards: 70',
  ].join('\n');
}

async function explained(config: string, request: string): Promise<Explanation> {
  const { out, err } = await run(['explain', '-c', config, '--json'], request);
  assert.equal(err, '');
  return JSON.parse(out) as Explanation;
}

/** The instances that can get a request, also after its first choice has drained or failed. */
function reached({ outcome, ifDraining, ifGone }: Explanation): string[] {
  const names = [outcome, ifDraining, ifGone].flatMap((each) => {
    if (each?.kind === 'any') return each.instances;
    return each?.kind === 'instance' ? [each.instance] : [];
  });
  return [...new Set(names)].sort();
}

describe('The tenant example of the page on pools', () => {
  const acme = ['acme-1', 'acme-2'];
  for (const [uri, pool, instances] of [
    ['sip:room-7@acme.example', 'acme.example', acme],
    ['sip:room-7@Globex.Example', 'globex.example', ['globex-1', 'globex-2']],
    ['sip:+4930123456@192.0.2.11', 'acme.example', acme],
  ] as const) {
    it(`keeps a call to ${uri} in ${pool}`, async (t) => {
      const found = await explained(saved(t, 'lb.yaml', 'tenants.xml'), invite(uri));
      assert.deepEqual(found.pool, { name: pool, isKnown: true, instances, fallbacks: [] });
      assert.deepEqual(reached(found), instances);
      assert.equal(found.poolSteps?.at(-1)?.value?.toLowerCase(), pool);
    });
  }

  it('responds to an unknown domain with 404', async (t) => {
    const config = saved(t, 'lb.yaml', 'tenants.xml');
    const { out } = await run(['explain', '-c', config], invite('sip:bob@initech.example'));
    assert.match(out, /^pool +initech\.example: UNKNOWN$/mu);
    assert.match(out, /itself: 404 /u);
  });

  it('locates a routing key where a call with it goes', async (t) => {
    const config = saved(t, 'lb.yaml', 'tenants.xml');
    const { key } = await explained(config, invite('sip:room-7@acme.example'));
    const { out } = await run([
      'locate',
      'room-7',
      '--pool',
      'ACME.example',
      '-c',
      config,
      '--json',
    ]);
    const { digest, instance } = JSON.parse(out) as LocatedKey;
    assert.deepEqual(['room-7', digest, instance], [key?.key, key?.digest, key?.instance]);
  });

  it('names the fallback pool that serves a call', async (t) => {
    const config = saved(t, 'lb.yaml', 'tenants.xml', (text) =>
      text.replace('instances:', 'pools: { new.example: { fallback: acme.example } }\ninstances:'),
    );
    const found = await explained(config, invite('sip:bob@new.example'));
    assert.deepEqual(reached(found), acme);
    assert.match(
      found.summary,
      /pool new\.example, and is served by the fallback pool acme\.example/u,
    );
  });

  it('makes check warn about a misspelt pool', async (t) => {
    const config = saved(t, 'lb.yaml', 'tenants.xml', (text) =>
      text.replace('constant.acme', 'constant.acne'),
    );
    const { exitCode, err } = await run(['check', '-c', config]);
    assert.equal(exitCode, 0);
    assert.match(
      err,
      /tenants\.xml:3:5: warning: the pool "acne\.example" has no instance.*did you mean "acme\.example"/u,
    );
  });
});

describe('the prefix table of the guide', () => {
  it('selects the pool of the longest prefix, which explain shows', async (t) => {
    const config = saved(t, 'numbers.yaml', 'numbers.csv');
    for (const [number, instance] of [
      ['+441615550100', 'uk-1'],
      ['+442079460000', 'london-1'],
      ['+442079460123', 'uk-1'],
      ['+4930555010', 'other-1'],
    ])
      assert.deepEqual(reached(await explained(config, invite(`sip:${number}@192.0.2.11`))), [
        instance,
      ]);
    const { out } = await run(['explain', '-c', config], invite('tel:+44-20-7946-0000'));
    assert.match(out, /line 3 +prefix \+4420 in \S+numbers\.csv -> london/);
  });

  it('is summarised by check', async (t) => {
    const { out } = await run(['check', '-c', saved(t, 'numbers.yaml', 'numbers.csv')]);
    assert.match(out, /numbers\.csv: 3 prefixes from the column "prefix"\n/);
  });

  it('is validated by check', async (t) => {
    const config = saved(t, 'numbers.yaml', 'numbers.csv', (it) => it.replace(',london', ',londn'));
    const { exitCode, err } = await run(['check', '-c', config]);
    assert.equal(exitCode, 1);
    assert.match(err, /numbers\.csv:3:2: error: unknown pool "londn"; did you mean "london"\?/);
  });
});
