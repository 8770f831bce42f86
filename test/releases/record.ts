import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { recordCard } from '../chaos/scorecard/recorded.ts';
import { sourceOfRelease } from '../support/versions.ts';
import { recordedReleases, writeRelease } from './recorded.ts';
import { surfaceOf } from './surface/surface.ts';
import type { wireFacts } from './wire/facts.ts';
import { writeWire } from './wire/recorded.ts';

/*
 * Records the public surface of a release from git, and for the newest release also what it puts on the wire and its
 * scorecard: `npm run record-release -- VERSION COMMIT`. It runs as a test because the helpers that unpack a release and
 * start a peer clean up when their test ends.
 */

const [version = '', commit = ''] = process.argv.slice(2);

/** Plays today's histories on the source and the simulator of a release, whose own histories may be older. */
async function wireFactsOf(tree: string): Promise<string[]> {
  const folder = join(tree, 'test/releases/wire');
  cpSync(join(import.meta.dirname, 'wire'), folder, { recursive: true });
  const copy = (await import(join(folder, 'facts.ts'))) as { wireFacts: typeof wireFacts };
  return copy.wireFacts(1);
}

// An unknown commit must fail the command, and not skip it.
process.env['SAILRING_REQUIRE_TOOLS'] = '1';

// A branch or a tag could move, so only the hash of a commit is accepted.
if (/^\d+\.\d+\.\d+$/u.test(version) && /^[0-9a-f]{7,40}$/u.test(commit)) {
  test(`records ${commit} in test/releases/${version}.txt`, async (t) => {
    const tree = (await sourceOfRelease(t, commit))!;
    writeRelease({ version, commit, ...(await surfaceOf(t, tree)) });
    if (version.localeCompare(recordedReleases.at(-1)!.version, 'en', { numeric: true }) < 0)
      return;
    writeWire({ commit, facts: await wireFactsOf(tree) });
    recordCard(tree, commit);
  });
} else {
  console.error('expected a version and a commit hash: npm run record-release -- 1.0.0 c3fda0e8');
  process.exitCode = 1;
}
