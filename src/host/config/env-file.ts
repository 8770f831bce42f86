import { dirname, resolve } from 'node:path';
import { parse } from 'dotenv';
import { isRecord } from '../../base/is-record.ts';
import { configLimits } from './limits.ts';
import { type ConfigWorld, Resolver } from './resolve.ts';

/*
 * `application.envFile` adds variables to the environment, for the module and for `{ env: NAME }` in the configuration.
 * As with Node's own `--env-file`, a variable that is already set keeps its value.
 */

/** The file as it was read. A reload compares a list as one value, so it reports an edited file under its own key. */
export type EnvFile = readonly [path: string, text: string];

/** The variables that {@link loadEnvFile} has added to this process. A reload must take them from the file again. */
const loadedNames = new Set<string>();

export function resolveEnvFile(file: string, resolver: Resolver): EnvFile {
  const text = resolver.text(['application', 'envFile'], file, configLimits.envFileBytesMax);
  return [resolver.absolute(file), text ?? ''];
}

/**
 * Returns the resolver for a configuration that has not been validated yet, with the variables of its `envFile`. The
 * resolver has an error if that file cannot be read.
 *
 * @param fileName the configuration file, at whose folder relative paths start
 */
export function resolverOf(content: unknown, fileName: string, world: ConfigWorld): Resolver {
  const folder = dirname(resolve(fileName));
  const application = isRecord(content) ? content['application'] : undefined;
  const file = isRecord(application) ? application['envFile'] : undefined;
  if (typeof file !== 'string' || file === '') return new Resolver(folder, world);
  const env = { ...world.env };
  if (world.env === process.env) for (const name of loadedNames) Reflect.deleteProperty(env, name);
  const resolver = new Resolver(folder, { ...world, env });
  addVariables(resolveEnvFile(file, resolver), env);
  return resolver;
}

/** Adds the variables to the environment of this process, before it imports the module. */
export function loadEnvFile({
  envFile,
}: {
  readonly kind: string;
  readonly envFile?: EnvFile;
}): void {
  if (envFile === undefined) return;
  for (const name of variablesIn(envFile[1]).keys())
    if (process.env[name] === undefined) loadedNames.add(name);
  addVariables(envFile, process.env);
}

function addVariables([, text]: EnvFile, env: NodeJS.ProcessEnv): void {
  for (const [name, value] of variablesIn(text)) env[name] ??= value;
}

/** Node's `--env-file`, with which a module's tests read the file, does not expand `\r`, so it stays as typed here too. */
export function variablesIn(text: string): ReadonlyMap<string, string> {
  const variables = Object.entries(parse(text, { fast: true }));
  return new Map(variables.map(([name, value]) => [name, value.replaceAll('\r', '\\r')]));
}
