import assert from 'node:assert/strict';
import type * as ConfigModule from '../../../src/host/config/index.ts';
import { schemaFacts, type Schema } from './json-schema.ts';
import { importFrom } from './tree.ts';

const host = '127.0.0.9';
const base = {
  name: 'peer-1',
  sip: { listeners: [{ transport: 'udp' }] },
  http: { listeners: [{ port: 8080 }] },
  stamps: { keys: [{ id: 'k1', secret: 'a secret of the tests alone' }] },
  application: { kind: 'embedded', module: 'demo' },
};

/**
 * Minimal files, each with the section that it shows the defaults of. Many defaults are derived from other keys while a
 * file is parsed, so the JSON Schema does not have them. A release that lacks the section skips the file.
 */
const minimalFiles: readonly (readonly [title: string, section: string, keys: object])[] = [
  ['a minimal file', '', {}],
  [
    'a sidecar',
    'application',
    { application: { kind: 'upstream', sip: { host, port: 5080 }, http: { host, port: 8081 } } },
  ],
  ['a server', 'instances', { instances: { list: [{ name: 's1', sip: `${host}:5080` }] } }],
  ['a trunk', 'trunks', { trunks: [{ name: 'carrier', sources: [host], gateways: [host] }] }],
  ['a pool', 'pools', { pools: { acme: {} } }],
];

/** Returns the configuration keys with their types, words, bounds and defaults. */
export async function configFacts(tree: string): Promise<string[]> {
  const module = await importFrom<typeof ConfigModule>(tree, 'src/host/config/index.ts');
  const schema = module.configJsonSchema() as Schema & { $defs?: Record<string, Schema> };
  // `GET /config` shows this form.
  const { shownConfig } = module;
  const effective = minimalFiles.flatMap(([title, section, keys]) => {
    if (section !== '' && schema.properties?.[section] === undefined) return [];
    const result = module.parseConfig(JSON.stringify({ ...base, ...keys }), '/peer.yaml');
    assert.ok(result.ok, `${title} is rejected: ${JSON.stringify(result)}`);
    return valuesOf(shownConfig(result.config), '')
      .filter(([path]) => path.startsWith(`.${section}`))
      .map(([path, value]) => `config ${path}: with ${title} is ${JSON.stringify(value)}`);
  });
  const forms = Object.entries(schema.$defs ?? {}).flatMap(([name, form]) =>
    schemaFacts(`config <${name}>`, [form], 'written'),
  );
  return [...schemaFacts('config ', [schema], 'written'), ...forms, ...effective];
}

/** Returns the leaves of a value. A list of scalars is one leaf, so that a further item changes it. */
function valuesOf(value: unknown, path: string): (readonly [string, unknown])[] {
  if (value === undefined || value instanceof Uint8Array) return [];
  if (typeof value !== 'object' || value === null) return [[path, value]];
  if (!Array.isArray(value))
    return Object.entries(value).flatMap(([name, inner]) => valuesOf(inner, `${path}.${name}`));
  if (typeof value[0] !== 'object') return [[path, value]];
  return value.flatMap((item, at) => valuesOf(item, `${path}[${at}]`));
}
