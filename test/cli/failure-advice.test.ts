import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, describe, it } from 'node:test';
import { run } from './recorded-output.ts';

const folder = mkdtempSync(join(tmpdir(), 'sailring-advice-'));
after(() => {
  rmSync(folder, { recursive: true });
});

const internal = '192.0.2.20:5070';
const server = { name: 'pbx', sip: '192.0.2.21:5080' };
const trunks = [{ name: 'acme', gateways: ['198.51.100.1'], limits: { total: { callsMax: 4 } } }];
const nothing = /^: ok\n$/u;

describe('sailring check says what a failure would lose', () => {
  for (const [name, sip, keys, expected] of [
    ['a single peer', {}, {}, nothing],
    ['no shared address', {}, { gossip: { seeds: ['127.0.0.2:7946'] } }, /note: .* BYEs/u],
    ['a shared address', { floating: { internal } }, {}, nothing],
    ['a declined shared address', { floating: { internal, sendFromInternal: false } }, {}, nothing],
    ["a trunk's callsMax", {}, { trunks }, nothing],
    ['lostCalls', { lostCalls: 'hang-up' }, {}, /warning: .*probeCalls.*lostCalls/u],
    ['declined probes', { lostCalls: 'hang-up' }, { health: { probeCalls: false } }, nothing],
  ] as const)
    it(`with ${name}`, async () => {
      const file = join(folder, 'peer.yaml');
      const config = {
        stamps: { keys: [{ id: 'a', secret: '0123456789abcdef' }] },
        sip: {
          listeners: [{ transport: 'udp' }],
          internal: { address: '0.0.0.0', advertise: '192.0.2.11:5070' },
          ...sip,
        },
        instances: { list: [server] },
        ...keys,
      };
      writeFileSync(file, JSON.stringify(config));
      const { exitCode, out, err } = await run(['check', '-c', file]);
      assert.equal(exitCode, 0, err);
      assert.match((err + out).replaceAll(file, ''), expected);
    });
});
