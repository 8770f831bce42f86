import tseslint from 'typescript-eslint';

/** Pure code uses no clock, timer, randomness, process or console of its own (see CONTRIBUTING.md). */
const pure = [
  'base',
  'sip',
  'http',
  'dcr',
  'ring',
  'gossip',
  'cluster',
  'routing',
  'availability',
  'overload',
  'sip-proxy',
  'http-proxy',
  'calls',
  'media',
  'recovery',
  'affinity',
  'legacy',
  'replication',
  'module',
  'diagnostics',
  'core',
].map((folder) => `src/${folder}/**/*.ts`);

const impureGlobals = [
  'setTimeout',
  'setInterval',
  'setImmediate',
  'queueMicrotask',
  'Date',
  'performance',
  'process',
  'console',
  'crypto',
  'fetch',
].map((name) => ({
  name,
  message: 'Pure code takes `now`, `random` and effects from its caller.',
}));

const restrictedSyntax = [
  { selector: 'ExportDefaultDeclaration', message: 'Named exports only.' },
  { selector: 'TSEnumDeclaration', message: 'Erasable syntax only: use a union of literals.' },
];

/** The files that may create a `KeyDigest`, because they compute one, decode one, or put other text in its place. */
const digestSources = [
  'admin/openapi/explanation-shapes',
  'affinity/instance-keys',
  'affinity/published-keys',
  'base/key-digest',
  'cluster/messages/notifications',
  'cluster/messages/table',
  'cluster/view/workers',
  'diagnostics/trace/find-hops',
  'http-proxy/stamp-cookies',
  'io/link/batch-decoder',
  'io/link/sip-frames',
  'legacy/call-count-exchange',
  'module/embedded-calls',
  'ring/pool-digest',
  'routing/routing-key',
  'sip-proxy/module-flow',
  'sip-proxy/rewrite/return-path',
  'sip/route-uri',
  'sip/scanner/scan',
  'testing/module-cluster',
].map((file) => `src/${file}.ts`);

const digestAssertion = {
  selector: 'TSAsExpression > .typeAnnotation Identifier[name=/^Key(Digest|edSession)$/]',
  message: 'Get a KeyDigest from `digestOf`, `isKeyDigest` or `noDigest` instead of asserting it.',
};

export default tseslint.config(
  { ignores: ['dist/', 'node_modules/', 'bench/build/', 'docs/', 'test/fixtures/architecture/'] },
  {
    files: ['**/*.ts'],
    extends: [...tseslint.configs.strictTypeChecked, ...tseslint.configs.stylisticTypeChecked],
    languageOptions: {
      parserOptions: { project: './tsconfig.json', tsconfigRootDir: import.meta.dirname },
    },
    linterOptions: { reportUnusedDisableDirectives: 'error' },
    rules: {
      '@typescript-eslint/no-floating-promises': [
        'error',
        {
          allowForKnownSafeCalls: [
            { from: 'package', name: ['describe', 'it', 'test', 'suite'], package: 'node:test' },
          ],
        },
      ],
      '@typescript-eslint/switch-exhaustiveness-check': [
        'error',
        { considerDefaultExhaustiveForUnions: true },
      ],
      '@typescript-eslint/restrict-template-expressions': ['error', { allowNumber: true }],
      '@typescript-eslint/no-confusing-void-expression': [
        'error',
        { ignoreVoidReturningFunctions: true },
      ],
      // Byte scanners bound their own indexes; a `!` there costs nothing and says so.
      '@typescript-eslint/no-non-null-assertion': 'off',
      '@typescript-eslint/consistent-type-imports': 'error',
      complexity: ['error', 12],
      eqeqeq: 'error',
      'no-restricted-syntax': ['error', ...restrictedSyntax],
    },
  },
  {
    files: ['src/**/*.ts'],
    ignores: digestSources,
    rules: { 'no-restricted-syntax': ['error', ...restrictedSyntax, digestAssertion] },
  },
  {
    files: ['src/**/*.ts'],
    rules: {
      'no-restricted-imports': [
        'error',
        {
          name: 'node:http',
          allowTypeImports: true,
          message:
            "Use `process.getBuiltinModule`. An import reads the export `WebSocket`, which loads 2 MiB of Node's fetch client.",
        },
      ],
    },
  },
  {
    files: pure,
    rules: {
      'no-restricted-globals': ['error', ...impureGlobals],
      'no-restricted-properties': [
        'error',
        {
          object: 'Math',
          property: 'random',
          message: 'Pure code takes `random` from its caller.',
        },
      ],
    },
  },
  {
    files: ['src/sip/scanner/assembly/*.ts'],
    languageOptions: { parserOptions: { project: './src/sip/scanner/assembly/tsconfig.json' } },
  },
  {
    files: ['test/**/*.ts', 'bench/**/*.ts'],
    rules: { complexity: 'off' },
  },
);
