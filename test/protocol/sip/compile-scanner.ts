/** Compiles the SIP scanner. `npm run scanner` writes the result, and a test checks that it is current. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import binaryen from 'assemblyscript/binaryen';

interface Compiler {
  readonly main: (
    parameters: string[],
    options: { stderr: unknown; writeFile: (name: string, contents: Uint8Array) => void },
  ) => Promise<{ error: Error | null }>;
}

// A static import would load the compiler's type declarations, which change global types such as `Array.at` in all files.
const { main } = (await import(import.meta.resolve('assemblyscript/asc'))) as Compiler;

const folder = join(import.meta.dirname, '../../../src/protocol/sip/scanner');
export const compiledPath = join(folder, 'compiled.ts');

/** Returns the text of compiled.ts. */
export async function compileScanner(): Promise<string> {
  let binary = Buffer.alloc(0);
  const options =
    '-O3 --enable simd --runtime stub --initialMemory 1 --maximumMemory 1 --outFile scanner.wasm';
  const { error } = await main(['assembly/index.ts', '--baseDir', folder, ...options.split(' ')], {
    stderr: process.stderr,
    writeFile: (_, contents) => void (binary = Buffer.from(contents)),
  });
  if (error) throw error;
  // A search is fast only where its arguments are constants, so all but the largest functions are inlined.
  const module = binaryen.readBinary(binary);
  module.setFeatures(
    binaryen.Features.SIMD128 |
      binaryen.Features.BulkMemory |
      binaryen.Features.BulkMemoryOpt |
      binaryen.Features.SignExt,
  );
  binaryen.setAlwaysInlineMaxSize(400);
  module.optimize();
  const base64 = Buffer.from(module.emitBinary()).toString('base64');
  return [
    '/** The WebAssembly module that `npm run scanner` compiles from the folder `assembly`. Do not edit it. */',
    'export const compiledBase64 = `',
    ...base64.match(/.{1,120}/g)!,
    '`;',
    '',
  ].join('\n');
}

if (import.meta.main) writeFileSync(compiledPath, await compileScanner());
