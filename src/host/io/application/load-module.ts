import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { CreateApplication } from '../../../sessions/module/interface.ts';

/** An error that a module's own code has caused during its start. `cause` is what that code has thrown. */
export class ModuleFailure extends Error {
  readonly module: string;

  constructor(module: string, predicate: string, cause: unknown) {
    super(`The application module ${module} ${predicate}`, { cause });
    this.module = module;
  }
}

/** Imports an application module, and returns its `createApplication`. */
export async function loadModule(path: string): Promise<CreateApplication> {
  const url = pathToFileURL(resolve(path)).href;
  let loaded: unknown;
  try {
    loaded = await import(url);
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    throw new ModuleFailure(path, `cannot be loaded: ${reason}${adviceOn(path, reason)}`, cause);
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
      throw new ModuleFailure(path, `failed in createApplication: ${String(cause)}`, cause);
    }
  };
}

/** `npm init` selects CommonJS. Node only strips types, so two kinds of import fail that a TypeScript compiler accepts. */
function adviceOn(path: string, reason: string): string {
  if (/outside a module|Unexpected token 'export'/u.test(reason))
    return '; run "npm pkg set type=module" in its folder';
  if (!/\.m?ts$/u.test(path)) return '';
  if (reason.includes('does not provide an export')) return '; write "import type" for types';
  return /find module '.*\.js'/u.test(reason) ? '; import a TypeScript file with .ts' : '';
}
