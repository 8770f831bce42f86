import { pathToFileURL } from 'node:url';
import { programFile } from '../../package.ts';

/*
 * A module's import of `sailring/audio` gets the library of this program. The library then always suits the peer, and a
 * deployed module needs no copy of the package beside it.
 */

const libraryUrl = pathToFileURL(programFile('audio/index')).href;

/** A child process gets this function as text, so it must not refer to anything outside itself. */
function resolveLibraryTo(url: string): void {
  process.getBuiltinModule('node:module').registerHooks({
    resolve: (name, context, next) => next(name === 'sailring/audio' ? url : name, context),
  });
}

export function provideAudioLibrary(): void {
  resolveLibraryTo(libraryUrl);
}

/** Returns the option with which a child process of Node does the same. */
export function audioLibraryOption(): string {
  const code = `(${resolveLibraryTo.toString()})(${JSON.stringify(libraryUrl)})`;
  return `--import=data:text/javascript,${encodeURIComponent(code)}`;
}
