/** Turns the settings of a production site into the configuration keys of simulated peers. */
import { formatProblem, YamlSource, type Config, type Problem } from '../host/config/index.ts';
import { isSecret, schemasBelow, type JsonSchema } from '../host/config/json-schema.ts';
import { machine } from '../host/config/parse.ts';
import { Resolver } from '../host/config/resolve.ts';
import {
  checkRelations,
  checkShape,
  plainJsonSchema,
  resolveSettings,
} from '../host/config/schema.ts';
import { shapeErrors } from '../host/config/shape-errors.ts';
import { ExpandedValues } from '../host/config/value-forms.ts';
import { simulatedKeys, type ConfigKeys } from './configs.ts';

/** The value of a secret that is in a file or in an unset variable. */
const standInSecret = 'simulated secret';

/** The keys that describe hosts, files, sockets and other machines. A `*` stands for each entry of a list or a map. */
const unsimulatedKeys = [
  'name processes processPorts heir dataDir gossip link stamps.keys acme admin hep instances',
  'log.format log.access log.calls rules.file rules.prefixes http.listeners',
  'application.module application.store application.envFile',
  'sip.publicAddress sip.listeners sip.internal sip.floating sip.dns sip.connections',
  'sip.useIpLoadBalancerAddressInViaHeaders trunks.*.listener trunks.*.tls',
  'media pools.*.media trunks.*.media trunks.*.mediaOptions',
].flatMap((line) => line.split(' ').map((key) => key.split('.')));

type Group = Record<string, unknown>;

export interface SimulatedSettings {
  readonly keys: ConfigKeys;
  /** The result of these keys for one peer. */
  readonly config: Pick<Config, 'trunks' | 'log'>;
  /** The setting `rules.file`, which the simulation does not read. */
  readonly rulesFile: unknown;
}

/**
 * @param settings YAML text, or the equivalent object
 * @throws {Error} with a line for each mistake
 */
export function readSettings(settings: string | object): SimulatedSettings {
  const isText = typeof settings === 'string';
  const source = new YamlSource(isText ? settings : JSON.stringify(settings), 'settings');
  const failure = (problems: readonly Problem[]): Error =>
    new Error(problems.map((it) => formatProblem(isText ? it : { ...it, line: 0 })).join('\n'));
  const broken = source.yamlProblems();
  if (broken.length > 0) throw failure(broken);
  const content = source.content();
  if (!content.ok) throw failure([content.problem]);
  if (!isGroup(content.value) || settings instanceof Uint8Array || settings instanceof URL) {
    throw new TypeError(
      "settings must be YAML text or an object; read a file with readFileSync(path, 'utf8')",
    );
  }
  const own = withSecrets(content.value, [plainJsonSchema()]) as Group;
  const rulesFile = groupOf(own['rules'])['file'];
  const values = new ExpandedValues(forSimulation(own), source, machine.env);
  if (values.errors.length > 0) throw failure(source.problems(values.errors));
  const keys = values.content as ConfigKeys;
  const shape = checkShape(simulatedKeys('p1', '127.0.0.1', keys));
  const resolver = new Resolver('.', machine);
  const config = shape.ok && resolveSettings(shape.settings, resolver);
  const errors = shape.ok
    ? [...checkRelations(shape.settings), ...resolver.errors]
    : shapeErrors(shape.issues);
  if (config === false || errors.length > 0)
    throw failure(source.problems(errors.map((error) => values.explain(error))));
  return { keys, config, rulesFile };
}

function forSimulation(settings: Group): Group {
  const { publicAddress } = groupOf(settings['sip']);
  for (const path of unsimulatedKeys) remove(settings, path);
  for (const trunk of [settings['trunks']].flat().filter(isGroup)) {
    // The simulated network has only UDP.
    if (trunk['transport'] === 'tcp' || trunk['transport'] === 'tls') delete trunk['transport'];
    trunk['largeRequestsOverTcp'] = false;
  }
  const { sip = {}, application = {} } = settings;
  if (isGroup(sip)) {
    const { aliases = [], protection = {} } = sip;
    // Requests may name the cluster by its production address.
    if (typeof publicAddress === 'string' && Array.isArray(aliases))
      sip['aliases'] = [...(aliases as unknown[]), publicAddress];
    if (isGroup(protection)) sip['protection'] = { requestsPerSecond: 0, ...protection };
  }
  if (!isGroup(sip)) throw new TypeError('settings: sip must be a group of keys');
  const embedded = isGroup(application)
    ? { kind: 'embedded', module: 'demo', ...application }
    : application;
  return { ...settings, application: embedded };
}

function remove(value: unknown, [step = '', ...rest]: readonly string[]): void {
  if (typeof value !== 'object' || value === null) return;
  if (rest.length === 0) Reflect.deleteProperty(value, step);
  else
    for (const inner of step === '*' ? Object.values(value) : [(value as Group)[step]])
      remove(inner, rest);
}

/** Returns a copy whose secrets are plain text. Files are not read, because they belong to the production hosts. */
function withSecrets(value: unknown, schemas: readonly JsonSchema[]): unknown {
  if (Array.isArray(value))
    return value.map((inner, at) => withSecrets(inner, schemasBelow(schemas, at)));
  if (!isGroup(value)) return value;
  const { env, file } = value;
  if (isSecret(schemas) && typeof env === 'string') return machine.env[env] ?? standInSecret;
  if (isSecret(schemas) && typeof file === 'string') return standInSecret;
  return Object.fromEntries(
    Object.entries(value).map(([key, inner]) => [
      key,
      withSecrets(inner, schemasBelow(schemas, key)),
    ]),
  );
}

function isGroup(value: unknown): value is Group {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function groupOf(value: unknown): Group {
  return isGroup(value) ? value : {};
}
