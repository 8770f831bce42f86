/**
 * Loaded into the process of every test file (`--import`). With `SAILRING_WITHOUT_KOFFI=half` every second process of the
 * tests is one where `koffi` is not installed: UDP passes one datagram at a time there. Of test files the name decides, of
 * the processes that one starts their order, so that a failure comes again; the file says then which they were. `all`
 * means every process.
 */
import { subscribe } from 'node:diagnostics_channel';
import { relative } from 'node:path';
import { crc32 } from 'node:zlib';

/** What a process is started with; Node tells it before. */
interface Start {
  readonly options: { readonly file: string; readonly args: readonly string[]; envPairs: string[] };
}

const [setting, file = ''] = [process.env['SAILRING_WITHOUT_KOFFI'], process.argv[1]];
const hook = new URL('without-koffi.ts', import.meta.url).href;

// The runner itself loads this file, too.
if ((setting === 'half' || setting === 'all') && process.env['NODE_TEST_CONTEXT'] !== undefined) {
  const first = crc32(relative(process.cwd(), file)) % 2;
  const isWithout = (number: number): boolean => setting === 'all' || (first + number) % 2 === 1;
  const without: string[] = [];
  let started = 0;
  subscribe('tracing:child_process.spawn:start', (message) => {
    const { options } = message as Start;
    const isNode = [options.file, ...options.args].some((text) => text.includes(process.execPath));
    if (!isNode || !isWithout(++started)) return;
    without.push(`process ${started} that it started`);
    const given = options.envPairs.find((pair) => pair.startsWith('NODE_OPTIONS='));
    const others = options.envPairs.filter((pair) => pair !== given);
    options.envPairs = [...others, `${given ?? 'NODE_OPTIONS='} --import ${hook}`];
  });
  if (isWithout(0)) {
    without.push('its own process');
    await import(hook);
  }
  process.on('exit', (code) => {
    if (code !== 0) console.error(`without koffi in ${file}: ${without.join(', ') || 'none'}`);
  });
}
