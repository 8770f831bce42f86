import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { globSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { describe, it } from 'node:test';
import { promisify } from 'node:util';
import ts from 'typescript';
import { typeEntries } from '../releases/surface/tree.ts';
import { bySuite } from '../support/suite.ts';
import { sourceOfRelease, testedReleases } from '../support/versions.ts';

/* The examples and the `sailring/testing` tests of a release stand for the programs that its users have written. */

const root = join(import.meta.dirname, '../..');
const testingEntry = 'src/testing/index.ts';
const read = (file: string): string => readFileSync(file, 'utf8');

/** Saves the complete programs on the manual's pages beside the examples, which they may import. */
function extractPrograms(folder: string): void {
  for (const page of globSync(['README.md', 'docs/**/*.md'], { cwd: folder })) {
    const manual = read(join(folder, page));
    for (const { 1: language, 2: text = '', index } of manual.matchAll(
      /^```(js|ts)\n(.*?)^```$/gmsu,
    )) {
      const isExcerpt = text.endsWith('{\n');
      if (isExcerpt || !/^(?:import|export) /mu.test(text)) continue;
      const kind = text.includes("'node:test'") ? '.test' : '';
      const name = `${page.replaceAll(/\W/gu, '-')}-${index}${kind}.m${language!}`;
      writeFileSync(join(folder, 'docs/examples', name), text);
      if (kind === '') continue;
      // A test may use the other files of its page, under the names that the page gives them.
      for (const [, file = '', content = ''] of manual.matchAll(
        /`([\w.-]+)`:\n\n```\w+\n(.*?)^```$/gmsu,
      ))
        if (text.includes(`${file}'`)) writeFileSync(join(folder, 'docs/examples', file), content);
    }
  }
}

/** Makes the name `sailring` lead to today's source, and the release's tests import that name as users do. */
function useTodaysPackage(folder: string): void {
  symlinkSync(root, join(folder, 'today'));
  const exports = {
    '.': `./today/${typeEntries.sailring}`,
    './testing': `./today/${testingEntry}`,
  };
  const manifest = { name: 'sailring', type: 'module', exports };
  writeFileSync(join(folder, 'package.json'), JSON.stringify(manifest));
  for (const file of globSync(join(folder, 'test/testing/*.ts'))) {
    const text = read(file)
      .replaceAll(/'\.\.\/\.\.\/src\/testing\/(?:index|interface)\.ts'/gu, "'sailring/testing'")
      .replaceAll("'../../src/sessions/module/interface.ts'", "'sailring'");
    writeFileSync(file, text);
  }
}

/** Runs Node, and fails with its output unless it succeeds. */
async function node(...args: string[]): Promise<string> {
  // With this variable, a nested test runner would report to this one and print nothing.
  const env = { ...process.env, NODE_TEST_CONTEXT: undefined };
  const { stdout } = await promisify(execFile)(process.execPath, args, { env }).catch(
    (error: unknown) => {
      const { stdout: out, stderr } = error as { stdout: string; stderr: string };
      assert.fail(out.replace(/^.*failing tests:/su, '') + stderr);
    },
  );
  return stdout;
}

/** Runs test files in one process, which loads the package only once. Each file must have a test that passes. */
async function assertPass(folder: string, files: readonly string[]): Promise<void> {
  const main = join(folder, 'combined.mjs');
  const runner = JSON.stringify(import.meta.resolve('../support/combined-files.ts'));
  writeFileSync(main, `await (await import(${runner})).runCombined(${JSON.stringify(files)});`);
  const output = await node('--test-reporter=spec', main);
  // The runner reports the path of each file before its tests, and a test of its own after the last file.
  for (const [at, file] of files.entries()) {
    const end = `✔ ${files[at + 1] ?? 'the test files have run'}`;
    const [, own = ''] = output.split(end)[0]!.split(`✔ ${file}`);
    // A suite has both marks, and a test that passes has only the first.
    const hasPassed = own.split('✔').length > own.split('▶').length;
    assert.ok(hasPassed, `no test of ${relative(folder, file)} has passed`);
  }
}

/** Compiles programs against the types of a source tree, as the manual says. Returns the errors by position. */
function typeErrors(folder: string, files: readonly string[], tree: string): Map<string, string> {
  const paths = Object.entries(typeEntries).map(([name, file]): [string, string[]] => [
    name,
    [join(tree, file)],
  ]);
  const program = ts.createProgram(files, {
    strict: true,
    checkJs: true,
    noEmit: true,
    allowImportingTsExtensions: true,
    target: ts.ScriptTarget.ES2024,
    module: ts.ModuleKind.NodeNext,
    types: ['node'],
    typeRoots: [join(root, 'node_modules/@types')],
    paths: Object.fromEntries(paths),
  });
  const errors = files.flatMap((file) =>
    program.getSemanticDiagnostics(program.getSourceFile(file)),
  );
  return new Map(
    errors.map(({ file, start = 0, code, messageText }) => {
      const { line, character } = file!.getLineAndCharacterOfPosition(start);
      const position = `${relative(folder, file!.fileName)}:${line + 1}:${character + 1} TS${code}`;
      return [position, ts.flattenDiagnosticMessageText(messageText, ' ')];
    }),
  );
}

describe("The programs of a release, with today's package", () => {
  for (const { version, commit } of testedReleases) {
    it(version, async (t) => {
      const folder = await sourceOfRelease(t, commit);
      if (folder === undefined) return;
      extractPrograms(folder);
      useTodaysPackage(folder);
      const programs = globSync(['docs/examples/*.m[jt]s', 'test/testing/*.ts'], { cwd: folder })
        .map((file) => join(folder, file))
        .sort();
      const matching = (pattern: RegExp): string[] => {
        const files = programs.filter((file) => pattern.test(read(file)));
        assert.notEqual(files.length, 0, `no program matches ${pattern.source}`);
        return files;
      };

      await t.test('has tests that pass', async () => {
        const files = matching(/from 'sailring\/testing'/u);
        for (const together of bySuite({ full: [files], release: files.map((file) => [file]) }))
          await assertPass(folder, together);
      });

      await t.test('has example modules that respond as they did in the release', async () => {
        const main = join(root, 'test/support/try-modules-main.ts');
        const modules = matching(/^export (?:const|function) createApplication\b/mu);
        const before = await node(main, join(folder, testingEntry), ...modules);
        const today = await node(main, join(root, testingEntry), ...modules);
        assert.match(before, /"established"/u);
        assert.deepEqual(JSON.parse(today), JSON.parse(before));
      });

      await t.test('has typed programs that compile', () => {
        // No user can import the module host or its cluster, and they expect the release's own types.
        const typed = matching(/(?:from |import\()'sailring[/']/u).filter(
          (file) => !/\/src\/testing\/module-(?:host|cluster)\.ts/u.test(read(file)),
        );
        // The examples and tests have untyped parts, which fail the strict check with the release's own types too.
        const known = typeErrors(folder, typed, folder);
        const added = [...typeErrors(folder, typed, root)].filter(
          ([position]) => !known.has(position),
        );
        assert.deepEqual(added, []);
      });
    });
  }
});
