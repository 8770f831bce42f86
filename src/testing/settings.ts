/** Turns the settings of a production site into the configuration keys of simulated peers. */
import { isRecord } from '../base/is-record.ts';
import { formatProblem, parseConfig, type Config } from '../host/config/index.ts';
import { isSecret, schemasBelow, type JsonSchema } from '../host/config/json-schema.ts';
import { machine } from '../host/config/config-text.ts';
import { plainJsonSchema } from '../host/config/schema.ts';
import { mergeLayers } from '../host/config/sections/server-settings.ts';
import { mediaKeys, overUdp, siteSettings } from '../host/config/site-settings.ts';
import { simulatedKeys, type ConfigKeys } from './configs.ts';

/** The value of a secret that is in a file or in an unset variable. */
const standInSecret = 'simulated secret';

/** The keys that a local cluster can use but a simulation cannot, because they need files, sockets or other machines. */
const unsimulatedKeys = [
  'application.kind',
  'application.module',
  'application.envFile',
  'rules.file',
  'rules.prefixes',
  'rules.script',
  'sip.dns',
  'sip.connections',
  ...mediaKeys,
];

type Group = Readonly<Record<string, unknown>>;

export interface SimulatedSettings {
  readonly keys: ConfigKeys;
  /** The result of these keys for one peer. */
  readonly config: Pick<Config, 'trunks' | 'log'>;
  /** The keys of the settings that the simulation does not use, such as `rules.file`. */
  readonly ignoredKeys: readonly string[];
}

/**
 * @param settings YAML text, or the equivalent object
 * @throws {Error} with a line for each mistake
 */
export function readSettings(settings: string | object): SimulatedSettings {
  const isText = typeof settings === 'string';
  const text = isText ? settings : JSON.stringify(settings);
  let keys: ConfigKeys = {};
  let ignoredKeys: readonly string[] = [];
  const result = parseConfig(text, 'settings', machine, (content) => {
    const { usable, ignoredKeys: ignored } = siteSettings(content, unsimulatedKeys);
    if (!isRecord(usable) || settings instanceof Uint8Array)
      throw new TypeError(
        "settings must be YAML text or an object; read a file with readFileSync(path, 'utf8')",
      );
    ignoredKeys = ignored;
    keys = forSimulation(withSecrets(usable, [plainJsonSchema()]) as Group, content as Group);
    return isRecord(keys.sip) ? simulatedKeys('p1', '127.0.0.1', keys) : keys;
  });
  if (result.ok) return { keys, config: result.config, ignoredKeys };
  const problems = result.problems.map((it) => (isText ? it : { ...it, line: 0 }));
  throw new Error(problems.map(formatProblem).join('\n'));
}

/** @param site the complete settings, with the keys of the site's hosts */
function forSimulation(usable: Group, site: Group): ConfigKeys {
  const defaults = {
    application: { kind: 'embedded', module: 'demo' },
    sip: { protection: { requestsPerSecond: 0 } },
  };
  const { trunks } = usable;
  const { publicAddress, aliases = [] } = isRecord(site['sip']) ? site['sip'] : {};
  // Requests may name the cluster by its production address.
  const hasAlias = typeof publicAddress === 'string' && Array.isArray(aliases);
  return mergeLayers(defaults, usable, {
    ...(hasAlias && { sip: { aliases: [...(aliases as unknown[]), publicAddress] } }),
    // The simulated network has only UDP.
    ...(Array.isArray(trunks) && { trunks: trunks.map(overUdp) }),
  });
}

/** Returns a copy whose secrets are plain text. Files are not read, because they belong to the production hosts. */
function withSecrets(value: unknown, schemas: readonly JsonSchema[]): unknown {
  if (Array.isArray(value))
    return value.map((inner, at) => withSecrets(inner, schemasBelow(schemas, at)));
  if (!isRecord(value)) return value;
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
