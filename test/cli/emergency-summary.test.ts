import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, describe, it } from 'node:test';
import { stringify } from 'yaml';
import { run } from './recorded-output.ts';

const folder = mkdtempSync(join(tmpdir(), 'sailring-emergency-'));
after(() => {
  rmSync(folder, { recursive: true });
});

const acme = { name: 'acme', gateways: ['198.51.100.1'] };
const general = { trunks: ['acme'] };

async function check(sip: object, keys: object = {}) {
  const file = join(folder, 'peer.yaml');
  const config = {
    stamps: { keys: [{ id: 'a', secret: '0123456789abcdef' }] },
    sip: { listeners: [{ transport: 'udp' }], ...sip },
    application: { kind: 'upstream', sip: { host: '127.0.0.1', port: 5080 } },
    trunks: [acme],
    outbound: [general],
    ...keys,
  };
  writeFileSync(file, stringify(config));
  const { exitCode, out, err } = await run(['check', '-c', file]);
  assert.equal(exitCode, 0, err);
  return { lines: out.replaceAll(`${file}: `, '').trimEnd().split('\n'), err };
}

describe('sailring check', () => {
  it('prints which emergency numbers take the outbound routes', async () => {
    assert.deepEqual(await check({ country: 'GB', emergencyNumbers: ['18000'] }), {
      lines: [
        'emergency numbers that take the outbound routes: 112 18000 911 999; add others to sip.emergencyNumbers',
        'emergency numbers that the routes leave to your servers as extensions: 000 08 110 118 119',
        'if a call to an emergency number names the trunk acme and fails there, it tries all trunks of the routes',
        'ok',
      ],
      err: '',
    });
  });

  it('follows the routes that list an emergency number', async () => {
    const outbound = [
      { prefixes: ['112'], trunks: [] },
      { ...general, prefixes: ['110'] },
      general,
    ];
    const { lines } = await check({ country: 'GB' }, { outbound });
    assert.match(lines[0]!, /routes: 110 911 999;/u);
  });

  it('says where an emergency call goes after each named trunk', async () => {
    const trunks = [
      acme,
      { name: 'branch', gateways: ['198.51.100.2'] },
      { name: 'e911', gateways: ['198.51.100.3'], fallback: ['acme'] },
    ];
    const { lines } = await check({ country: 'US' }, { trunks });
    assert.match(lines[3]!, /the trunk branch .* tries no other trunk/u);
    assert.match(lines[4]!, /the trunk e911 .* tries the fallback acme/u);
  });

  it('prints the emergency numbers of a site without routes, if its file affects them', async () => {
    const keys = { outbound: undefined };
    assert.match((await check({ country: 'NZ' }, keys)).lines[0]!, /^emergency numbers: .* 111 /u);
    assert.deepEqual((await check({}, keys)).lines, ['ok']);
  });

  it('prints which emergency numbers exceed the limits of an incoming trunk', async () => {
    const linesWith = async (limits: object) =>
      (
        await check(
          { country: 'DE', emergencyNumbers: ['4444'] },
          { trunks: [{ ...acme, limits }] },
        )
      ).lines;
    assert.equal(
      (await linesWith({ callsMax: 2 })).at(-2),
      "emergency numbers that pass a trunk's incoming limits: 000 4444 911 999 always, and 110 112 for 2 extra calls",
    );
    assert.doesNotMatch(
      (await linesWith({ outgoing: { callsMax: 2 } })).join(),
      /incoming limits/u,
    );
  });

  it("warns if it has no emergency numbers for the site's country", async () => {
    const warning =
      /warning: .*the emergency numbers of OM are not built in.*sip\.emergencyNumbers/u;
    const trunks = [{ ...acme, numbers: { country: 'OM', format: 'national' } }];
    assert.match((await check({ country: 'OM' }, { outbound: [] })).err, warning);
    assert.match((await check({}, { trunks, outbound: [] })).err, warning);
    assert.equal((await check({ country: 'GB' }, { trunks })).err, '');
    assert.equal((await check({ country: 'OM', emergencyNumbers: ['9999'] })).err, '');
  });
});
