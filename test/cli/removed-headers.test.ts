import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, describe, it } from 'node:test';
import { stringify } from 'yaml';
import { run } from './recorded-output.ts';

const folder = mkdtempSync(join(tmpdir(), 'sailring-removed-headers-'));
after(() => {
  rmSync(folder, { recursive: true });
});

/** Returns the warnings of `sailring check`, and asserts that it succeeds. */
async function warningsOf(
  sections: string,
  trunks: object[],
  sip: object = {},
  script?: string,
): Promise<string[]> {
  const file = join(folder, 'peer.yaml');
  const rules = `<user-centric-rules>\n${sections}\n</user-centric-rules>`;
  writeFileSync(join(folder, 'rules.xml'), rules);
  const config = {
    stamps: { keys: [{ id: 'a', secret: '0123456789abcdef' }] },
    sip: { listeners: [{ transport: 'udp' }], ...sip },
    application: { kind: 'upstream', sip: { host: '127.0.0.1', port: 5080 } },
    rules: { file: 'rules.xml', script },
    trunks,
  };
  writeFileSync(file, stringify(config));
  const { exitCode, out, err } = await run(['check', '-c', file]);
  assert.deepEqual([exitCode, out], [0, `${file}: ok\n`], err);
  return err.replaceAll(`${folder}/`, '').split('\n').slice(0, -1);
}

const acme = { name: 'acme', sources: ['198.51.100.1'] };
const removing = (...remove: string[]): object => ({ ...acme, incomingHeaders: { remove } });
const exists = (name: string, value = `request.${name}`): string =>
  `<header name="${name}" return="${value}"><exist/></header>`;
const sipRules = (rules: string): string => `<sip-rules>${rules}</sip-rules>`;
const tenant = sipRules(exists('X-Tenant'));

describe('sailring check warns about a header that a trunk removes', () => {
  it('unless a routing script may set that header', async () => {
    writeFileSync(join(folder, 'route.mjs'), 'export function sip() {}');
    assert.deepEqual(await warningsOf(tenant, [removing('X-Tenant')], {}, 'route.mjs'), []);
  });

  it('and names the rule, the header, the trunk and the remedy', async () => {
    const pools = `<sip-pools>${exists('X-Tenant')}</sip-pools>`;
    assert.deepEqual(await warningsOf(pools, [removing('X-Tenant')]), [
      'rules.xml:2:12: warning: this rule cannot read X-Tenant in requests from the trunk acme, because incomingHeaders removes that header first; stop removing it there, or give it a fixed value in incomingHeaders.set',
    ]);
  });

  it('once for all rules and trunks', async () => {
    const other = { ...removing('X-Tenant'), name: 'other', sources: ['198.51.100.2'] };
    const rules = sipRules(exists('X-Tenant', 'request.X-A') + exists('x-tenant'));
    const warnings = await warningsOf(rules, [removing('X-Tenant'), other]);
    assert.equal(warnings.length, 1);
    assert.match(warnings[0]!, /from the trunks acme, other,/u);
  });

  for (const [when, rule, removed, named] of [
    ['tests its presence', exists('X-A', 'request.uri'), 'X-A', 'X-A'],
    [
      'tests its absence',
      '<header name="X-A" return="request.uri"><notexist/></header>',
      'X-A',
      'X-A',
    ],
    ['returns a part of it', exists('To', 'request.X-A.uri.user'), 'X-A', 'X-A'],
    ['searches it', '<header name="X-A" return="match"><match>(.+)</match></header>', 'X-A', 'X-A'],
    [
      'returns it after a match',
      '<request-uri return="request.X-A"><match>(.+)</match></request-uri>',
      'X-A',
      'X-A',
    ],
    [
      'returns it in an else',
      `<if>${exists('Room')}<else return="request.X-A"/></if>`,
      'X-A',
      'X-A',
    ],
    ['is nested', `<or><and><lower>${exists('X-A')}</lower></and></or>`, 'X-A', 'X-A'],
    [
      'tests the session case',
      `<session-case><equal>ORIGINATING</equal>${exists('To')}</session-case>`,
      'P-Served-User',
      'P-Served-User',
    ],
    ['writes it in another case', exists('x-a'), 'X-A', 'x-a'],
    ['writes an underscore for a hyphen', exists('X_A'), 'X-A', 'X_A'],
    ['uses the compact form', exists('s'), 'Subject', 's'],
    ['uses the long form', exists('Subject'), 'S', 'Subject'],
  ] as const)
    it(`if a rule ${when}`, async () => {
      const warnings = await warningsOf(sipRules(rule), [removing(removed)]);
      assert.deepEqual(
        warnings.map((text) => /cannot read (\S+)/u.exec(text)?.[1]),
        [named],
      );
    });

  it('if the trunk replaces it with a header that the rule does not read', async () => {
    const trunk = { ...acme, incomingHeaders: { set: { X_Tenant: 'acme' } } };
    assert.equal((await warningsOf(tenant, [trunk])).length, 1);
  });
});

describe('sailring check does not warn about the headers of a trunk', () => {
  const remove = ['X-Tenant'];
  for (const [when, sections, trunk] of [
    ['the trunk removes another header', tenant, removing('X-Tenant-Id')],
    [
      'the trunk also sets the header',
      tenant,
      { ...acme, incomingHeaders: { remove, set: { 'x-tenant': 'a' } } },
    ],
    ['only outgoing requests lose the header', tenant, { ...acme, outgoingHeaders: { remove } }],
    [
      'the trunk has no sources',
      tenant,
      { name: 'acme', gateways: ['198.51.100.1'], incomingHeaders: { remove } },
    ],
    [
      'only HTTP rules read the header',
      `<http-rules>${exists('X-Tenant')}</http-rules>`,
      removing('X-Tenant'),
    ],
    [
      'a rule reads a parameter of that name',
      sipRules(exists('To', 'parameter.X-Tenant')),
      removing('X-Tenant'),
    ],
  ] as const)
    it(`if ${when}`, async () => {
      assert.deepEqual(await warningsOf(sections, [trunk]), []);
    });

  it('if the peer writes the header itself', async () => {
    const rules = sipRules(exists('X-Real-IP'));
    const sip = { sourceHeader: 'x-real-ip' };
    assert.deepEqual(await warningsOf(rules, [removing('X-Real-IP')], sip), []);
  });
});
