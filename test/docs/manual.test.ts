import assert from 'node:assert/strict';
import { existsSync, globSync, readFileSync } from 'node:fs';
import { dirname, join, normalize } from 'node:path';
import { describe, it } from 'node:test';

const root = join(import.meta.dirname, '../..');
const read = (path: string): string => readFileSync(join(root, path), 'utf8');
const find = (pattern: string): string[] => globSync(pattern, { cwd: root });
const manual = find('{docs,deploy,examples}/**/*.md');
const pages = ['README.md', 'CHANGELOG.md', ...manual];
const contributorPages = ['CONTRIBUTING.md', 'SECURITY.md', ...find('internals/*.md')];
const handbook = manual.filter((page) => /^docs\/(?!reference\/)/u.test(page));
const { files } = JSON.parse(read('package.json')) as { files: string[] };
const packaged = ['README.md', 'LICENSE', 'package.json', ...files];

const prose = (page: string): string => read(page).replaceAll(/^ *```[\s\S]*?^ *```/gm, '');

/** The relative links of a page, as paths from the root of the repository. */
function linksOf(page: string): { path: string; anchor: string | undefined }[] {
  const text = prose(page).replaceAll(/`[^`\n]*`/g, '');
  return [...text.matchAll(/\]\((?!\w+:)([^)#]*)(?:#([^)]*))?\)/g)].map(([, path, anchor]) => ({
    path: path === '' ? page : normalize(join(dirname(page), path!)),
    anchor,
  }));
}

/** The anchors that GitHub gives to the headings of a page. */
function anchorsOf(page: string): string[] {
  return [...prose(page).matchAll(/^#+ (.*)$/gm)].map(([, heading]) =>
    heading!
      .toLowerCase()
      .replaceAll(/[^\p{L}\d _-]/gu, '')
      .replaceAll(' ', '-'),
  );
}

describe('The links of the manual', () => {
  for (const page of [...pages, ...contributorPages]) {
    it(`resolve in ${page}`, () => {
      const broken = linksOf(page).filter(
        ({ path, anchor }) =>
          !existsSync(join(root, path)) ||
          (anchor !== undefined && !anchorsOf(path).includes(anchor)),
      );
      assert.deepEqual(broken, []);
    });
  }

  it('resolve in the installed package too', () => {
    const outside = pages.flatMap((page) =>
      linksOf(page)
        .filter(({ path }) => !packaged.includes(path.split('/')[0]!))
        .map(({ path }) => `${page}: ${path}`),
    );
    assert.deepEqual(outside, []);
  });

  it('reach every page from the index', () => {
    const listed = ['docs/README.md', ...linksOf('docs/README.md').map(({ path }) => path)];
    const missing = manual.filter((page) => !listed.includes(page));
    assert.deepEqual(missing, []);
  });
});

describe('Paths that are named in text', () => {
  function missingIn(sources: string[], pattern: RegExp): string[] {
    return sources.flatMap((source) =>
      [...read(source).matchAll(pattern)]
        .filter(([, path]) => !existsSync(join(root, path!)))
        .map(([, path]) => `${source}: ${path!}`),
    );
  }

  it('exist where the manual names a source file', () => {
    const pattern = /`((?:src|test|bench)\/[a-z\d/.-]+)`/g;
    assert.deepEqual(missingIn([...pages, ...contributorPages], pattern), []);
  });

  it('exist where the source or a shipped file names a page', () => {
    const folders = '{src,bench,proto,deploy,dcr-examples,examples,docs/examples}';
    const sources = [
      ...find(`${folders}/**/*.{ts,mjs,proto,yaml,json,xml,sh,c*,service,nft,Dockerfile}`),
      'docker-compose.yml',
    ];
    const pattern = /(?<![\w/])((?:docs|deploy|examples|internals)\/[\w/-]+\.md)/g;
    assert.deepEqual(missingIn(sources, pattern), []);
  });
});

describe('The words of the manual', () => {
  const upgradeGuide = 'docs/operate/upgrading.md';
  const forUsers = ['README.md', ...manual];
  const withoutUpgradeGuide = forUsers.filter((page) => page !== upgradeGuide);

  for (const [name, pattern, checked] of [
    [
      'release numbers outside the upgrade guide',
      /(?<![\d.])[01]\.\d+\.\d+(?![.:/]?\d)/u,
      withoutUpgradeGuide,
    ],
    ['cluster protocol levels', /\blevel\s+[1-9]\b/iu, [...forUsers, 'CHANGELOG.md']],
    [
      'other names for the sprayer or a layout',
      /\bfront\s+ends?\b|\btwo[\s-]+tiers?\b/iu,
      forUsers,
    ],
    ['test files in the handbook', /\btest\/[\w/-]+/u, handbook],
  ] as const)
    it(`include no ${name}`, () => {
      const found = checked.flatMap((page) => {
        const match = pattern.exec(prose(page));
        return match === null ? [] : [`${page}: ${match[0]}`];
      });
      assert.deepEqual(found, []);
    });
});
