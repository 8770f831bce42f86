import { existsSync, realpathSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { createRequire, registerHooks } from 'node:module';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { rulesDigest } from '../../../io/rules/index.ts';

/**
 * Imports a script together with new instances of the files that it imports by relative paths, which Node would otherwise
 * take from its cache. Packages stay cached.
 *
 * @param url has a query that no earlier import has had
 */
export async function withOwnImports<Script>(
  url: URL,
  load: () => Promise<Script>,
): Promise<{ script: Script; imports: string[] }> {
  const imports = new Set<string>();
  const hooks = registerHooks({
    resolve(specifier, context, next) {
      if (!specifier.startsWith('.') || context.parentURL?.endsWith(url.search) !== true)
        return next(specifier, context);
      const path = fileURLToPath(new URL(specifier, context.parentURL));
      if (!existsSync(path)) return next(specifier, context);
      const file = realpathSync.native(path);
      // CommonJS has a cache of its own, which ignores the query.
      if (!imports.has(path)) Reflect.deleteProperty(createRequire(url).cache, file);
      imports.add(path);
      if (context.conditions.includes('require')) return next(file, context);
      const resolved = next(pathToFileURL(file).href, context);
      return { ...resolved, url: new URL(url.search, resolved.url).href };
    },
  });
  try {
    return { script: await load(), imports: [...imports] };
  } finally {
    hooks.deregister();
  }
}

/** A file that cannot be read counts as changed, so that the next import reports it. */
export async function digestOfFiles(files: readonly string[]): Promise<string> {
  const digests = files.map((file) => readFile(file).then(rulesDigest, () => 'unreadable'));
  return (await Promise.all(digests)).join();
}
