import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Counters } from '../../../src/base/counters.ts';
import type { UnknownSource } from '../../../src/protocol/gossip/index.ts';
import type { LinkFindings } from '../../../src/base/link-findings.ts';
import { Differences } from '../../../src/cluster/state/index.ts';
import { Stamper } from '../../../src/cluster/routing/stamp.ts';
import type { Announcement, LivingPeer } from '../../../src/cluster/view/index.ts';
import { differenceLimits } from '../../../src/cluster/state/limits.ts';

const stamper = (...secrets: readonly string[]): Stamper =>
  new Stamper(secrets.map((secret) => ({ id: `k${secret}`, secret: Buffer.alloc(32, secret) })));

const fitting: LinkFindings = { failure: undefined };

class Given {
  readonly living: LivingPeer[] = [];
  readonly findings: Map<string, LinkFindings> = new Map<string, LinkFindings>();
  unknownSources: readonly UnknownSource[] = [];
  readonly clocksAheadMs = new Map<string, number>();
  isJoining = false;
  readonly harms: boolean[] = [];
  readonly lines: string[] = [];
  readonly counters: Counters = new Counters();
  readonly differences: Differences;

  /** @param own keys of peer `a`, the first one signs */
  constructor(own: Stamper) {
    this.member('a', own, 1);
    this.differences = new Differences({
      name: 'a',
      log: {
        info: (_, line) => this.lines.push(line),
        warn: (_, line) => this.lines.push(line),
      },
      counters: this.counters,
      stamper: own,
      living: () => this.living,
      links: () => ({ findings: (peer) => this.findings.get(peer) ?? fitting }),
      clocksAheadMs: this.clocksAheadMs,
      unknownSources: () => this.unknownSources,
      stores: { differing: [], isExcluded: false },
      isJoining: () => this.isJoining,
      onHarm: () => this.harms.push(this.differences.isHarmful),
      now: () => performance.now(),
    });
  }

  member(name: string, keys: Stamper | undefined, epoch: number): void {
    const stampKey = keys?.signerDigest;
    const announced = { status: 'ready', epoch, stampKey } as Partial<Announcement> as Announcement;
    this.living.push({ name, announced });
  }

  /** Kind and peer of each difference. */
  look(): string[] {
    this.differences.look();
    return this.differences.list.map(({ kind, peer }) => `${kind} ${peer}`);
  }
}

describe('differences between peers', () => {
  it('are none where a key changes in the order of the manual, nor with a peer that tells no key', () => {
    const given = new Given(stamper('1', '2'));
    given.member('b', stamper('2', '1'), 2);
    given.member('released', undefined, 3);
    assert.deepEqual(given.look(), []);
    assert.deepEqual(given.lines, []);
  });

  it('in the stamps are told by both, and only who is alone with its key is not ready', () => {
    const common = stamper('1');
    const odd = new Given(stamper('2'));
    odd.member('b', common, 5);
    odd.member('c', common, 6);
    assert.deepEqual(odd.look(), ['stamp-key b', 'stamp-key c']);
    assert.equal(odd.differences.isHarmful, true);
    const usual = new Given(common);
    usual.member('b', common, 5);
    usual.member('odd', stamper('2'), 0);
    assert.deepEqual(usual.look(), ['stamp-key odd']);
    assert.equal(usual.differences.isHarmful, false);
  });

  it('are in the name of a stamp key, too: it chooses the key that verifies', () => {
    const secret = Buffer.alloc(32, 7);
    const other = new Stamper([{ id: 'other', secret }]);
    assert.equal(new Stamper([{ id: 'k1', secret }]).knows(other.signerDigest), false);
  });

  it('are logged once, and once more when they are gone', () => {
    const given = new Given(stamper('1'));
    given.member('b', stamper('2'), 2);
    given.look();
    given.look();
    assert.equal(given.lines.length, 1);
    assert.match(
      given.lines[0]!,
      /^b signs stamps with a key that this peer does not have.*stamps\.keys$/,
    );
    assert.equal(given.counters.get('peer_differences', 'stamp-key'), 1);
    given.living.pop();
    assert.deepEqual(given.look(), []);
    assert.equal(given.lines.at(-1), 'peer configuration mismatch resolved');
  });

  it('keep links away: told at once where trust fails, else when it lasts', () => {
    const given = new Given(stamper('1'));
    for (const name of ['b', 'c', 'd']) given.member(name, undefined, 2);
    const nowMs = performance.now();
    const failing = (details: string, isDistrust: boolean, sinceMs: number): LinkFindings => ({
      failure: { details, isDistrust, sinceMs },
    });
    given.findings.set('b', failing('certificate does not name b', true, nowMs));
    given.findings.set('c', failing('ECONNREFUSED', false, nowMs));
    given.findings.set('d', failing('ECONNREFUSED', false, nowMs - differenceLimits.unlinkedMs));
    assert.deepEqual(given.look(), ['link b', 'link d']);
    assert.ok(given.lines[0]!.includes(` at ${given.living[1]!.announced.link}, `));
    assert.match(given.lines[0]!, /link\.tls.*: certificate does not name b$/);
    assert.equal(given.differences.isHarmful, false, 'calls go on where others cannot be linked');
    given.isJoining = true;
    given.look();
    given.isJoining = false;
    given.look();
    assert.deepEqual(given.harms, [true, false]);
  });

  it('are clocks far apart', () => {
    const given = new Given(stamper('1'));
    given.clocksAheadMs.set('c', -90_000).set('d', 90_000);
    assert.deepEqual(given.look(), ['clock c', 'clock d']);
    assert.match(given.lines.join(), /c has a clock 90 s behind .*d has a clock 90 s ahead of/);
  });

  it('are told of those that speak gossip and are no members', () => {
    const given = new Given(stamper('1'));
    given.unknownSources = [{ kind: 'other-key', address: '192.0.2.7' }];
    assert.deepEqual(given.look(), ['other-key 192.0.2.7']);
    assert.match(given.lines[0]!, /^192\.0\.2\.7 uses a different gossip key.*gossip\.keys$/);
  });
});
