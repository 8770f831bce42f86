import { createHash } from 'node:crypto';
import { extname, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { lenientText, type FileText } from '../../../base/file-text.ts';
import { FileTooLargeError, readBoundedFile } from '../../config/bounded-file.ts';
import { dcrLimits } from '../../../protocol/dcr/limits.ts';
import {
  compileRules,
  createPluginRules,
  declaredEncoding,
  decodeXml,
  fileError,
  isRulePlugin,
  parseRules,
} from '../../../protocol/dcr/index.ts';
import type {
  OnPluginFault,
  RuleDocument,
  RuleError,
  Rules,
  RuleTools,
} from '../../../protocol/dcr/index.ts';

/** The compiled rules of a file with the digest of its bytes, or all errors of the file. */
export type LoadedRules =
  | {
      readonly ok: true;
      readonly rules: Rules;
      /** The parsed XML. Undefined for a plug-in. */
      readonly document: RuleDocument | undefined;
      /**
       * The number of top-level rules in the SIP section; `httpRules` counts the HTTP section. Both are 0 for a
       * plug-in.
       */
      readonly sipRules: number;
      readonly httpRules: number;
      /** The {@link rulesDigest} of the file. */
      readonly digest: string;
      /** The {@link rulesText} of an XML file, or the source of a plug-in. */
      readonly text: string;
      /** Warnings about rules that are valid but probably not what the author meant. */
      readonly warnings: readonly RuleError[];
    }
  | { readonly ok: false; readonly errors: readonly RuleError[] };

const moduleExtensions: ReadonlySet<string> = new Set(['.js', '.mjs', '.ts', '.mts']);

/** Returns whether {@link loadRules} runs the file as a plug-in instead of reading it as XML. */
export function isPluginFile(file: string): boolean {
  return moduleExtensions.has(extname(file).toLowerCase());
}

/**
 * Loads rules from a file. A module (`.js`, `.mjs`, `.ts`, `.mts`) is a plug-in, and any other file is XML. The promise
 * never rejects, so a caller can keep its old rules when the result has errors. A module is imported again when its
 * bytes have changed, but its own imports stay cached.
 * @param onPluginFault called for each request for which the plug-in fails to return a routing key
 */
export async function loadRules(
  file: string,
  tools: RuleTools,
  onPluginFault: OnPluginFault,
): Promise<LoadedRules> {
  let bytes: Buffer;
  try {
    bytes = await readBoundedFile(file, dcrLimits.fileBytesMax);
  } catch (error) {
    if (error instanceof FileTooLargeError) {
      const size = error.sizeBytes ?? `more than ${error.bytesMax}`;
      return failure(file, `the file has ${size} bytes; at most ${error.bytesMax} are allowed`);
    }
    return failure(file, `the file cannot be read: ${messageOf(error)}`);
  }
  if (isPluginFile(file)) {
    return loadPlugin(file, bytes, tools, onPluginFault);
  }
  return readRules(bytes, file, tools);
}

/**
 * Compiles the bytes of an XML rule file.
 * @param name the file name shown in messages
 */
export function readRules(bytes: Uint8Array, name: string, tools: RuleTools): LoadedRules {
  const parsed = parseRules(bytes, name);
  if (!parsed.ok) return parsed;
  const { document, warnings } = parsed;
  const stored = rulesText(bytes);
  return {
    ok: true,
    rules: compileRules(document, tools),
    document,
    sipRules: document.sip.length,
    httpRules: document.http.length,
    digest: rulesDigest(bytes),
    text: stored.ok ? stored.text : '',
    warnings,
  };
}

/**
 * Converts an XML rule file to the UTF-8 text that the cluster state stores. The text keeps the byte order mark, so that
 * it has the same digest as a UTF-8 file.
 */
export function rulesText(bytes: Uint8Array): FileText {
  const decoded = decodeXml(bytes);
  if (!decoded.ok) return decoded;
  const text = (decoded.hasByteOrderMark ? '\ufeff' : '') + decoded.text;
  const declared = declaredEncoding(text) ?? 'UTF-8';
  return { ...decoded, text: isUtf8Name(declared) ? text : text.replace(declared, 'UTF-8') };
}

/**
 * Compiles rules from the text that the cluster state stores.
 * @param name the name shown in messages
 */
export function readRulesText(text: string, name: string, tools: RuleTools): LoadedRules {
  const declared = declaredEncoding(text) ?? 'UTF-8';
  if (!isUtf8Name(declared)) {
    return failure(name, `the text is sent as UTF-8, but declares ${declared}; convert it`);
  }
  if (text.includes('\ufffd'))
    return failure(name, 'the file contains bytes that are not UTF-8; convert it');
  // The cluster state stores the body of `PUT /rules` unchanged, so it can hold ASCII text in UTF-16 without a mark.
  const isWide = /^(?:[^\0]\0)+$|^(?:\0[^\0])+$/u.test(text);
  const read = readRules(Buffer.from(isWide ? text.replaceAll('\0', '') : text), name, tools);
  return read.ok && isWide ? { ...read, digest: rulesDigest(Buffer.from(text)) } : read;
}

function isUtf8Name(encoding: string): boolean {
  return encoding.toUpperCase() === 'UTF-8';
}

/** Returns the SHA-256 of a rule file in base64url. Peers compare digests to detect different rules. */
export function rulesDigest(bytes: Uint8Array): string {
  return createHash('sha256').update(bytes).digest('base64url');
}

async function loadPlugin(
  file: string,
  bytes: Buffer,
  tools: RuleTools,
  onPluginFault: OnPluginFault,
): Promise<LoadedRules> {
  if (!moduleExtensions.has(extname(file)))
    return failure(
      file,
      'Node loads a module only with an extension in lower case; rename the file',
    );
  const url = pathToFileURL(resolve(file));
  const digest = rulesDigest(bytes);
  url.searchParams.set('digest', digest);
  let module: unknown;
  try {
    module = await import(url.href);
  } catch (error) {
    return failure(file, `the module cannot be loaded: ${messageOf(error)}`);
  }
  if (!isRulePlugin(module)) {
    return failure(
      file,
      'the module is not a rule plug-in; it must export sipKey, httpKey, sipPool or httpPool; a routing script belongs in rules.script, and its test cases need "decision"',
    );
  }
  const rules = createPluginRules(module, tools, onPluginFault);
  return {
    ok: true,
    rules,
    document: undefined,
    sipRules: 0,
    httpRules: 0,
    digest,
    text: lenientText(bytes),
    warnings: [],
  };
}

function failure(file: string, text: string): LoadedRules {
  return { ok: false, errors: [fileError(file, text)] };
}

function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : 'unknown error';
}
