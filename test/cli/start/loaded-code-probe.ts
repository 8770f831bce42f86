/* Preloaded into a peer. When its standard input ends, it lists the loaded modules in the file LOADED_CODE and exits. */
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

process.stdin.resume().on('end', () => {
  // Node's internal modules bypass the hook.
  const { moduleLoadList } = process as unknown as { moduleLoadList: string[] };
  writeFileSync(process.env['LOADED_CODE']!, [...urls, ...moduleLoadList].join('\n'));
  process.exit();
});
