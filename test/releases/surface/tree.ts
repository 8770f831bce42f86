import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import ts from 'typescript';

/* Loads the code of a source tree, which is the working copy or an unpacked release. */

/** The source files that declare the types of each entry point of the package. */
export const typeEntries = {
  sailring: 'src/index.ts',
  'sailring/audio': 'src/audio/index.ts',
  'sailring/testing': 'src/testing/interface.ts',
};

/** Imports a file of the tree. */
export function importFrom<Module>(tree: string, file: string): Promise<Module> {
  return import(pathToFileURL(join(tree, file)).href) as Promise<Module>;
}

/** Parses the source. TypeScript computes a type only when it is asked for, so this takes seconds and not minutes. */
export function compile(tree: string): ts.Program {
  return ts.createProgram(
    ['src/main.ts', ...Object.values(typeEntries)].map((file) => join(tree, file)),
    {
      strict: true,
      module: ts.ModuleKind.NodeNext,
      lib: ['lib.es2024.d.ts'],
      types: ['node'],
      typeRoots: [join(tree, 'node_modules/@types')],
    },
  );
}

export function branchesOf(type: ts.Type): readonly ts.Type[] {
  return type.isUnion() ? type.types : [type];
}
