import { defineConfig } from 'oxlint';

/** Pure code uses no clock, timer, randomness, process or console of its own (see CONTRIBUTING.md). */
const pure = [
  'base',
  'protocol',
  'cluster',
  'proxy',
  'sessions',
  'observability',
  'host/core',
  'host/features',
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
  'base/key-digest',
  'cluster/affinity/instance-keys',
  'cluster/affinity/published-keys',
  'cluster/messages/notifications',
  'cluster/messages/table',
  'cluster/routing/routing-key',
  'cluster/view/workers',
  'host/io/link/batch-decoder',
  'host/io/link/sip-frames',
  'host/io/store/sqlite-tables',
  'observability/diagnostics/explain/shape',
  'observability/diagnostics/trace/find-hops',
  'protocol/ring/digest-kind',
  'protocol/ring/pool-digest',
  'protocol/sip/route-uri',
  'protocol/sip/scanner/scan',
  'proxy/http-proxy/stamp-cookies',
  'proxy/sip-proxy/module-flow',
  'proxy/sip-proxy/rewrite/return-path',
  'sessions/module/embedded-calls',
  'testing/module-cluster',
].map((file) => `src/${file}.ts`);

const digestAssertion = {
  selector: 'TSAsExpression > .typeAnnotation Identifier[name=/^Key(Digest|edSession)$/]',
  message: 'Get a KeyDigest from `digestOf`, `isKeyDigest` or `noDigest` instead of asserting it.',
};

/** Together with the category `correctness`, these rules follow the strict and stylistic presets of typescript-eslint. */
const strictRules = [
  'eqeqeq',
  'no-array-constructor',
  'no-empty-function',
  'no-useless-constructor',
  'no-var',
  'prefer-const',
  'prefer-rest-params',
  'prefer-spread',
  'typescript/adjacent-overload-signatures',
  'typescript/array-type',
  'typescript/ban-tslint-comment',
  'typescript/class-literal-property-style',
  'typescript/consistent-generic-constructors',
  'typescript/consistent-indexed-object-style',
  'typescript/consistent-type-assertions',
  'typescript/consistent-type-definitions',
  'typescript/consistent-type-imports',
  'typescript/dot-notation',
  'typescript/no-confusing-non-null-assertion',
  'typescript/no-deprecated',
  'typescript/no-dynamic-delete',
  'typescript/no-empty-object-type',
  'typescript/no-explicit-any',
  'typescript/no-extraneous-class',
  'typescript/no-generated-empty-object-type',
  'typescript/no-inferrable-types',
  'typescript/no-invalid-void-type',
  'typescript/no-misused-promises',
  'typescript/no-mixed-enums',
  'typescript/no-namespace',
  'typescript/no-non-null-asserted-nullish-coalescing',
  'typescript/no-require-imports',
  'typescript/no-unnecessary-boolean-literal-compare',
  'typescript/no-unnecessary-condition',
  'typescript/no-unnecessary-template-expression',
  'typescript/no-unnecessary-type-arguments',
  'typescript/no-unnecessary-type-assertion',
  'typescript/no-unnecessary-type-constraint',
  'typescript/no-unnecessary-type-conversion',
  'typescript/no-unnecessary-type-parameters',
  'typescript/no-unsafe-argument',
  'typescript/no-unsafe-assignment',
  'typescript/no-unsafe-call',
  'typescript/no-unsafe-class-instance-assignment',
  'typescript/no-unsafe-enum-assignment',
  'typescript/no-unsafe-enum-comparison',
  'typescript/no-unsafe-function-type',
  'typescript/no-unsafe-member-access',
  'typescript/no-unsafe-return',
  'typescript/non-nullable-type-assertion-style',
  'typescript/only-throw-error',
  'typescript/prefer-find',
  'typescript/prefer-for-of',
  'typescript/prefer-function-type',
  'typescript/prefer-includes',
  'typescript/prefer-literal-enum-member',
  'typescript/prefer-nullish-coalescing',
  'typescript/prefer-promise-reject-errors',
  'typescript/prefer-reduce-type-parameter',
  'typescript/prefer-regexp-exec',
  'typescript/prefer-return-this-type',
  'typescript/prefer-string-starts-ends-with',
  'typescript/related-getter-setter-pairs',
  'typescript/require-await',
  'typescript/unified-signatures',
  'typescript/use-unknown-in-catch-callback-variable',
];

export default defineConfig({
  ignorePatterns: [
    '**/*.{js,cjs,mjs}',
    'oxlint.config.ts',
    '/docs/',
    'test/fixtures/architecture/',
  ],
  plugins: ['typescript'],
  // Oxlint has no `no-restricted-syntax` of its own.
  jsPlugins: [{ name: 'eslint-js', specifier: 'oxlint-plugin-eslint' }],
  categories: { correctness: 'error' },
  rules: {
    ...Object.fromEntries(strictRules.map((name) => [name, 'error'])),
    'typescript/ban-ts-comment': ['error', { minimumDescriptionLength: 10 }],
    'typescript/no-confusing-void-expression': ['error', { ignoreVoidReturningFunctions: true }],
    'typescript/no-floating-promises': [
      'error',
      {
        allowForKnownSafeCalls: [
          { from: 'package', name: ['describe', 'it', 'test', 'suite'], package: 'node:test' },
        ],
      },
    ],
    'typescript/restrict-plus-operands': [
      'error',
      {
        allowAny: false,
        allowBoolean: false,
        allowNullish: false,
        allowNumberAndString: false,
        allowRegExp: false,
      },
    ],
    'typescript/return-await': ['error', 'error-handling-correctness-only'],
    'typescript/switch-exhaustiveness-check': [
      'error',
      { considerDefaultExhaustiveForUnions: true },
    ],
    // Parsers look for control characters, and lists of tuples are sorted only to be compared.
    'no-control-regex': 'off',
    'typescript/require-array-sort-compare': 'off',
    // Node's types declare some members as always present, which only a cast lets the code test.
    'no-extra-boolean-cast': 'off',
    complexity: ['error', 12],
    'eslint-js/no-restricted-syntax': ['error', ...restrictedSyntax],
  },
  overrides: [
    {
      files: ['src/**/*.ts'],
      rules: {
        'eslint-js/no-restricted-syntax': ['error', ...restrictedSyntax, digestAssertion],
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
      files: digestSources,
      rules: { 'eslint-js/no-restricted-syntax': ['error', ...restrictedSyntax] },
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
      files: ['src/host/features/*/hosted/**/*.ts'],
      rules: { 'no-restricted-globals': 'off', 'no-restricted-properties': 'off' },
    },
    { files: ['test/**/*.ts', 'bench/**/*.ts'], rules: { complexity: 'off' } },
  ],
});
