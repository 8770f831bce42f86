import { realpath } from 'node:fs/promises';
import { pathToFileURL } from 'node:url';
import { importUserCode } from '../../../io/application/load-module.ts';
import { relativeFilesDigest } from '../../../io/application/module-version.ts';
import { exportFault, exportTypesOf } from '../exports.ts';
import type { RoutingScript } from '../interface.ts';
import { scriptLimits } from '../limits.ts';
import { digestOfFiles, withOwnImports } from './own-imports.ts';
import { withinTime } from './within-time.ts';

export interface LoadedScript {
  readonly script: RoutingScript;
  /** The path without symbolic links. */
  readonly file: string;
  /** The {@link relativeFilesDigest}, which `doctor` can compute without running the script. */
  readonly digest: string;
  /** The files that its import has loaded by relative paths, also by computed ones, and one digest of them all. */
  readonly imports: readonly string[];
  readonly importsDigest: string;
}

let loadCount = 0;

/**
 * Imports a routing script. Rejects with a message for the operator if the file is no such script.
 *
 * @param discard gets a script whose top-level code has run in vain, even if that code ends after the time limit
 * @param running returned as it is if the file has the same path, and it and its own imports have the same content
 */
export async function loadScript(
  path: string,
  discard: (script: RoutingScript) => void,
  running?: LoadedScript,
): Promise<LoadedScript> {
  const subject = `The routing script ${path}`;
  // Node remembers the target of a symbolic link for the life of the process.
  const file = await realpath(path);
  const { digest } = await relativeFilesDigest(file);
  const isSame = digest === running?.digest && file === running.file;
  if (isSame && (await digestOfFiles(running.imports)) === running.importsDigest) return running;
  const url = pathToFileURL(file);
  // A script that returns after a rollback must not be the instance that has been closed.
  url.searchParams.set('load', String(++loadCount));
  const imported = withOwnImports<RoutingScript>(url, () => importUserCode(subject, file, url));
  try {
    const { loadMs } = scriptLimits;
    const late = `${subject} has not loaded within ${loadMs / 1_000} s; check what its top-level code awaits, or connect at the first request`;
    const { script, imports } = await withinTime(imported, loadMs, late);
    const fault = exportFault(exportTypesOf(script));
    if (fault !== undefined) throw new Error(`${subject} ${fault}`);
    return { script, file, digest, imports, importsDigest: await digestOfFiles(imports) };
  } catch (error) {
    imported.then(
      ({ script }) => discard(script),
      () => undefined,
    );
    throw error;
  }
}
