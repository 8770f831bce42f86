import { getHeapCodeStatistics, setFlagsFromString } from 'node:v8';

// V8 would discard the bytecode of unused functions during the run, and the memory freed with it could hide a leak.
setFlagsFromString('--no-flush-bytecode');

/** Preloaded into each peer of the soak test. On SIGURG it collects garbage and prints the memory in use. */
process.on('SIGURG', () => {
  // The second collection frees what the finalizers of the first one have released.
  globalThis.gc?.();
  globalThis.gc?.();
  const { heapUsed, external, arrayBuffers, rss } = process.memoryUsage();
  // At a low load, V8 keeps optimizing further functions for an hour. That code is no leak.
  const code = getHeapCodeStatistics();
  const codeBytes = code.code_and_metadata_size + code.bytecode_and_metadata_size;
  console.log(`memory ${heapUsed + external - codeBytes} ${rss} ${arrayBuffers}`);
});
