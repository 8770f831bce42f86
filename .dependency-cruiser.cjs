/** The import rules that CONTRIBUTING.md describes. `test/architecture.test.ts` plants a violation of each one. */

/** The layers of `src/`, from the bottom. */
const layers = [
  'base',
  'protocol',
  'cluster',
  'proxy',
  'sessions',
  'observability',
  'host',
  'cli',
  'testing',
];

/** The layers below the host, which do no I/O. */
const pure = layers.slice(0, layers.indexOf('host'));

/** For each folder below `host/io/`: the protocols and the other `io/` folders that it may import. */
const adapters = {
  accept: [],
  application: ['protocol/sip', 'protocol/http', 'protocol/ring', 'host/io/upstream-http'],
  discovery: ['protocol/gossip', 'protocol/ring', 'host/io/dns'],
  dns: ['protocol/dcr'],
  gossip: ['protocol/gossip', 'host/io/accept'],
  http: ['protocol/http', 'host/io/accept', 'host/io/udp'],
  link: ['protocol/sip', 'protocol/http'],
  'node-internals': [],
  rules: ['protocol/dcr'],
  sip: ['protocol/sip', 'host/io/accept', 'host/io/udp'],
  sprayer: [],
  state: [],
  store: ['protocol/ring'],
  udp: [],
  'upstream-http': ['protocol/http', 'host/io/upstream-tls'],
  'upstream-sip': ['protocol/sip', 'host/io/udp', 'host/io/upstream-tls'],
  'upstream-tls': [],
};

const folders = (...names) => `^src/(${names.flat().join('|')})/`;

/** The files of a feature that may do I/O. */
const hostedParts = '^src/host/features/[^/]+/hosted/';

/** The file that a feature offers to the commands and the simulator. */
const toolEntries = '^src/host/features/[^/]+/tools\\.ts$';

const forbid = (name, from, to) => ({ name, severity: 'error', from, to });

/** A rule that lets the files of `path` import only `allowed` from this project. */
const only = (name, path, allowed) => forbid(name, { path }, { path: '^src/', pathNot: allowed });

