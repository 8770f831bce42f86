import { extname, resolve } from 'node:path';
import { decodeFile } from '../../base/file-text.ts';
import { FileTooLargeError } from './bounded-file.ts';
import { configLimits } from './limits.ts';
import { unsetVariableError, type ConfigError, type KeyPath } from './problem.ts';
import type { SecretSource } from './values.ts';

/** The host name, environment and files that a configuration can refer to. Tests supply their own. */
export interface ConfigWorld {
  readonly hostname: string;
  readonly env: Readonly<Record<string, string | undefined>>;
  /**
   * Returns the content of a file, or undefined when it cannot be read.
   * @throws {FileTooLargeError} if the implementation stops reading at `bytesMax`
   */
  readFile(path: string, bytesMax: number): Uint8Array | undefined;
}

export type LimitedRead =
  | { readonly kind: 'content'; readonly bytes: Uint8Array }
  | { readonly kind: 'unreadable' }
  /** The file exceeds its size limit. `excess` is the part of the error message that follows the file's name. */
  | { readonly kind: 'too-large'; readonly excess: string };

export function readLimited(world: ConfigWorld, path: string, bytesMax: number): LimitedRead {
  const excess = `is larger than ${bytesMax} bytes`;
  try {
    const bytes = world.readFile(path, bytesMax);
    if (bytes === undefined) return { kind: 'unreadable' };
    return bytes.length > bytesMax ? { kind: 'too-large', excess } : { kind: 'content', bytes };
  } catch (error) {
    if (!(error instanceof FileTooLargeError)) throw error;
    const size = error.sizeBytes === undefined ? '' : ` (it has ${error.sizeBytes})`;
    return { kind: 'too-large', excess: `${excess}${size}` };
  }
}

export const moduleExtensions: readonly string[] = ['.js', '.mjs', '.ts', '.mts'];

/** Reads the secrets and checks the files that a configuration refers to, and collects the errors. */
export class Resolver {
  readonly errors: ConfigError[] = [];
  readonly world: ConfigWorld;
  readonly #directory: string;

  /** @param directory the base of relative paths */
  constructor(directory: string, world: ConfigWorld) {
    this.#directory = directory;
    this.world = world;
  }

  absolute(file: string): string {
    return resolve(this.#directory, file);
  }

  /** @param form whether a file holds text, which is converted to UTF-8, or arbitrary bytes */
  secret(path: KeyPath, source: SecretSource, form: 'text' | 'bytes' = 'text'): Buffer | undefined {
    if (typeof source === 'string') return Buffer.from(source, 'utf8');
    if ('env' in source) {
      const value = this.world.env[source.env];
      if (typeof value === 'string') return Buffer.from(value, 'utf8');
      this.errors.push(unsetVariableError(path, source.env));
      return undefined;
    }
    const at = [...path, 'file'];
    const { secretFileBytesMax } = configLimits;
    const content =
      form === 'bytes'
        ? this.#bytes(at, source.file, secretFileBytesMax)
        : this.text(at, source.file, secretFileBytesMax);
    return content === undefined ? undefined : Buffer.from(withoutLineEnd(Buffer.from(content)));
  }

  /** Reads and decodes a file with secrets. No error quotes its content. */
  text(path: KeyPath, file: string, bytesMax: number): string | undefined {
    const bytes = this.#bytes(path, file, bytesMax);
    if (bytes === undefined) return undefined;
    const decoded = decodeFile(bytes);
    if (decoded.ok) return decoded.text;
    this.reject(path, `${file}: ${decoded.problem.message}`, decoded.problem.remedy);
    return undefined;
  }

  /** Reads the optional `password` of the section at `path`. */
  password(path: KeyPath, source: SecretSource | undefined): { password?: string } {
    const bytes = source && this.secret([...path, 'password'], source);
    return bytes === undefined ? {} : { password: bytes.toString() };
  }

  /** Checks that each PEM file of the section at `path` can be read, and returns the absolute paths. */
  pemFiles<Files extends Readonly<Record<string, string>>>(path: KeyPath, files: Files): Files {
    const entries = Object.entries(files).map(([name, file]) => {
      const read = this.#read([...path, name], file, configLimits.pemFileBytesMax);
      if (read.kind === 'too-large')
        this.reject([...path, name], `${file} ${read.excess}`, 'use a PEM file');
      return [name, this.absolute(file)];
    });
    return Object.fromEntries(entries) as Files;
  }

  /** Checks that a file has one of the `known` extensions and is readable, and returns its absolute path. */
  fileOfType(path: KeyPath, file: string, known: readonly string[]): string {
    const extension = extname(file).toLowerCase();
    if (moduleExtensions.includes(extension) && !file.endsWith(extension))
      this.reject(
        path,
        `Node loads ${file} only with an extension in lower case`,
        'rename the file',
      );
    if (known.includes(extension)) {
      // Only check that the file can be read. The code that later loads the file applies its own size limit.
      this.#read(path, file, 0);
      return this.absolute(file);
    }
    this.reject(
      path,
      `${file} has an unknown extension`,
      `use a file that ends in ${known.join(', ')}`,
    );
    return file;
  }

  reject(path: KeyPath, message: string, remedy: string): void {
    this.errors.push({ path, at: 'value', message, remedy });
  }

  #bytes(path: KeyPath, file: string, bytesMax: number): Uint8Array | undefined {
    const read = this.#read(path, file, bytesMax);
    if (read.kind === 'too-large')
      this.reject(path, `${file} ${read.excess}`, 'use a file that contains only the secret');
    return read.kind === 'content' ? read.bytes : undefined;
  }

  #read(path: KeyPath, file: string, bytesMax: number): LimitedRead {
    const absolute = this.absolute(file);
    const read = readLimited(this.world, absolute, bytesMax);
    if (read.kind === 'unreadable')
      this.reject(
        path,
        `cannot read ${absolute}`,
        "check the file's permissions and its path, which is relative to the configuration file",
      );
    return read;
  }
}

function withoutLineEnd(content: Uint8Array): Uint8Array {
  let end = content.length;
  if (content[end - 1] === 0x0a) end--;
  if (content[end - 1] === 0x0d) end--;
  return content.subarray(0, end);
}
