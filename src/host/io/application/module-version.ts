import { createHash, type Hash } from 'node:crypto';
import { readFileSync, realpathSync, statSync } from 'node:fs';
import { createRequire, isBuiltin } from 'node:module';
import { dirname, join, resolve, sep } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';

/*
 * Computes the version of an application module from its files on disk, without running them. The version covers the
 * content of the module and of the files that it imports, and the name and version of each npm package that these need.
 * It covers no path, so it is equal wherever the same code is installed.
 *
 * A pattern finds the imports, because Node has no public parser. It misses a computed specifier, and it also matches
 * an import in a comment, which only adds a file to the version.
 */

const importPattern = /\b(?:from|import|require)\s*(?:\(\s*)?['"`]([^'"`\n]+)['"`]/gu;
/** Node never loads what such a statement names, and a host may not have installed it. */
const typeImportPattern = /\b(?:import|export) type (?:\{[^{}]*\}|\w+|\* as \w+) from/gu;
/** Matches a page, style sheet or script beside the code. Data files are left out, because a module may write them. */
const assetPattern = /['"`]([^'"`\n]+\.(?:html|css|m?[jt]s))['"`],\s*import\.meta\.url/gu;
/** `require` tries these endings in this order. */
const endings = ['', '.js', '.json', '/index.js'];

interface Manifest {
  readonly version?: string;
  readonly dependencies?: object;
  readonly peerDependencies?: object;
}

/** What a scan of a module has found so far. */
interface Scan {
  /** The name and version of each package, by the path of its `package.json`. */
  readonly manifests: Map<string, string>;
  /** The paths at which an edit, or a new file, changes what the module's own code loads. */
  readonly paths: Set<string>;
  /** Whether all files of the module's own code were readable. */
  isComplete: boolean;
}

/** Returns a short digest. The promise never rejects, and a file that cannot be read counts as empty. */
export async function moduleVersion(module: string): Promise<string> {
  const digest = createHash('sha256');
  const { manifests } = await scan(module, (text) => addText(digest, text));
  // Whether npm has installed a package once or several times makes no difference.
  const packages = [...new Set(manifests.values())].sort();
  return digest.update(packages.join()).digest('hex').slice(0, 8);
}

/** Returns a digest of a file and of all that it imports by relative paths. A file that cannot be read counts as empty. */
export async function relativeFilesDigest(
  module: string,
): Promise<{ digest: string; isComplete: boolean }> {
  const hash = createHash('sha256');
  const { isComplete } = await scan(module, (text) => addText(hash, text), /^\./u);
  return { digest: hash.digest('base64url'), isComplete };
}

function addText(hash: Hash, text: string): Hash {
  return hash.update(`${text.length}:`).update(text);
}

/** Returns the paths of a module's own files and of the packages that they import, whether they exist or not. */
export async function moduleFiles(module: string): Promise<string[]> {
  return [...(await scan(module, () => undefined)).paths];
}

/**
 * @param take receives the text of each file of the module's own code
 * @param followed matches the specifiers that count
 */
async function scan(
  module: string,
  take: (text: string) => unknown,
  followed = /^/u,
): Promise<Scan> {
  const found: Scan = { manifests: new Map(), paths: new Set([module]), isComplete: true };
  // The loop also visits the files that it adds.
  const files = new Set([firstFile([module]) ?? module]);
  for (const file of files) {
    const text = await textOf(file).catch(() => {
      found.isComplete = false;
      return '';
    });
    take(text);
    found.paths.add(file);
    for (const [, asset] of text.matchAll(assetPattern))
      found.paths.add(resolve(dirname(file), asset!));
    const imports = text.replaceAll(typeImportPattern, '').matchAll(importPattern);
    for (const specifier of new Set(Array.from(imports, (match) => match[1]!))) {
      if (!followed.test(specifier)) continue;
      const imported = await follow(specifier, file, found);
      if (imported !== undefined) files.add(imported);
    }
  }
  return found;
}

/** Returns the file of the module's own code that a specifier names, or adds its package to `manifests`. */
async function follow(
  specifier: string,
  importer: string,
  { manifests, paths }: Scan,
): Promise<string | undefined> {
  if (isBuiltin(specifier)) return undefined;
  if (/^[./]/u.test(specifier)) {
    const candidates = endings.map((ending) => resolve(dirname(importer), specifier + ending));
    const file = firstFile(candidates);
    if (file === undefined) for (const path of candidates) paths.add(path);
    return file;
  }
  const name = specifier.split('/', specifier.startsWith('@') ? 2 : 1).join('/');
  const manifest = await addPackage(name, importer, manifests);
  for (const path of manifest === undefined ? manifestPaths(name, importer) : [manifest])
    paths.add(path);
  // The code of a linked package, such as a workspace, changes without a new version.
  const isLinked = manifest !== undefined && !manifest.split(sep).includes('node_modules');
  if (!isLinked && !specifier.startsWith('#')) return undefined;
  try {
    return createRequire(importer).resolve(specifier);
  } catch {
    return undefined;
  }
}

/**
 * Records a package and its dependencies by the path of their `package.json`, and returns that path. Optional
 * dependencies are left out, because they differ between platforms.
 */
async function addPackage(
  name: string,
  importer: string,
  manifests: Map<string, string>,
): Promise<string | undefined> {
  // An upgrade of Sailring is not a new version of the module.
  if (name === 'sailring') return undefined;
  const path = firstFile(manifestPaths(name, importer));
  if (path === undefined || manifests.has(path)) return path;
  manifests.set(path, name);
  const { version, dependencies, peerDependencies } = await textOf(path)
    .then((text) => Object(JSON.parse(text)) as Manifest)
    .catch((): Manifest => ({}));
  manifests.set(path, JSON.stringify([name, version]));
  const needed = Object.keys({ ...dependencies, ...peerDependencies });
  for (const each of needed) await addPackage(each, path, manifests);
  return path;
}

/** Returns the places at which Node looks for the `package.json` of a package. */
function manifestPaths(name: string, importer: string): string[] {
  const folders = createRequire(importer).resolve.paths(name) ?? [];
  return folders.map((folder) => join(folder, name, 'package.json'));
}

/** Returns the real path of the first candidate that is a regular file. */
function firstFile(paths: readonly string[]): string | undefined {
  try {
    const found = paths.find((path) => statSync(path, { throwIfNoEntry: false })?.isFile());
    return found && realpathSync.native(found);
  } catch {
    return undefined;
  }
}

/** Synchronous calls are several times faster than the thread pool. The peer serves its traffic between two files. */
async function textOf(file: string): Promise<string> {
  await nextTurn();
  return readFileSync(file, 'utf8');
}
