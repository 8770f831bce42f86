import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { parseConfig } from '../../../src/host/config/index.ts';
import { mediaLimits } from '../../../src/proxy/media/limits.ts';

const engine = { name: 'rtp-1', address: '192.0.2.41:2223' };
const media = { engines: [engine] };
const trunk = (mediaOptions: object) => ({
  trunks: [{ name: 'a', sources: ['192.0.2.1'], mediaOptions }],
});

function problemsOf(keys: object): string {
  const base = {
    sip: { listeners: [{ transport: 'udp' }] },
    application: { kind: 'embedded', module: 'demo' },
  };
  const parsed = parseConfig(JSON.stringify({ ...base, ...keys }), 'peer.yaml');
  return parsed.ok
    ? ''
    : parsed.problems.map(({ message, remedy }) => `${message}; ${remedy}`).join('\n');
}

describe('the media settings', () => {
  const cases: [keys: object, problem: RegExp][] = [
    [
      { media: { engines: [engine, { name: 'b', address: 'rtp.example.com:2223', weight: 0 }] } },
      /^$/u,
    ],
    [{ media: { engines: [] }, pools: { a: { media: 'srtp' } } }, /^$/u],
    [{ media: { engines: [{ ...engine, address: 'udp:192.0.2.41:2223' }] } }, /without "udp:"/u],
    [{ media: { engines: [engine, engine] } }, /the name rtp-1.*\n.*the address 192/u],
    [
      { media: { ...media, interfaces: { outside: 'public/203.0.113.1', inside: 'b' } } },
      /write public/u,
    ],
    [{ trunks: [{ name: 'a', sources: ['192.0.2.1'], media: 'srtp' }] }, /add media\.engines/u],
    [{ media, ...trunk({ asymmetric: true, flags: ['record-call', 'ptime=20'] }) }, /^$/u],
    [trunk({ asymmetric: true }), /mediaOptions needs a media engine/u],
    [{ media, ...trunk({ interface: 'link' }) }, /add media\.interfaces/u],
    [{ media, ...trunk({ flags: ['record-call strict-source'] }) }, /one flag per item/u],
    [{ media, ...trunk({ flags: ['direction=link'] }) }, /use the keys media and interface/u],
    [{ media, ...trunk({ flags: ['RTP/SAVP'] }) }, /use the keys media and interface/u],
    [{ media, ...trunk({ flags: Array(mediaLimits.flagsMax + 1).fill('a') }) }, /64/u],
    [{ media, pools: { a: { media: 'srtp', fallback: 'default' } } }, /both pools the same media/u],
    [
      { media, sip: { listeners: [{ transport: 'udp', type: 'internal', media: 'rtp' }] } },
      /pools\.default\.media/u,
    ],
  ];
  for (const [keys, problem] of cases)
    it(`give ${problem.source} for ${JSON.stringify(keys)}`, () =>
      assert.match(problemsOf(keys), problem));
});
