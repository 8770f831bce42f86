import assert from 'node:assert/strict';
import { it } from 'node:test';
import { recordedReleases } from './recorded.ts';
import { differences } from './wire/differences.ts';
import { wireFacts } from './wire/facts.ts';
import { readWire } from './wire/recorded.ts';

/** Returns the kinds of message that only `facts` has, and the headers and layouts that it adds to the other kinds. */
function additions(facts: readonly string[], others: readonly string[]): string[] {
  const known = new Map(others.map((fact) => fact.split(':') as [string, string]));
  return facts.flatMap((fact) => {
    const [kind = '', words = ''] = fact.split(':');
    const knownWords = known.get(kind)?.split(' ');
    if (knownWords === undefined) return `message ${fact}`;
    return words.split(' ').flatMap((it) => (knownWords.includes(it) ? [] : `${it} in ${kind}`));
  });
}

function compare(released: readonly string[], today: readonly string[]): string[] {
  return [
    ...additions(today, released).map((line) => `new ${line}`),
    ...additions(released, today).map((line) => `lost ${line}`),
  ];
}

it('the comparison of wire facts reports additions and removals', () => {
  const released = ['a gets BYE: [remote] Via', 'a gets INVITE: [remote] Route? To Via'];
  const today = ['a gets INFO: [remote] Via', 'a gets INVITE: [sidecar] [remote] Route Via'];
  assert.deepEqual(compare(released, today), [
    'new message a gets INFO: [remote] Via',
    'new [sidecar] in a gets INVITE',
    'new Route in a gets INVITE',
    'lost message a gets BYE: [remote] Via',
    'lost Route? in a gets INVITE',
    'lost To in a gets INVITE',
  ]);
});

it('the messages on the wire', async (t) => {
  const { version, commit } = recordedReleases.at(-1)!;
  const recording = readWire();
  assert.equal(
    recording.commit,
    commit,
    `the wire facts are not those of ${version}; run "npm run record-release -- ${version} ${commit}"`,
  );
  const facts = wireFacts(Number(process.env['SAILRING_SEED'] ?? 1));
  const lines = compare(recording.facts, facts);

  await t.test('include no request of a peer inside the dialog of a server', () => {
    const own = facts.flatMap(
      (it) => /^server gets in-dialog (.*) over \w+ from a peer/u.exec(it)?.[1] ?? [],
    );
    // The ACK of a rejection has a To tag, but belongs to no dialog (RFC 3261 section 17.1.1.3).
    assert.deepEqual(own, ['ACK']);
  });

  await t.test(`differ from those of ${version} only for a stated reason`, () => {
    const unexplained = lines.filter((line) => !differences.some(([one]) => one.test(line)));
    const advice = `an unchanged file sends other messages than in ${version}; undo the change, or state its reason in test/releases/wire/differences.ts:`;
    assert.ok(unexplained.length === 0, [advice, ...unexplained].join('\n'));
  });

  await t.test('need every entry of differences.ts', () => {
    const unneeded = differences.filter(([one]) => !lines.some((line) => one.test(line)));
    const advice =
      'these patterns match nothing; remove them from test/releases/wire/differences.ts:';
    assert.ok(unneeded.length === 0, [advice, ...unneeded.map(([one]) => one)].join('\n'));
  });
});
