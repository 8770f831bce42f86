import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { parseConfig } from '../../../src/host/config/index.ts';
import { trunkConfigLimits } from '../../../src/host/config/limits.ts';

const [a, b] = ['a', 'b'].map((name, at) => ({ name, gateways: [`192.0.2.${at + 1}`] })) as [
  object,
  object,
];
const media = { engines: [{ name: 'rtp-1', address: '192.0.2.41:2223' }] };
const account = (user: string) => ({ sources: ['192.0.2.0/24'], register: { user } });

function problemsOf(keys: object): string {
  const base = {
    sip: { listeners: [{ transport: 'udp' }], country: 'GB' },
    application: { kind: 'embedded', module: 'demo' },
    trunks: [a, b],
  };
  const parsed = parseConfig(JSON.stringify({ ...base, ...keys }), 'peer.yaml');
  return parsed.ok
    ? ''
    : parsed.problems.map(({ message, remedy }) => `${message}; ${remedy}`).join('\n');
}

describe('the routes and accounts of trunks', () => {
  const cases: [keys: object, problem: RegExp][] = [
    [{ outbound: [{ prefixes: ['+44'], trunks: ['a', 'b'] }, { trunks: [] }] }, /^$/u],
    [{ trunks: [a, b].map((it) => ({ ...it, fallback: ['a', 'b'] })) }, /^$/u],
    ...(
      [
        [undefined, [undefined, undefined], /set sip\.country/u],
        [undefined, ['GB', undefined], /set sip\.country/u],
        [undefined, ['GB', 'US'], /set sip\.country/u],
        [undefined, ['GB', 'GB'], /^$/u],
        [undefined, ['OM', 'OM'], /OM are not built in.*sip\.emergencyNumbers/u],
        ['OM', ['GB', 'GB'], /OM are not built in.*sip\.emergencyNumbers/u],
      ] as const
    ).map(([country, countries, problem]): [object, RegExp] => [
      {
        sip: { listeners: [{ transport: 'udp' }], country },
        trunks: [a, b].map((it, at) => ({
          ...it,
          numbers: countries[at] && { country: countries[at] },
        })),
        outbound: [{ prefixes: ['020'], trunks: ['a'] }, { trunks: ['b'] }],
      },
      problem,
    ]),
    [
      { sip: { listeners: [{ transport: 'udp' }] }, outbound: [{ prefixes: ['020'], trunks: [] }] },
      /^$/u,
    ],
    [
      {
        sip: { listeners: [{ transport: 'udp' }] },
        trunks: [
          { ...a, numbers: { country: 'GB' } },
          { ...b, numbers: { country: 'OM' } },
        ],
        outbound: [{ trunks: ['a'] }],
      },
      /^$/u,
    ],
    [{ outbound: [{ trunks: ['c'] }] }, /no trunk is named "c".*a, b/u],
    [{ outbound: [{ trunks: ['a', 'a'] }] }, /twice/u],
    [{ outbound: [{ trunks: ['a'] }, { trunks: ['b'] }] }, /two routes for all other numbers/u],
    [{ outbound: [{ prefixes: ['+1', '+1'], trunks: ['a'] }] }, /two routes for the prefix \+1/u],
    [{ outbound: [{ prefixes: ['+44*'], trunks: ['a'] }] }, /is not a prefix/u],
    [{ outbound: [{ prefixes: [44], trunks: ['a'] }] }, /quotes/u],
    [{ outbound: [{ trunks: Array(trunkConfigLimits.routeTrunksMax + 1).fill('a') }] }, /8/u],
    [
      {
        trunks: [
          { ...a, fallback: ['b'] },
          { name: 'b', sources: ['192.0.2.9'] },
        ],
      },
      /b has no gateways/u,
    ],
    [
      {
        media,
        trunks: [
          { ...a, fallback: ['b'] },
          { ...b, media: 'srtp' },
        ],
      },
      /differ in their media/u,
    ],
    [
      {
        media,
        sip: {
          listeners: [
            { transport: 'udp' },
            { transport: 'tcp', type: 'internal', port: 5071 },
            { transport: 'tcp', media: 'srtp' },
          ],
        },
        trunks: [a, { ...b, transport: 'tcp' }],
        outbound: [{ trunks: ['a', 'b'] }],
      },
      /differ in their media/u,
    ],
    [
      {
        trunks: [
          { ...a, ...account('one') },
          { ...b, ...account('two') },
        ],
      },
      /^$/u,
    ],
    [
      {
        trunks: [
          { ...a, ...account('one') },
          { ...b, ...account('one') },
        ],
      },
      /register\.contactUser/u,
    ],
    [{ trunks: [{ ...a, from: { user: 'me@acme.example' } }] }, /not a user for From/u],
  ];
  for (const [keys, problem] of cases)
    it(`give ${problem.source} for ${JSON.stringify(keys)}`, () =>
      assert.match(problemsOf(keys), problem));
});
