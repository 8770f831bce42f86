import type { Announcement } from '../../../src/cluster/view/index.ts';

/*
 * Announcements, each with the gossip tags that released peers write for it.
 * Released peers depend on them, so never change a row to match the current code. Add rows for whatever is new.
 */

const plain = {
  level: 8,
  epoch: 1_797_000_000,
  status: 'ready',
  weight: 1,
  link: '192.0.2.1:7947',
  sipInternal: '192.0.2.1:5065',
  sipTransport: 'UDP',
  applications: [],
} as const;
const plainTags = {
  ver: '8',
  epoch: '1797000000',
  state: 'ready',
  weight: '1',
  grpc: '192.0.2.1:7947',
  sip: 'udp:192.0.2.1:5065',
};

export const announcements: readonly (readonly [Announcement, tags: Record<string, string>])[] = [
  [plain, plainTags],
  [
    { ...plain, hasDerivedName: true },
    { ...plainTags, hn: '1' },
  ],
  [
    { ...plain, sessions: 'module' },
    { ...plainTags, se: 'm' },
  ],
  [
    { ...plain, sessions: 'server' },
    { ...plainTags, se: 's' },
  ],
  [
    { ...plain, storeToken: 'k3x9a0zq' },
    { ...plainTags, st: 'k3x9a0zq' },
  ],
  [
    { ...plain, hasKeepalived: true },
    { ...plainTags, kv: '1' },
  ],
  [
    { ...plain, hasKeepalived: false },
    { ...plainTags, kv: '0' },
  ],
  [
    { ...plain, webServer: { address: '192.0.2.1:8080', protocol: 'http1', isTls: false } },
    { ...plainTags, web: 'http1:192.0.2.1:8080' },
  ],
  [
    { ...plain, webServer: { address: '[2001:db8::1]:443', protocol: 'http2', isTls: true } },
    { ...plainTags, web: 'http2s:[2001:db8::1]:443' },
  ],
  [
    {
      ...plain,
      status: 'draining',
      isHandingOver: true,
      weight: 2.5,
      share: 0.25,
      sipTransport: 'TLS',
      applications: ['192.0.2.1:5080', 'pbx.example:5080'],
      jvmRoute: 'node1',
      health: 'avoided',
      fallbacksDigest: 'Fb-_0123',
      priority: 2,
      group: 'east',
      heir: 'peer-2',
      stateDigest: 'Cs-_0123',
      rulesDigest: 'Dc-_0123',
      stampKey: 'Sk-_0123',
      isOverloaded: true,
      floatingSince: 1_797_000_100,
    },
    {
      ...plainTags,
      state: 'draining',
      ho: '1',
      app: '192.0.2.1:5080,pbx.example:5080',
      jvm: 'node1',
      pr: '2',
      gr: 'east',
      hr: 'peer-2',
      weight: '2.5',
      share: '0.25',
      sip: 'tcp:192.0.2.1:5065',
      tls: '1',
      dn: '1',
      cs: 'Cs-_0123',
      dcr: 'Dc-_0123',
      sk: 'Sk-_0123',
      pf: 'Fb-_0123',
      ol: '1',
      fl: 'tpvy5g',
    },
  ],
  [
    { ...plain, status: 'joining', sipTransport: 'TCP', health: 'gone', rulesDigest: 'none' },
    { ...plainTags, state: 'joining', sip: 'tcp:192.0.2.1:5065', dn: '2', dcr: 'none' },
  ],
  [
    { ...plain, health: 'avoided', extent: 'suspicion' },
    { ...plainTags, dn: '1', de: 's' },
  ],
  [
    { ...plain, health: 'avoided', extent: 'http' },
    { ...plainTags, dn: '1', de: 'h' },
  ],
  [
    { ...plain, health: 'avoided', extent: 'http', isHttpDown: true },
    { ...plainTags, dn: '1', de: 'h', hd: '1' },
  ],
  [
    { ...plain, status: 'disabled' },
    { ...plainTags, state: 'disabled' },
  ],
  [
    { ...plain, selectsPools: true },
    { ...plainTags, state: 'draining', ps: 'r' },
  ],
  [
    { ...plain, pool: 'acme', applications: ['192.0.2.1:5080'], jvmRoute: 'node1' },
    { ...plainTags, state: 'disabled', ps: 'r', po: 'acme', pa: '192.0.2.1:5080', pj: 'node1' },
  ],
  [
    { ...plain, pool: 'acme', status: 'draining', isFurtherWorker: true },
    { ...plainTags, state: 'disabled', in: 'x', ps: 'd', po: 'acme' },
  ],
  [
    { ...plain, status: 'joining', isFurtherWorker: true },
    { ...plainTags, state: 'disabled', in: 'j' },
  ],
  [
    { ...plain, status: 'ready', isFurtherWorker: true },
    { ...plainTags, state: 'disabled', in: 'r' },
  ],
  [
    { ...plain, status: 'draining', isFurtherWorker: true },
    { ...plainTags, state: 'disabled', in: 'd' },
  ],
];
