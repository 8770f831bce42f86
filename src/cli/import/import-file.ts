import { randomBytes } from 'node:crypto';
import { existsSync, writeFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { dirname, join, resolve, sep } from 'node:path';
import { FileTooLargeError, readBoundedFileSync } from '../../host/config/bounded-file.ts';
import { cliLimits } from '../limits.ts';
import { configLimits } from '../../host/config/limits.ts';
import { decodeXml } from '../../protocol/dcr/index.ts';
import { dcrLimits } from '../../protocol/dcr/limits.ts';
import { formatProblem, parseConfig } from '../../host/config/index.ts';
import { printError, type CliOutput } from '../output.ts';
import { binaryFileError, readDispatcherFile } from './dispatcher/formats.ts';
import { type DispatcherOptions, translateDispatcher } from './dispatcher/translation.ts';
import { type PeerFile, stampKeyFile } from './peer-file.ts';
import type { Remark } from './remark.ts';
import { type Translation, translate, translateProblems } from './translation.ts';

/*
 * `sailring import` converts the configuration of a Restcomm (Mobicents) load balancer into a peer's configuration.
 * `dispatcher/` does the same for Kamailio's `dispatcher.list` and for dumps of its `dispatcher` table.
 *
 * Both Restcomm formats, `lb.properties` and `lb-configuration.xml`, are parsed into a flat list of settings with common
 * names. `peer-file.ts` turns the settings into YAML lines, each of which remembers the setting that it came from.
 * `keys.ts` reports for every input key whether it was imported, replaced or ignored, so that no setting is lost
 * silently.
 *
 * The generated YAML passes the normal configuration parser before any file is written. If it is invalid, the errors
 * are reported at the lines of the input file and nothing is written. The report does not repeat the values of
 * settings, because they may be passwords.
 */

export interface ImportOptions extends DispatcherOptions {
  /** The file to write, or undefined for standard output. */
  readonly output?: string | undefined;
}

/**
 * Converts `file` and prints a line on standard error for each of its keys.
 *
 * @returns the exit code: 0, or 1 after errors were printed
 */
export function importFile(file: string, options: ImportOptions, out: CliOutput): number {
  const { output } = options;
  // The destination of standard output is unknown, so the configuration refers to its other files by absolute path.
  const folder = output === undefined ? process.cwd() : dirname(resolve(output));
  if (output !== undefined && resolve(output) === resolve(file)) {
    printError(out, `--output would overwrite ${file}; choose another name`);
    return 1;
  }
  const translation = translated(file, output === undefined ? join(folder, sep) : '', options, out);
  if (translation === undefined) return 1;
  const text = textOf(translation.file);
  try {
    const written = writeBeside(translation.file, folder);
    if (output !== undefined) {
      writeFileSync(output, text);
      written.push(output);
    }
    for (const remark of translation.report) out.err(`${formatRemark(file, remark)}\n`);
    for (const name of written) out.err(`${name}: written\n`);
  } catch (error) {
    printError(out, error instanceof Error ? error.message : String(error));
    return 1;
  }
  if (output === undefined) out.out(text);
  return 0;
}

/** Reads, converts and validates the file. On failure it prints the errors and returns undefined. */
function translated(
  file: string,
  folder: string,
  options: DispatcherOptions,
  out: CliOutput,
): Extract<Translation, { ok: true }> | undefined {
  const content = readText(file, out);
  if (content === undefined) return undefined;
  const rows = readDispatcherFile(file, content);
  if (rows === undefined && (options.address ?? options.algorithm) !== undefined) {
    printError(
      out,
      `${file} contains no dispatcher destination such as "1 sip:192.0.2.21:5060"; --address and --algorithm apply only to those`,
    );
    return undefined;
  }
  const translation =
    rows === undefined ? translate(content, folder) : translateDispatcher(rows, folder, options);
  const faults = translation.ok ? check(translation.file) : translation.faults;
  for (const { line, text } of faults.slice(0, configLimits.problemsMax))
    out.err(`${formatRemark(file, { line, text: `error: ${text}` })}\n`);
  return translation.ok && faults.length === 0 ? translation : undefined;
}

/** Reads and decodes the file. On failure it prints the error and returns undefined. */
function readText(file: string, out: CliOutput): string | undefined {
  let bytes: Buffer;
  try {
    bytes = readBoundedFileSync(file, configLimits.fileBytesMax);
  } catch (error) {
    const reason = (error as Error).message;
    const remedy =
      error instanceof FileTooLargeError
        ? 'if it is a database dump, export only the table dispatcher'
        : 'name an lb.properties, lb-configuration.xml or dispatcher.list';
    printError(out, `${file} cannot be read: ${reason}; ${remedy}`);
    return undefined;
  }
  const binaryError = binaryFileError(bytes);
  if (binaryError !== undefined) {
    out.err(`${file}: error: ${binaryError}\n`);
    return undefined;
  }
  // A file without an XML declaration is decoded like any other file.
  const decoded = decodeXml(bytes);
  if (!decoded.ok) {
    out.err(`${formatProblem({ file, ...decoded.problem })}\n`);
    return undefined;
  }
  return decoded.text;
}

function textOf({ lines }: PeerFile): string {
  return lines.map(({ text }) => `${text}\n`).join('');
}

/** Validates the generated configuration as `sailring check` would, without writing any file. */
function check(file: PeerFile): readonly Remark[] {
  const result = parseConfig(textOf(file), 'peer.yaml', {
    hostname: hostname(),
    env: {},
    readFile: () => Buffer.from(newSecret()),
  });
  return result.ok ? [] : translateProblems(file, result.problems);
}

/** Writes the rule file and the stamp key unless they exist, and returns the paths that it wrote. */
function writeBeside({ rules, needsStampKey }: PeerFile, folder: string): string[] {
  const written: string[] = [];
  const write = (name: string, content: string, mode: number): void => {
    const path = join(folder, name);
    if (existsSync(path)) return;
    writeFileSync(path, content, { mode, flag: 'wx' });
    written.push(path);
  };
  if (rules !== undefined) {
    const path = join(folder, rules.name);
    if (
      existsSync(path) &&
      readBoundedFileSync(path, dcrLimits.fileBytesMax).toString() !== rules.content
    )
      throw new Error(`${path} already exists with different rules; move or delete it`);
    write(rules.name, rules.content, 0o644);
  }
  if (needsStampKey) write(stampKeyFile, newSecret(), 0o600);
  return written;
}

function newSecret(): string {
  return `${randomBytes(32).toString('base64')}\n`;
}

/** Formats a remark as one short line, whatever the key in it contains. */
function formatRemark(file: string, { line, text }: Remark): string {
  const half = cliLimits.importLineCharactersMax / 2;
  const short = text.length > 2 * half ? `${text.slice(0, half)}…${text.slice(1 - half)}` : text;
  return `${line === 0 ? file : `${file}:${line}`}: ${short.replaceAll(/\p{Cc}+/gu, ' ')}`;
}
