/* Preloaded into a command. It lists the loaded modules in the file LOADED_CODE at the exit. A peer exits when its standard input ends. */
import { writeFileSync } from 'node:fs';
import { registerHooks } from 'node:module';

const urls = new Set<string>();
registerHooks({
  resolve(specifier, context, next) {
    const resolved = next(specifier, context);
    urls.add(resolved.url);
    return resolved;
  },
});

process.on('exit', () => {
  // Node's internal modules bypass the hook.
  const { moduleLoadList } = process as unknown as { moduleLoadList: string[] };
  writeFileSync(process.env['LOADED_CODE']!, [...urls, ...moduleLoadList].join('\n'));
});
if (process.argv[2] === 'start') process.stdin.resume().on('end', () => process.exit());