module.exports = {
  forbidden: [
    // Type-only imports count too: a reader has to follow them just the same.
    forbid('no-circular', {}, { circular: true }),
    forbid('no-unresolved', {}, { couldNotResolve: true }),
    ...layers.slice(0, -1).map((layer, at) =>
      forbid(
        'values-come-from-lower-layers',
        // The entry points directly in `src/` count as commands.
        { path: [folders(layer), ...(layer === 'cli' ? ['^src/[^/]+$'] : [])] },
        { path: folders(layers.slice(at + 1)), dependencyTypesNot: ['type-only'] },
      ),
    ),
    only('pure-code-names-no-host', folders(pure), [folders(pure)]),
    forbid(
      'protocols-stand-alone',
      { path: '^src/protocol/([^/]+)/' },
      { path: folders('protocol'), pathNot: ['^src/protocol/$1/', '/limits\\.ts$'] },
    ),
    forbid(
      'pure-code-does-no-io',
      // The number library is loaded on first use, which needs `node:module`.
      {
        path: folders(pure, 'host/core', 'host/features'),
        pathNot: [hostedParts, '/number-library\\.ts$'],
      },
      { dependencyTypes: ['core'], pathNot: '^(node:)?(async_hooks|buffer|crypto|zlib)$' },
    ),
    // The core reaches I/O only through its `World`, so that the simulator can run it. It may name the types.
    forbid(
      'core-does-no-io',
      { path: folders('host/core', 'host/features'), pathNot: hostedParts },
      { path: folders('host/io', 'host/admin'), dependencyTypesNot: ['type-only'] },
    ),
    // The simulator loads every feature, and must load no I/O with it.
    forbid(
      'hosted-parts-are-imported-on-demand',
      { pathNot: hostedParts },
      { path: hostedParts, dependencyTypesNot: ['dynamic-import'] },
    ),
    forbid(
      'only-the-list-knows-a-feature',
      { path: '^src/', pathNot: '^src/host/features/([^/]+/|index\\.ts$)' },
      { path: '^src/host/features/[^/]+/', pathNot: ['/(limits|interface)\\.ts$', toolEntries] },
    ),
    forbid(
      'only-tools-use-the-entry-for-tools',
      { path: '^src/', pathNot: folders('cli', 'testing') },
      { path: toolEntries },
    ),
    forbid(
      'features-stand-alone',
      { path: '^src/host/features/([^/]+)/' },
      { path: '^src/host/features/[^/]+/', pathNot: '^src/host/features/$1/' },
    ),
    ...Object.entries(adapters).map(([name, adapted]) =>
      only(`io-${name}-uses-its-own-protocols`, folders(`host/io/${name}`), [
        folders(`host/io/${name}`, 'host/io/node-internals', 'host/config', adapted),
        folders(pure.filter((layer) => layer !== 'protocol')),
        '^src/host/(core/application|package)\\.ts$',
        // The files directly in `io/` serve all of its folders.
        '^src/host/io/[^/]+\\.ts$',
        '/limits\\.ts$',
      ]),
    ),
    forbid(
      'transactions-have-one-entry',
      { pathNot: folders('proxy/sip-proxy/transactions') },
      { path: folders('proxy/sip-proxy/transactions'), pathNot: '/index\\.ts$' },
    ),
    forbid(
      'presence-has-one-entry',
      { pathNot: folders('cluster/presence') },
      { path: folders('cluster/presence'), pathNot: '/index\\.ts$' },
    ),
    only('presence-sends-no-messages', folders('cluster/presence'), [
      folders('base', 'cluster/presence', 'cluster/view', 'cluster/tables'),
      '/limits\\.ts$',
    ]),
    only('config-stands-alone', folders('host/config'), [
      folders('host/config', 'base'),
      '/limits\\.ts$',
    ]),
    forbid(
      'admin-uses-interfaces-from-peer',
      { path: folders('host/admin') },
      { path: folders('host/io', 'protocol/(gossip|sip|http|dcr)'), pathNot: '/limits\\.ts$' },
    ),
    forbid(
      'cli-opens-no-peer-sockets',
      { path: folders('cli') },
      {
        path: folders('host/io', 'protocol/gossip'),
        // An offline `explain` needs the listener names of a peer that does not run.
        pathNot: [
          '^src/host/io/((sprayer|dns|rules)/|sip/listener-names\\.ts$)',
          // `doctor` matches the names of a certificate as a peer does, and recognises a peer's placeholder.
          '^src/host/io/(sip-server-identity|self-signed)\\.ts$',
          // `doctor` shows the address that a peer would choose for audio.
          '^src/host/io/audio-settings\\.ts$',
          '^src/host/io/node-internals/(non-blocking|tick-shape)\\.ts$',
          // `doctor` and offline commands open a session store, and `cluster` keeps one in the user's state folder.
          '^src/host/io/(store/open-store|state/state-home)\\.ts$',
          // `check` loads a module as a peer does, `start` shows where it has failed, and `cluster` watches its files.
          '^src/host/io/application/(audio-library|load-module|module-version)\\.ts$',
          // The log files and `dataDir` report a full disk in the same way.
          '^src/host/io/write-failure\\.ts$',
          '/limits\\.ts$',
        ],
      },
    ),
    only('demo-uses-the-public-interface', folders('demo'), [
      folders('demo'),
      '^src/(audio/)?index\\.ts$',
    ]),
    only('audio-uses-the-public-interface', folders('audio'), [
      folders('audio'),
      '^src/index\\.ts$',
    ]),
    // A peer loads the library only with a module that imports it.
    forbid(
      'the-core-loads-no-audio',
      { path: '^src/', pathNot: folders('audio', 'demo', 'testing') },
      { path: folders('audio') },
    ),
    // Users copy the examples, so these must import the package by its name, which `tsconfig.json` maps to the source.
    forbid(
      'examples-use-the-public-interface',
      { path: '^(docs/)?examples/' },
      {
        pathNot: '^(docs/)?examples/',
        dependencyTypes: ['local'],
        dependencyTypesNot: ['aliased'],
      },
    ),
    forbid(
      'peer-is-the-top-of-the-host',
      { path: folders('host'), pathNot: folders('host/peer') },
      { path: folders('host/peer'), pathNot: '/limits\\.ts$' },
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
      exportsFields: ['exports'],
      conditionNames: ['import', 'types', 'default'],
    },
  },
};
