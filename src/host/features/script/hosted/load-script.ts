import { hash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { pathToFileURL } from 'node:url';
import type { RoutingScript } from '../interface.ts';

export interface LoadedScript {
  readonly script: RoutingScript;
  /** The hash of the file's content. */
  readonly digest: string;
}

let loadCount = 0;

/**
 * Imports a routing script. Rejects with a message for the operator if the file is no such script.
 * @param running returned as it is if the file has the same content
 */
export async function loadScript(file: string, running?: LoadedScript): Promise<LoadedScript> {
  const digest = hash('sha256', await readFile(file));
  if (digest === running?.digest) return running;
  const url = pathToFileURL(file);
  // A script that returns after a rollback must not be the instance that has been closed.
  url.searchParams.set('load', String(++loadCount));
  const script = (await import(url.href).catch((error: unknown) => {
    throw new Error(`${file}: the routing script cannot be loaded: ${String(error)}`);
  })) as RoutingScript;
  if (typeof script.sip !== 'function' && typeof script.http !== 'function')
    throw new Error(
      `${file}: the module is no routing script; it must export the function sip or http`,
    );
  return { script, digest };
}
