import assert from 'node:assert/strict';
import { globSync, readFileSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { parse } from 'yaml';
import { loadRules } from '../../src/host/io/rules/index.ts';
import { http, sip, toolsOf } from '../protocol/dcr/request.ts';
import { startPeerProcess } from '../support/peers.ts';
import { sourceOfRelease, testedReleases } from '../support/versions.ts';

/* `test/releases/surface.test.ts` compares the names, types and defaults of each release with today's. */

interface Message {
  readonly sip?: string;
  readonly http?: string;
}

/** Rules of the release, each with its messages, that give another key now. */
async function otherKeys(examples: string): Promise<string[]> {
  const found: string[] = [];
  for (const file of readdirSync(examples).filter((name) => !name.endsWith('.cases.yaml'))) {
    const cases = file.replace(/\.[a-z]+$/, '.cases.yaml');
    const given = parse(readFileSync(join(examples, cases), 'utf8')) as {
      numbers?: Record<string, string>;
      cases: (Message & { name: string; same?: Message[]; key?: string | null })[];
    };
    const loaded = await loadRules(join(examples, file), toolsOf(given.numbers ?? {}), (fault) => {
      found.push(`${file}: ${fault.text}`);
    });
    assert.ok(loaded.ok, file);
    const { rules } = loaded;
    for (const example of given.cases) {
      const keys = (example.same ?? [example]).map((message) =>
        message.sip === undefined
          ? rules.httpKey(http(message.http ?? ''))
          : rules.sipKey(sip(message.sip)),
      );
      const expected = example.key === undefined ? keys[0] : example.key;
      if (keys.some((key) => key !== expected)) {
        found.push(
          `${file}: ${example.name}: ${JSON.stringify(keys)}, not ${JSON.stringify(expected)}`,
        );
      }
    }
  }
  return found;
}

describe('what was written for a release', () => {
  for (const { commit: release } of testedReleases) {
    it(`still works: ${release}`, async (t: TestContext) => {
      const folder = await sourceOfRelease(t, release);
      if (folder === undefined) return;

      await t.test('rules and plug-in modules', async () => {
        assert.deepEqual(await otherKeys(join(folder, 'dcr-examples')), []);
      });

      await t.test('the demo as an embedded module', async (context) => {
        const module = globSync(join(folder, 'src/**/demo/conference.ts'))[0];
        const config = { application: { kind: 'embedded', module, store: 'memory' } };
        const { http: address } = await startPeerProcess(context, 'one', config);
        const page = await fetch(`http://${address}/conference?ConferenceName=42`);
        assert.equal(page.status, 200, await page.text());
      });
    });
  }
});
