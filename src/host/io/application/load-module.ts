import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { CreateApplication } from '../../../sessions/module/interface.ts';

/** Imports an application module, and returns its `createApplication`. */
export async function loadModule(path: string): Promise<CreateApplication> {
  const url = pathToFileURL(resolve(path)).href;
  let loaded: unknown;
  try {
    loaded = await import(url);
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    throw new Error(
      `The application module ${path} cannot be loaded: ${reason}${adviceOn(path, reason)}`,
      { cause },
    );
  }
  const create: unknown =
    typeof loaded === 'object' && loaded !== null && 'createApplication' in loaded
      ? loaded.createApplication
      : undefined;
  if (typeof create !== 'function') {
    throw new Error(`The application module ${path} exports no function createApplication`);
  }
  return async (context) => {
    try {
      return await (create as CreateApplication)(context);
    } catch (cause) {
      const details = cause instanceof Error ? (cause.stack ?? cause.message) : String(cause);
      throw new Error(`The application module ${path} failed in createApplication: ${details}`, {
        cause,
      });
    }
  };
}

/** Node only strips the types, so two kinds of import fail that a TypeScript compiler accepts. */
function adviceOn(path: string, reason: string): string {
  if (!/\.m?ts$/u.test(path)) return '';
  if (reason.includes('does not provide an export')) return '; write "import type" for types';
  return /find module '.*\.js'/u.test(reason) ? '; import a TypeScript file with .ts' : '';
}
