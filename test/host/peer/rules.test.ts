import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import type { Logger } from 'pino';
import { Counters } from '../../../src/base/counters.ts';
import { clusterLimits } from '../../../src/cluster/state/limits.ts';
import type { Config } from '../../../src/host/config/index.ts';
import { PrefixMap } from '../../../src/protocol/dcr/prefix-map.ts';
import { PeerRules } from '../../../src/host/peer/rules.ts';
import { section, sip } from '../../protocol/dcr/request.ts';

const rule = (header: string): string =>
  section('sip', `<header name="${header}" return="request.${header}"><exist/></header>`);
const message = sip('INVITE sip:a@b SIP/2.0\nRoom: red\nTeam: blue\nCall-ID: 1');

interface Given {
  readonly side: PeerRules;
  readonly counters: Counters;
  readonly lines: readonly string[];
  readonly replaced: { times: number };
  readonly file: string;
}

/** A peer whose configuration names a file of these rules. */
function given(t: TestContext, text: string | undefined): Given {
  const folder = mkdtempSync(join(tmpdir(), 'sailring-rules-'));
  t.after(() => {
    rmSync(folder, { recursive: true });
  });
  const file = join(folder, 'own.xml');
  if (text !== undefined) writeFileSync(file, text);
  const lines: string[] = [];
  const replaced = { times: 0 };
  const tell = (_fields: object, line: string): void => void lines.push(line);
  const counters = new Counters();
  const side = new PeerRules({
    config: {
      rules: text === undefined ? {} : { file },
      cluster: { name: 'c', minority: 'serve', mixedRulesGraceMs: 0 },
    } as unknown as Config,
    log: { info: tell, warn: tell, error: tell } as unknown as Logger,
    counters,
    onReplaced: () => {
      replaced.times++;
    },
  });
  t.after(() => {
    side.close();
  });
  return { side, counters, lines, replaced, file };
}

describe('the rules that a peer runs', () => {
  it('are those of the cluster before those of its file, and its file’s again without them', async (t) => {
    const { side, replaced, lines } = given(t, rule('Room'));
    await side.start();
    const own = side.digest;
    assert.deepEqual([side.status().source, replaced.times], ['file', 0]);
    const keyOfRoom = side.keys.sip(message, 'c');
    side.activate(rule('Team'));
    assert.equal(side.status().source, 'cluster');
    assert.notEqual(side.digest, own);
    assert.notDeepEqual(side.keys.sip(message, 'c'), keyOfRoom);
    assert.equal(replaced.times, 1);
    side.activate(undefined);
    assert.deepEqual([side.status().source, side.digest], ['file', own]);
    assert.deepEqual(side.keys.sip(message, 'c'), keyOfRoom);
    assert.equal(replaced.times, 2);
    assert.deepEqual(lines, ['new routing rules are active', 'new routing rules are active']);
  });

  it('are those of another file once it is read again, unless the cluster has some', async (t) => {
    const { side, replaced } = given(t, rule('Room'));
    await side.start();
    const other = given(t, rule('Team')).file;
    const useOther = await side.load(other);
    assert.deepEqual([replaced.times, useOther(), replaced.times], [0, true, 1]);
    assert.equal((await side.load(other))(), false);
    const { digest } = side;
    side.activate(rule('Hall'));
    assert.equal((await side.load(undefined))(), true);
    assert.equal(side.status().source, 'cluster');
    side.activate(undefined);
    assert.equal(side.status().source, 'none');
    assert.notEqual(side.digest, digest);
    await assert.rejects(side.load(`${other}-gone`), /gone:.*cannot be read/u);
  });

  it('are not replaced by the same ones, wherever they come from', async (t) => {
    const { side, replaced } = given(t, rule('Room'));
    await side.start();
    const { digest } = side;
    side.activate(rule('Room'));
    const { keys } = side;
    side.activate(rule('Room'));
    assert.equal(side.keys, keys);
    assert.deepEqual([side.status().source, side.digest, replaced.times], ['cluster', digest, 0]);
  });

  it('stay when those of the cluster cannot be loaded here, and that is told', async (t) => {
    const { side, counters, lines, replaced } = given(t, rule('Room'));
    await side.start();
    const { keys } = side;
    side.activate('<rules-of-a-later-version/>');
    assert.equal(side.keys, keys);
    assert.equal(replaced.times, 0);
    assert.equal(counters.get('rules', 'refused'), 1);
    assert.deepEqual(lines, [
      'this peer cannot load the cluster-wide rules and keeps its current rules; check that all peers run the same version',
    ]);
    // Others can: this peer is the odd one.
    side.membersChanged([
      { name: 'a', epoch: 1, rules: 'later' },
      { name: 'b', epoch: 2, rules: side.digest },
      { name: 'c', epoch: 3, rules: side.digest },
    ]);
    assert.deepEqual(side.status().odd, ['a']);
  });

  it('may be none', (t) => {
    const { side } = given(t, undefined);
    assert.deepEqual([side.digest, side.keys.hasRules], ['none', false]);
    side.activate(rule('Room'));
    assert.equal(side.keys.hasRules, true);
    side.activate(undefined);
    assert.deepEqual([side.digest, side.keys.hasRules], ['none', false]);
  });

  it('are judged by the digest of what the cluster was given, once anybody runs it', (t) => {
    const { side } = given(t, undefined);
    side.activate(rule('Room'));
    const others = ['b', 'c'].map((name, at) => ({ name, epoch: at, rules: 'others' }));
    side.membersChanged([{ name: 'a', epoch: 9, rules: side.digest }, ...others]);
    const { clusters, odd, isOverdue } = side.status();
    assert.deepEqual([clusters, odd, isOverdue], [side.digest, ['b', 'c'], false]);
    side.activate(undefined);
    side.membersChanged([{ name: 'a', epoch: 9, rules: 'none' }, ...others]);
    assert.deepEqual(side.status(), {
      source: 'none',
      digest: 'none',
      clusters: 'others',
      odd: ['a'],
      isOverdue: true,
    });
  });

  it('are compared among peers that have only remote servers, which stay ready', (t) => {
    const { side } = given(t, undefined);
    const peers = Object.entries({ a: 'none', b: 'others', c: 'others' });
    side.membersChanged(
      peers.map(([name, rules]) => ({ name, epoch: 1, status: 'disabled', rules })),
    );
    const { clusters, odd, isOverdue } = side.status();
    assert.deepEqual([clusters, odd, isOverdue], ['others', ['a'], false]);
  });

  it('are told to differ once when that lasts, and to be the same again', (t) => {
    t.mock.timers.enable({ apis: ['setTimeout'] });
    let nowMs = 0;
    t.mock.method(performance, 'now', () => nowMs);
    const pass = (ms: number): void => {
      nowMs += ms;
      t.mock.timers.tick(ms);
    };
    const { side, lines, counters } = given(t, undefined);
    const same = { name: 'a', epoch: 1, rules: 'none' };
    const mixed = [same, { name: 'b', epoch: 2, rules: 'x' }];
    side.membersChanged(mixed);
    pass(clusterLimits.mixedRulesNoticeMs - 1);
    side.membersChanged([same]);
    pass(clusterLimits.mixedRulesNoticeMs);
    assert.deepEqual(lines, []);
    side.membersChanged(mixed);
    side.membersChanged([...mixed, { name: 'c', epoch: 3, rules: 'x' }, { ...same, name: 'd' }]);
    pass(clusterLimits.mixedRulesNoticeMs);
    pass(clusterLimits.mixedRulesNoticeMs);
    assert.equal(counters.get('rules', 'mixed'), 1);
    side.membersChanged([same]);
    assert.deepEqual(lines, [
      'rule mismatch: some peers use different rules from the rest of the cluster and may report not ready after cluster.mixedRulesGraceMs; give all peers the same rules',
      'all peers run the same rules again',
    ]);
  });

  it('are checked without being run', async (t) => {
    const { side, replaced } = given(t, rule('Room'));
    await side.start();
    assert.deepEqual(side.check(rule('Team'), 'x'), []);
    assert.match(side.check('<x/>', 'my.xml').join(), /^my\.xml:1:\d+: error: /);
    assert.equal(replaced.times, 0);
  });
});

