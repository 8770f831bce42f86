/**
 * Loaded into the process of every test file (`--import`): a socket, timer or child process that is still
 * open a while after the last test ends the process with an error that names it. Without it one failed
 * assertion before a `close()` would hold the whole run for ever. Child processes end with their test file:
 * a test that timed out does not stop them, and they would hold the output that the runner reads to its end.
 */
import type { ChildProcess } from 'node:child_process';
import { subscribe } from 'node:diagnostics_channel';
import { after } from 'node:test';

/** Long enough for keep-alive connections and for children that still end. */
const graceMs = Number(process.env['SAILRING_TEST_GRACE_MS'] ?? 30_000);
/**
 * The file's own `after` hooks run within the grace period, and one that removes a large folder can block for longer
 * than that. The period passes in steps, so that a blocked event loop uses up only one of them.
 */
const graceSteps = 10;

// The runner itself loads this file, too; it has no tests of its own.
if (process.env['NODE_TEST_CONTEXT'] !== undefined) {
  const children = new Set<ChildProcess>();
  subscribe('child_process', (message) => {
    const { process: child } = message as { process: ChildProcess };
    children.add(child);
    child.once('exit', () => children.delete(child));
  });
  process.on('exit', () => {
    for (const child of children) child.kill('SIGKILL');
  });
  after(() => {
    let steps = 0;
    setInterval(() => {
      if (++steps < graceSteps) return;
      const open = process.getActiveResourcesInfo().filter((name) => name !== 'PipeWrap');
      console.error(`still open ${graceMs} ms after the last test: ${open.join(', ')}`);
      process.exit(1);
    }, graceMs / graceSteps).unref();
  });
}
