/** The import rules that CONTRIBUTING.md describes. `test/architecture.test.ts` plants a violation of each one. */

/** Protocol cores: each one is a library that knows nothing about the rest of the peer. */
const cores = ['base', 'sip', 'http', 'dcr', 'ring', 'gossip'];

/** Features: pure logic that combines the cores and may use other features. */
const features = [
  'acme',
  'routing',
  'availability',
  'overload',
  'sip-proxy',
  'http-proxy',
  'calls',
  'media',
  'recovery',
  'affinity',
  'replication',
  'module',
  'diagnostics',
  'status',
];

/** For each folder below `io/`: the cores and the other `io/` folders that it may import. */
const adapters = {
  accept: [],
  application: ['sip', 'http', 'io/upstream-http'],
  discovery: ['gossip', 'ring', 'io/dns'],
  dns: ['dcr'],
  gossip: ['gossip', 'io/accept'],
  hep: ['io/udp'],
  http: ['http', 'io/accept'],
  link: ['sip', 'http'],
  'node-internals': [],
  rules: ['dcr'],
  sip: ['sip', 'io/accept', 'io/udp'],
  sprayer: [],
  state: [],
  udp: [],
  'upstream-http': ['http', 'io/upstream-tls'],
  'upstream-sip': ['sip', 'io/udp', 'io/upstream-tls'],
  'upstream-tls': [],
};

const folders = (...names) => `^src/(${names.flat().join('|')})/`;

/** Limits are plain constants, so pure code may read those of any folder that is not below `io/`. */
const constants = ['^src/(?!io/).*/limits\\.ts$'];

const forbid = (name, from, to) => ({ name, severity: 'error', from, to });

/** A rule that lets the files of `path` import only `allowed` from this project. */
const only = (name, path, allowed) => forbid(name, { path }, { path: '^src/', pathNot: allowed });

module.exports = {
  forbidden: [
    // Type-only imports count too: a reader has to follow them just the same.
    forbid('no-circular', {}, { circular: true }),
    forbid('no-unresolved', {}, { couldNotResolve: true }),
    only('base-stands-alone', folders('base'), [folders('base')]),
    ...cores
      .filter((core) => core !== 'base')
      .map((core) =>
        only(`${core}-stands-alone`, folders(core), [folders(core, 'base'), ...constants]),
      ),
    only('cluster-uses-only-cores', folders('cluster'), [folders(cores, 'cluster'), ...constants]),
    only('features-use-only-pure-code', folders(features), [
      folders(cores, 'cluster', features),
      ...constants,
    ]),
    forbid(
      'pure-code-does-no-io',
      // The number library is loaded on first use, which needs `node:module`.
      { path: folders(cores, 'cluster', features, 'core'), pathNot: '/number-library\\.ts$' },
      { dependencyTypes: ['core'], pathNot: '^(node:)?(buffer|crypto|zlib)$' },
    ),
    // The core reaches I/O only through its `World`, so that the simulator can run it. It may name the types.
    forbid(
      'core-does-no-io',
      { path: folders('core') },
      { path: folders('io', 'admin', 'cli', 'demo'), dependencyTypesNot: ['type-only'] },
    ),
    ...Object.entries(adapters).map(([name, adapted]) =>
      only(`io-${name}-uses-its-own-protocols`, folders(`io/${name}`), [
        folders(`io/${name}`, 'io/node-internals', adapted, 'base', 'cluster', 'config', features),
        '^src/host/core/application\\.ts$',
        // The files directly in `io/` serve all of its folders.
        '^src/host/io/[^/]+\\.ts$',
        '/limits\\.ts$',
      ]),
    ),
    forbid(
      'transactions-have-one-entry',
      { pathNot: folders('sip-proxy/transactions') },
      { path: folders('sip-proxy/transactions'), pathNot: '/index\\.ts$' },
    ),
    forbid(
      'presence-has-one-entry',
      { pathNot: folders('cluster/presence') },
      { path: folders('cluster/presence'), pathNot: '/index\\.ts$' },
    ),
    only('presence-sends-no-messages', folders('cluster/presence'), [
      folders('base', 'cluster/presence', 'cluster/view', 'cluster/tables'),
      '^src/cluster/features\\.ts$',
      ...constants,
    ]),
    only('config-stands-alone', folders('config'), [folders('config', 'base'), '/limits\\.ts$']),
    forbid(
      'admin-uses-interfaces-from-peer',
      { path: folders('admin') },
      { path: folders('io', 'gossip', 'sip', 'http', 'dcr'), pathNot: '/limits\\.ts$' },
    ),
    forbid(
      'cli-opens-no-peer-sockets',
      { path: folders('cli') },
      {
        path: folders('io', 'gossip'),
        // An offline `explain` needs the listener names of a peer that does not run.
        pathNot: [
          '^src/host/io/((sprayer|dns|rules)/|sip/listener-names\\.ts$)',
          // `doctor` matches the names of a certificate as a peer does, and recognises a peer's placeholder.
          '^src/host/io/(sip-server-identity|self-signed)\\.ts$',
          '^src/host/io/node-internals/(non-blocking|tick-shape)\\.ts$',
          // The log files and `dataDir` report a full disk in the same way.
          '^src/host/io/write-failure\\.ts$',
          '/limits\\.ts$',
        ],
      },
    ),
    only('demo-uses-the-public-interface', folders('demo'), [
      folders('demo'),
      '^src/sessions/module/interface\\.ts$',
    ]),
    forbid(
      'only-cli-and-testing-import-peer',
      { path: '^src/', pathNot: folders('cli', 'peer', 'testing') },
      { path: folders('peer'), pathNot: '/limits\\.ts$' },
    ),
    forbid(
      'testing-is-for-tests',
      { path: '^src/', pathNot: folders('testing') },
      { path: folders('testing') },
    ),
    forbid(
      'no-development-dependency-at-run-time',
      { path: '^src/' },
      { dependencyTypes: ['npm-dev'], dependencyTypesNot: ['type-only'] },
    ),
  ],
  options: {
    tsPreCompilationDeps: true,
    tsConfig: { fileName: 'tsconfig.json' },
    doNotFollow: { path: 'node_modules' },
    enhancedResolveOptions: {
      extensions: ['.ts', '.js', '.json'],
      conditionNames: ['import', 'types', 'default'],
    },
  },
};
