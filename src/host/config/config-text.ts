import { hostname } from 'node:os';
import { resolve } from 'node:path';
import { env } from 'node:process';
import { FileTooLargeError, readBoundedFileSync } from './bounded-file.ts';
import { configLimits } from './limits.ts';
import type { Problem } from './problem.ts';
import { type ConfigWorld, readLimited } from './resolve.ts';
import { decodeYaml } from './yaml-text.ts';

/* Reads the text of a configuration file. This needs no schema, which the commands for a running peer do not load. */

export const machine: ConfigWorld = {
  hostname: hostname(),
  env,
  readFile(path, bytesMax) {
    try {
      return readBoundedFileSync(path, bytesMax);
    } catch (error) {
      if (error instanceof FileTooLargeError) throw error;
      // The error code is dropped. The caller reports the unreadable file's path and the configuration line that refers
      // to the file, which helps the operator more.
      return undefined;
    }
  },
};

/** Reads and decodes a configuration file without parsing it. */
export function readConfigText(path: string, world: ConfigWorld): ReturnType<typeof decodeYaml> {
  const read = readLimited(world, resolve(path), configLimits.fileBytesMax);
  if (read.kind === 'unreadable')
    return fileFailure(path, 'the file cannot be read', 'correct the path or its permissions');
  if (read.kind === 'too-large')
    return fileFailure(
      path,
      `the file ${read.excess}`,
      'check that this is the configuration file',
    );
  return decodeYaml(read.bytes, path);
}

/** Returns an error that concerns the whole file. */
export function fileFailure(
  file: string,
  message: string,
  remedy: string,
): { ok: false; problem: Problem } {
  return { ok: false, problem: { file, line: 1, column: 1, message, remedy } };
}
