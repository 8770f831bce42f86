import { createRequire } from 'node:module';
import type * as Library from 'libphonenumber-js/max';

let library: typeof Library | undefined;

/** Returns libphonenumber-js. It is loaded on first use, because it would add about 100 ms to the start of every process. */
export function numberLibrary(): typeof Library {
  return (library ??= createRequire(import.meta.url)('libphonenumber-js/max') as typeof Library);
}
