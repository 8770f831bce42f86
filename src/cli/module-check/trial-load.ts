import { spawn } from 'node:child_process';
import type { Readable } from 'node:stream';
import { pathToFileURL } from 'node:url';
import { audioLibraryOption } from '../../host/io/application/audio-library.ts';
import { cliLimits } from '../limits.ts';
import { confinedImport, type TopLevelOutcome } from './confined-import.ts';
import type { ModuleKind } from './module-kinds.ts';

/* Loads an application module or a routing script in child processes, so that it can neither block nor end the command. */

export interface LoadFailure {
  /** The kind is `unknown` if the attempt has failed for a reason that may not exist on the module's host. */
  readonly kind: 'invalid' | 'missing' | 'unknown';
  readonly text: string;
  /** The lines in which Node shows the file and the code of a syntax error. */
  readonly excerpt?: string | undefined;
}

/**
 * Parses and links a module with its static imports, and runs none of their code. Node links the whole graph before it
 * evaluates the first import, and that import ends the process.
 */
export async function linkFailure(
  module: string,
  requiredExport = '',
): Promise<LoadFailure | undefined> {
  const script = `import 'data:text/javascript,process.exit(0)'; import { ${requiredExport} } from ${urlLiteral(module)};`;
  const { code, output } = await runNode([], script, 2);
  return code === 0 ? undefined : failureOf(output, code, requiredExport);
}

function failureOf(output: string, code: number | null, requiredExport: string): LoadFailure {
  // Node prints the position of a syntax error, but does not put it into the error object.
  const [, name, reason] = /^(SyntaxError|\w*Error \[ERR_\w+\]): (.*)/mu.exec(output) ?? [];
  if (name === undefined || reason === undefined)
    return { kind: 'unknown', text: /^\w*Error\b.*/mu.exec(output)?.[0] ?? `Node ${ending(code)}` };
  if (name.includes('ERR_MODULE_NOT_FOUND')) return { kind: 'missing', text: reason };
  const line = /^(?:file:\/\/)?(\/.*:\d+)$/mu.exec(output)?.[1];
  const place = line === undefined ? '' : ` (${line})`;
  if (place.includes('[eval')) return { kind: 'invalid', text: `it exports no ${requiredExport}` };
  const excerpt = /^(?:file:\/\/)?\/.*:\d+\n(?:.*\n)*?(?=\n*SyntaxError)/mu.exec(output)?.[0];
  return { kind: 'invalid', text: reason + place, excerpt };
}

async function runTopLevel(module: string): Promise<TopLevelOutcome> {
  const script = `await (${confinedImport.toString()})(() => import(${urlLiteral(module)}));`;
  const { code, output } = await runNode(['--permission', '--allow-fs-read=*'], script, 3);
  try {
    return JSON.parse(output) as TopLevelOutcome;
  } catch {
    return { cause: ending(code) };
  }
}

/** Runs a module's top-level code, as far as that is possible without side effects. */
export async function topLevelFailure(
  module: string,
  kind: ModuleKind,
): Promise<LoadFailure | undefined> {
  const outcome = await runTopLevel(module);
  const { cause, isDefect } = outcome.types === undefined ? outcome : judgeExports(outcome, kind);
  if (cause === undefined) return undefined;
  const text = `its top-level code ${cause}`;
  return isDefect === true
    ? { kind: 'invalid', text }
    : { kind: 'unknown', text: `${text}; the peer starts only if that code succeeds on its host` };
}

/** The value of an export may depend on a variable, or be undefined after a caught denial of the check. Its name cannot. */
function judgeExports(
  { types = {}, hasReadVariable }: TopLevelOutcome,
  { exportFault }: ModuleKind,
): TopLevelOutcome {
  const onHost = Object.entries(types).map(([name, type]): [string, string] => [
    name,
    hasReadVariable === true || type === 'undefined' ? 'function' : type,
  ]);
  const defect = exportFault(Object.fromEntries(onHost));
  const cause = defect ?? exportFault(types);
  return cause === undefined ? {} : { cause, isDefect: defect !== undefined };
}

function urlLiteral(path: string): string {
  return JSON.stringify(pathToFileURL(path).href);
}

function ending(code: number | null): string {
  return code === null
    ? `has not finished within ${cliLimits.moduleCheckMs / 1_000} s`
    : `exits with code ${code}`;
}

/** Matches the options of Node that change which modules it can load. */
export const loaderOption =
  /--(?:import|require|loader|conditions|preserve-symlinks|experimental-(?:loader|transform-types|\w+-modules))\b/u;

/** Runs a script, and returns what it has written to one descriptor. */
function runNode(
  options: readonly string[],
  script: string,
  descriptor: number,
): Promise<{ code: number | null; output: string }> {
  const inherited = process.execArgv.filter((word, at, all) => {
    const option = word.startsWith('-') ? word : (all[at - 1] ?? '');
    return loaderOption.test(option);
  });
  const args = [
    ...inherited,
    audioLibraryOption(),
    ...options,
    '--input-type=module',
    '--eval',
    script,
  ];
  const child = spawn(process.execPath, args, {
    stdio: [0, 1, 2, 3].map((each) => (each === descriptor ? 'pipe' : 'ignore')),
    env: { ...process.env, FORCE_COLOR: '0' },
    timeout: cliLimits.moduleCheckMs,
    killSignal: 'SIGKILL',
  });
  let output = '';
  const stream = child.stdio[descriptor] as Readable;
  stream.setEncoding('utf8').on('data', (text: string) => (output += text));
  return new Promise((resolve) => {
    child.on('error', (error) => resolve({ code: 1, output: String(error) }));
    child.on('close', (code) => resolve({ code, output }));
  });
}
