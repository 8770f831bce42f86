import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, describe, it } from 'node:test';
import { stringify } from 'yaml';
import { run, type Outcome } from './recorded-output.ts';

const folder = mkdtempSync(join(tmpdir(), 'sailring-tags-'));
after(() => {
  rmSync(folder, { recursive: true });
});

const hostOf = (length: number): string =>
  `${'a'.repeat(62)}.`.repeat(4).slice(0, length - 1) + 'z';

function check(config: object): Promise<Outcome> {
  const file = join(folder, 'peer.yaml');
  const stamps = { keys: [{ id: 'a', secret: '0123456789abcdef' }] };
  writeFileSync(file, stringify({ ...config, stamps }));
  return run(['check', '-c', file]);
}

describe('check counts the gossip tags in their largest state', () => {
  const sidecar = {
    link: { advertise: `${hostOf(115)}:7947` },
    sip: { listeners: [{ transport: 'udp' }], internal: { advertise: `${hostOf(115)}:5070` } },
    http: { jvmRoute: 'r'.repeat(64) },
    application: { kind: 'upstream', sip: { host: '127.0.0.1', port: 5080 } },
    group: 'g'.repeat(16),
  };

  it('accepts long names that always fit', async () => {
    const { exitCode, err } = await check({ ...sidecar, heir: 'peer-2', name: 'peer-1' });
    assert.deepEqual([exitCode, err], [0, '']);
  });

  it('counts the tag of a peer that is named after its host', async () => {
    const { exitCode, err } = await check({ ...sidecar, heir: 'peer-2' });
    assert.equal(exitCode, 0);
    assert.match(err, /warning: .* may have to omit: stamp key digest;/u);
  });

  it('warns when they fit at start but not later', async () => {
    const { exitCode, err } = await check({ ...sidecar, heir: 'h'.repeat(54) });
    assert.equal(exitCode, 0);
    assert.match(err, /:2:14: warning: .* can grow to 5\d\d bytes, but only 512 fit.* stamp key/u);
  });

  it('rejects addresses that leave no room for the required tags', async () => {
    const { exitCode, err } = await check({
      link: { advertise: `${hostOf(200)}:7947` },
      sip: { listeners: [{ transport: 'udp' }], internal: { address: '192.0.2.1' } },
      application: { kind: 'upstream', sip: { host: hostOf(240), port: 5080 } },
    });
    assert.equal(exitCode, 1);
    assert.match(err, /error: .*only 512 fit; .*application\.sip\.host/u);
  });

  it('counts the name of the listener that a peer with a module announces', async () => {
    const { exitCode, err } = await check({
      link: { advertise: `${hostOf(240)}:7947` },
      sip: {
        listeners: [{ transport: 'udp', address: '0.0.0.0', advertise: `${hostOf(250)}:5060` }],
      },
      application: { kind: 'embedded', module: 'demo' },
    });
    assert.equal(exitCode, 1);
    assert.match(err, /error: .*only 512 fit; .*sip\.listeners\[0\]\.advertise/u);
  });
});
