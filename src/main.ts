#!/usr/bin/env node
/**
 * The program's entry point. It checks the Node version before it imports any module, and uses only syntax that Node 12
 * can parse. Otherwise an old Node would fail with a syntax error that names neither the cause nor the remedy.
 */
const nodeMajorLeast = 26;

if (Number.parseInt(process.versions.node, 10) < nodeMajorLeast) {
  process.stderr.write(
    `sailring: error: this is Node ${process.versions.node}, and Sailring needs Node ${nodeMajorLeast} or newer; install it from https://nodejs.org or put it first in PATH\n`,
  );
  process.exitCode = 1;
} else {
  // A service manager may send SIGHUP right after the start. Ignore it instead of dying, since the file is yet to be
  // read.
  if (process.argv[2] === 'start' && !process.stderr.isTTY) process.on('SIGHUP', () => undefined);
  import('./cli/compile-cache.ts')
    .then(({ useCompileCache }) => {
      useCompileCache();
      return import('./cli/program.ts');
    })
    .then(async ({ runProgram }) => {
      process.exitCode = await runProgram(process.argv.slice(2));
    })
    .catch((error: unknown) => {
      // A peer with a module survives unhandled rejections, but a failed shutdown must still end the process.
      console.error(error);
      process.exit(1);
    });
}
