import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';

/** Imports a file of the checkout in the current directory, which need not be the checkout of this tool. */
export function fromCheckout<Module>(path: string): Promise<Module> {
  return import(pathToFileURL(resolve(path)).href) as Promise<Module>;
}
