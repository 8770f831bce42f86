/**
 * Hides the optional package `koffi` from this process, so that UDP passes one datagram at a time. Import it before any
 * source file. A file `NAME-without-koffi.test.ts` does so, and then repeats `NAME.test.ts`.
 */
import { registerHooks } from 'node:module';

registerHooks({
  resolve(specifier, context, next) {
    if (specifier === 'koffi') throw new Error('koffi is not installed');
    return next(specifier, context);
  },
});
