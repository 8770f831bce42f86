import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { CreateApplication } from '../../../sessions/module/interface.ts';
import { provideAudioLibrary } from './audio-library.ts';

/** An error that a module's own code has caused during its start. `cause` is what that code has thrown. */
export class ModuleFailure extends Error {
  readonly module: string;

  constructor(module: string, message: string, cause: unknown) {
    super(message, { cause });
    this.module = module;
  }
}

/**
 * Imports an application module or a routing script. Rejects with the cause and, if it is known, the remedy.
 * @param subject names the file at the beginning of a sentence
 */
export async function importUserCode(subject: string, path: string, url: URL): Promise<object> {
  try {
    return (await import(url.href)) as object;
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    const message = `${subject} cannot be loaded: ${reason}${adviceOn(path, reason)}`;
    throw new ModuleFailure(path, message, cause);
  }
}

/** Imports an application module, and returns its `createApplication`. */
export async function loadModule(path: string): Promise<CreateApplication> {
  const subject = `The application module ${path}`;
  provideAudioLibrary();
  const loaded = await importUserCode(subject, path, pathToFileURL(resolve(path)));
  const create: unknown = Reflect.get(loaded, 'createApplication');
  if (typeof create !== 'function')
    throw new Error(`${subject} exports no function createApplication`);
  return async (context) => {
    try {
      return await (create as CreateApplication)(context);
    } catch (cause) {
      throw new ModuleFailure(
        path,
        `${subject} failed in createApplication: ${String(cause)}`,
        cause,
      );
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
