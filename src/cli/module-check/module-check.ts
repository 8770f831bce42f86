import { existsSync, globSync, readFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import type { Config } from '../../host/config/index.ts';
import { defaultConfigFile } from '../admin-target.ts';
import type { CliOutput } from '../output.ts';
import { routingScript, type ModuleKind } from './module-kinds.ts';
import { linkFailure, loaderOption, topLevelFailure } from './trial-load.ts';

/*
 * Checks whether a peer could load an application module or a routing script. An error in the module's files fails the
 * check. Most failures of its top-level code are only warnings, because that code may need the environment, the user or
 * the network of the service. The check never calls an exported function.
 */

/**
 * Prints what it finds, and returns false if the module cannot be loaded.
 *
 * @param file the configuration file
 * @param runsTopLevel whether to run the top-level code after the files have passed
 */
export async function checkModule(
  file: string,
  moduleKind: ModuleKind,
  module: string,
  runsTopLevel: boolean,
  out: Pick<CliOutput, 'err'>,
): Promise<boolean> {
  const subject = `the ${moduleKind.name} ${module}`;
  const warn = (text: string): true => {
    out.err(`${file}: warning: ${subject} was not fully checked: ${text}\n`);
    return true;
  };
  const failure =
    (await linkFailure(module, moduleKind.requiredExport)) ??
    (runsTopLevel ? await topLevelFailure(module, moduleKind) : undefined);
  if (failure === undefined) return true;
  const { kind, text } = failure;
  const folder = dirname(resolve(file));
  if (kind === 'unknown') return warn(text);
  if (hasServiceLoader(folder))
    return warn(`${text}; repeat the check with the Node options of sailring.service`);
  if (kind === 'missing' && existsSync(module) && mayBeOnHost(text, folder, module))
    return warn(`${text}; install it on the host, and check the installed configuration there`);
  const remedy = kind === 'missing' ? remedyForMissing(text) : 'correct it';
  const hasRemedy = kind === 'invalid' && text.includes('; ');
  out.err(
    `${file}: error: ${subject} cannot be loaded: ${hasRemedy ? text : `${text}; ${remedy}`}\n`,
  );
  return false;
}

/** Checks the routing script of a configuration like {@link checkModule}, if it has one. */
export async function checkScript(
  file: string,
  { rules: { script } }: Config,
  runsTopLevel: boolean,
  out: Pick<CliOutput, 'err'>,
): Promise<boolean> {
  return script === undefined || checkModule(file, routingScript, script, runsTopLevel, out);
}

/** Node's message says "package" for a name, and "module" for a path. */
function remedyForMissing(message: string): string {
  return message.includes('Cannot find module')
    ? 'check the path, which must end in .ts for a TypeScript file, or write "import type" for types'
    : 'install it, or write "import type" for types';
}

/** Whether there is a sign that the peer will run in another place, which has the import that Node's message names. */
function mayBeOnHost(message: string, folder: string, module: string): boolean {
  if (folder === dirname(defaultConfigFile)) return false;
  // A host's folder from `sailring init` is copied over the files that the host already has.
  if (existsSync(join(folder, 'install.sh'))) return true;
  const [, kind, name = '', importer = ''] =
    /(package|module) '(.+)' imported from (.+)/u.exec(message) ?? [];
  // An importer that contains the whole path has asked for an absolute one.
  if (kind === 'module') return textOf(importer).includes(name);
  for (let above = dirname(module); ; above = dirname(above)) {
    if (textOf(join(above, 'package.json')).includes(`"${name}":`)) return true;
    if (above === dirname(above)) return false;
  }
}

/** Whether the systemd unit lets Node load files that it otherwise rejects, such as TypeScript with enums. */
function hasServiceLoader(folder: string): boolean {
  const installed = globSync('/etc/systemd/system/sailring.service{,.d/*.conf}');
  const units = [join(folder, 'sailring.service'), ...installed];
  return (
    !loaderOption.test(process.env['NODE_OPTIONS'] ?? '') &&
    units.some((unit) => loaderOption.test(textOf(unit)))
  );
}

function textOf(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}
