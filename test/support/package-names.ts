/* Makes the package's entry points resolve to the source, because the examples import them by name and a clone has no built files. */
import { registerHooks } from 'node:module';

registerHooks({
  resolve: (name, context, next) => {
    const entry = /^sailring\/(audio|testing)$/u.exec(name)?.[1];
    return next(
      entry ? new URL(`../../src/${entry}/index.ts`, import.meta.url).href : name,
      context,
    );
  },
});