describe('the prefix table of a peer', () => {
  const call = sip('INVITE sip:+4420555@b SIP/2.0');
  const saved = ({ file }: Given, text: string): Config => {
    writeFileSync(`${file}.csv`, text);
    const [rules, pools] = [{ prefixes: `${file}.csv` }, { a: {}, b: {} }];
    return { rules, pools } as unknown as Config;
  };

  it('is replaced by a valid table only', async (t) => {
    const peer = given(t, undefined);
    const { side, replaced } = peer;
    assert.equal((await side.loadPrefixes(saved(peer, '44,a')))(), true);
    assert.equal((await side.loadPrefixes(saved(peer, '44,a')))(), false);
    await assert.rejects(side.loadPrefixes(saved(peer, '44,b\n49,c')), /csv:2:2: error: unknown/);
    assert.deepEqual(
      [side.keys.sipPool(call), side.keys.hasRules, replaced.times],
      ['a', false, 1],
    );
    (await side.loadPrefixes({ rules: {} } as Config))();
    assert.deepEqual([side.keys.hasSipPools, side.digest], [false, 'none']);
  });

  it('stays with cluster-wide rules, and makes the peer with another table the odd one', async (t) => {
    const sides = [];
    for (const pool of ['a', 'b', 'b']) {
      const peer = given(t, undefined);
      (await peer.side.loadPrefixes(saved(peer, `44,${pool}`)))();
      peer.side.activate(rule('Room'));
      assert.equal(peer.side.keys.sipPool(call), pool);
      sides.push(peer.side);
    }
    const ready = sides.map(({ digest }, at) => ({ name: `p${at}`, epoch: at, rules: digest }));
    for (const side of sides) {
      side.membersChanged(ready);
      assert.deepEqual(side.status().odd, ['p0']);
    }
  });

  it('is read in steps between which the event loop runs', async (t) => {
    const peer = given(t, undefined);
    const rows = Array.from({ length: 3_000 }, (_, at) => `+44${at},a`);
    let turns = 0;
    const set = t.mock.method(PrefixMap.prototype, 'add');
    const rowsPerTurn: number[] = [];
    let timer = setImmediate(function turn() {
      rowsPerTurn[turns++] = set.mock.callCount();
      set.mock.resetCalls();
      timer = setImmediate(turn);
    });
    await peer.side.loadPrefixes(saved(peer, rows.join('\n')));
    clearImmediate(timer);
    const most = rowsPerTurn.reduce((one, other) => Math.max(one, other));
    assert.ok(most >= 100 && most <= 1_000, `${most} rows in one turn`);
  });
});
