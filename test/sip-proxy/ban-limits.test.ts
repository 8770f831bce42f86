import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { banPages } from '../../src/admin/ban-pages.ts';
import type { AdminRequest } from '../../src/admin/route.ts';
import { Counters } from '../../src/base/counters.ts';
import { SharedTables } from '../../src/cluster/tables/index.ts';
import { Attempts } from '../../src/sip-proxy/bans/attempts.ts';
import { BanList, type Ban, type BanSettings } from '../../src/sip-proxy/bans/ban-list.ts';
import { Evidence } from '../../src/sip-proxy/bans/evidence.ts';
import { banDefaults, banLimits } from '../../src/sip-proxy/bans/limits.ts';
import type { Failure } from '../../src/sip-proxy/bans/score.ts';
import type { SipRequest } from '../../src/sip-proxy/request.ts';
import { parseSipMessage, type SipMessage } from '../../src/sip/index.ts';
import { Clock } from '../../src/testing/clock.ts';
import { arrivalOf, clusterView } from '../support/pipeline-parts.ts';
import { PipelinePeer, routesOf } from '../support/pipeline-peer.ts';
import type { RequestOptions } from '../support/sip-text.ts';

const office = '203.0.113.10';
const addressOf = (at: number): string => `10.${at >> 16}.${(at >> 8) & 255}.${at & 255}`;

function times(count: number, action: (at: number) => void): void {
  for (let at = 0; at < count; at++) action(at);
}

/** The ban tables of a peer that has no other peers. */
class LonePeer {
  readonly counters = new Counters();
  readonly list: BanList;
  readonly evidence: Evidence;
  readonly logged: Ban[] = [];
  settings: BanSettings | undefined = banDefaults;
  readonly #clock = new Clock();
  #skippedMs = 0;
  #failureCount = 0;

  constructor() {
    const { counters } = this;
    const now = (): number => this.#clock.nowMs + this.#skippedMs;
    const schedule: Clock['schedule'] = (atMs, callback) =>
      this.#clock.schedule(atMs - this.#skippedMs, callback);
    const clock = { now, schedule, unixMs: () => 1e12 + now() };
    const tables = new SharedTables({
      ...{ self: { name: 'a', instance: 'a', isSelfContained: false }, clock, counters },
      links: () => ({ isUp: () => false, isCongested: () => false, sendTables: () => false }),
      isActive: () => true,
      awayPeers: () => [],
    });
    this.list = new BanList({
      ...{ tables, clock, counters },
      onFound: (ban) => this.logged.push(ban),
      onBanned: (source) => this.evidence.reviewSoon(source),
    });
    this.evidence = new Evidence({
      ...{ tables, clock, counters, list: this.list },
      settings: () => this.settings,
      isShared: () => true,
    });
    this.pass(10_000);
  }

  /** Lets time pass. Timers run only in its last two seconds, so that days take no longer. */
  pass(ms: number): void {
    const runMs = Math.min(ms, 2_000);
    this.#skippedMs += ms - runMs;
    this.#clock.run(runMs);
  }

  fail(account: string, parts: Partial<Failure> = {}, address = office): void {
    const id = String(this.#failureCount++);
    this.evidence.failed(address, id, {
      ...{ account, phone: 'guesser', exchange: id, kind: 'challenge', isAnswer: true },
      ...{ isRegister: true, isServerChallenging: true, isServerAccepting: true, ...parts },
    });
  }

  /** Guesses the passwords of enough accounts for a ban of the whole source. */
  spray(): void {
    times(banDefaults.failures, (at) => this.fail(`x${at}`));
  }

  /** Waits for the score, and returns the banned accounts. `*` stands for the whole source. */
  banned(): string[] {
    this.pass(banLimits.scoreMs);
    return this.list.findingsAt(office).map(({ account = '*' }) => account);
  }

  count(reason: string): number {
    return this.counters.get('sip_bans', reason);
  }
}

describe('the limits of the evidence', () => {
  it('eventsMax evicts the oldest failure, and the oldest retry', () => {
    const peer = new LonePeer();
    times(banLimits.eventsMax + 1, (at) => peer.fail('anna', {}, addressOf(at)));
    assert.equal(peer.count('evidence-full'), 1);
    times(banLimits.eventsMax + 1, (at) => peer.evidence.passed(office, String(at)));
    assert.equal(peer.count('evidence-full'), 2);
  });

  it('sourceFailuresMax and sourceFailuresPerSecond bound the failures of one source', () => {
    const peer = new LonePeer();
    peer.settings = undefined;
    times(banLimits.sourceFailuresMax + 1, () => peer.fail('anna'));
    assert.equal(peer.count('source-rate'), 1);
    peer.pass(1_000);
    times(banLimits.sourceFailuresPerSecond + 1, () => peer.fail('anna'));
    assert.equal(peer.count('source-rate'), 2);
    peer.settings = banDefaults;
    peer.banned();
    assert.equal(peer.list.all()[0]!.failures, banLimits.sourceFailuresMax);
  });

  it('graceMs delays the failures that a retry may excuse', () => {
    const peer = new LonePeer();
    times(banLimits.gracedMax, () => peer.fail('anna', { isAnswer: false }));
    peer.pass(banLimits.graceMs - 2 * banLimits.scoreMs);
    assert.deepEqual([peer.banned(), peer.banned(), peer.count('grace-full')], [[], ['anna'], 0]);
  });

  it('gracedMax ends that delay', () => {
    const peer = new LonePeer();
    times(banLimits.gracedMax + 1, () => peer.fail('anna', { isAnswer: false }));
    assert.deepEqual([peer.banned(), peer.count('grace-full')], [['anna'], 1]);
  });

  it('doubtfulPerFailure doubtful failures count as one', () => {
    const peer = new LonePeer();
    const fail = (): void => peer.fail('anna', { phone: 'desk', isServerAccepting: false });
    peer.evidence.registered(office, 'anna', 'desk');
    times(banDefaults.failures * banLimits.doubtfulPerFailure - 1, fail);
    assert.deepEqual(peer.banned(), []);
    fail();
    assert.deepEqual(peer.banned(), ['anna']);
    peer.pass(1_000);
    assert.deepEqual(peer.list.findingsAt(office)[0]!.spared, []);
  });

  it('reportMs separates the log lines about a guesser that is not banned', () => {
    const peer = new LonePeer();
    peer.settings = undefined;
    const lineCounts = [0, banLimits.reportMs - 1_000, 1_000].map((pauseMs) => {
      peer.pass(pauseMs);
      times(banDefaults.failures, () => peer.fail('anna'));
      peer.banned();
      return peer.logged.length;
    });
    assert.deepEqual(lineCounts, [1, 1, 2]);
  });
});

describe('the limits of the logins', () => {
  it('loginsMax evicts the oldest login', () => {
    const peer = new LonePeer();
    times(banLimits.loginsMax + 1, (at) => peer.evidence.registered(addressOf(at), 'anna', 'desk'));
    assert.equal(peer.count('logins-full'), 1);
  });

  it('loginMs ends a login, and only a REGISTER after loginRenewalMs renews it', () => {
    const peer = new LonePeer();
    for (const account of ['early', 'late']) peer.evidence.registered(office, account, 'desk');
    peer.pass(banLimits.loginRenewalMs - 1);
    peer.evidence.registered(office, 'early', 'desk');
    peer.pass(1);
    peer.evidence.registered(office, 'late', 'desk');
    peer.pass(banLimits.loginMs - banLimits.loginRenewalMs / 2);
    for (const account of ['early', 'late']) times(banDefaults.failures, () => peer.fail(account));
    assert.deepEqual(peer.banned(), ['early', 'late']);
    assert.deepEqual(
      peer.list.findingsAt(office).map(({ spared }) => spared),
      [[], ['desk']],
    );
  });

  it('phonesMax spares only the phones that registered last', () => {
    const peer = new LonePeer();
    const phones = Array.from({ length: banLimits.phonesMax + 1 }, (_, at) => `phone${at}`);
    for (const phone of phones) {
      peer.evidence.registered(office, 'anna', phone);
      peer.pass(1);
    }
    times(banDefaults.failures, () => peer.fail('anna'));
    assert.deepEqual([peer.banned(), peer.count('phones-full')], [['anna'], 1]);
    assert.deepEqual(peer.list.findingsAt(office)[0]!.spared, phones.slice(1).reverse());
  });

  it('sparedMax ends and prevents the ban of a whole source, but not that of an account', () => {
    const peer = new LonePeer();
    times(banLimits.sparedMax, (at) => peer.evidence.registered(office, `u${at}`, 'desk'));
    peer.spray();
    assert.deepEqual([peer.banned(), peer.count('spared-full')], [['*'], 0]);
    peer.evidence.registered(office, 'further', 'desk');
    assert.deepEqual([peer.banned(), peer.count('spared-full')], [[], 1]);
    peer.spray();
    times(banDefaults.failures, () => peer.fail('anna'));
    assert.deepEqual([peer.banned(), peer.count('spared-full')], [['anna'], 2]);
  });

  it('a login that arrives after a ban neither prolongs it nor logs it again', () => {
    const peer = new LonePeer();
    peer.spray();
    peer.banned();
    peer.pass(banDefaults.forMs / 2);
    peer.evidence.registered(office, 'anna', 'desk');
    peer.banned();
    assert.equal(peer.list.findingsAt(office)[0]!.spared.length, 1);
    peer.pass(banDefaults.forMs / 2 + 1_000);
    assert.deepEqual([peer.banned(), peer.logged.length], [[], 1]);
  });
});

describe('the limits of manual bans', () => {
  async function put({ list }: LonePeer, body: object): Promise<number> {
    const source = { list, isShared: () => true, isAutomatic: () => true, isExempt: () => false };
    const route = banPages(source, () => undefined).find(({ method }) => method === 'PUT')!;
    const request = { by: 'test', body: () => Promise.resolve(JSON.stringify(body)) };
    return (await route.serve(request as AdminRequest)).status;
  }

  it('manualMsMax and prefixBitsMin reject a longer or wider ban', async () => {
    const peer = new LonePeer();
    const { manualMsMax, prefixBitsMin } = banLimits;
    assert.equal(await put(peer, { address: office, forMs: manualMsMax }), 200);
    assert.equal(await put(peer, { address: office, forMs: manualMsMax + 1 }), 400);
    assert.equal(await put(peer, { address: `10.0.0.0/${prefixBitsMin}` }), 200);
    assert.equal(await put(peer, { address: `10.0.0.0/${prefixBitsMin - 1}` }), 400);
  });

  it('manualMax rejects a further ban, but lets one be replaced', async () => {
    const peer = new LonePeer();
    times(banLimits.manualMax, (at) => peer.list.add(addressOf(at), undefined));
    assert.equal(await put(peer, { address: office }), 507);
    assert.equal(await put(peer, { address: addressOf(0) }), 200);
    assert.equal(peer.count('manual-full'), 1);
  });
});

describe('the exception for the dialogs of a banned source', () => {
  /** Bans a source during its call, and returns whether its next request is dropped. */
  function isDropped(next: (routes: readonly string[]) => RequestOptions): boolean {
    const { list } = new LonePeer();
    const bans = { list, isAutomatic: () => true, isExempt: () => false };
    const peer = new PipelinePeer('a', clusterView('a', { a: 'ready' }), { bans });
    const arrival = arrivalOf({ address: office });
    peer.route({}, arrival);
    list.add(office, undefined);
    peer.hear({ cseq: 2, toTag: 'to1', ...next(routesOf(peer.last.message)) }, arrival);
    return peer.counters.get('sip_drops', 'banned-manually') === 1;
  }

  it('needs a stamp, because any sender can write a To tag', () => {
    assert.equal(
      isDropped((extra) => ({ method: 'INVITE', extra })),
      false,
    );
    assert.equal(
      isDropped(() => ({ method: 'INVITE' })),
      true,
    );
  });

  it('does not cover a REGISTER with the To tag and the stamp of a call', () => {
    assert.equal(
      isDropped((extra) => ({ method: 'REGISTER', extra })),
      true,
    );
  });
});

/** Passes the REGISTERs of one phone and their responses to {@link Attempts}, and collects the failures. */
class Registrar {
  readonly counters = new Counters();
  readonly failures: Failure[] = [];
  nowMs = 0;
  readonly #attempts = new Attempts({
    ...{ now: () => this.nowMs, counters: this.counters, isExempt: () => false },
    evidence: {
      failed: (_address, _id, failure) => void this.failures.push(failure),
      passed: () => undefined,
      registered: () => undefined,
    },
  });

  send(cseq: number, account = 'anna'): void {
    const credentials = `Authorization: Digest username="${account}", response="1"`;
    const message = messageOf('REGISTER sip:example.com SIP/2.0', cseq, credentials);
    const arrival = { transport: 'UDP', address: office, port: 5060 };
    this.#attempts.delivering({ message, arrival } as SipRequest, undefined, 'a');
  }

  respond(cseq: number, status: number): void {
    this.#attempts.responded(messageOf(`SIP/2.0 ${status} Status`, cseq), undefined, 'u');
  }

  /** Plays a REGISTER that gets 403 at a given time. */
  failureAt(nowMs: number, cseq: number, account?: string): Failure {
    this.nowMs = nowMs;
    this.send(cseq, account);
    this.respond(cseq, 403);
    return this.failures.at(-1)!;
  }
}

function messageOf(startLine: string, cseq: number, ...headers: string[]): SipMessage {
  const lines = [
    startLine,
    `Via: SIP/2.0/UDP ${office};branch=z9hG4bK${cseq}`,
    ...['From: <sip:anna@example.com>;tag=1', 'To: <sip:anna@example.com>', 'Call-ID: 1'],
    ...[`CSeq: ${cseq} REGISTER`, ...headers, '', ''],
  ];
  const parsed = parseSipMessage(Buffer.from(lines.join('\r\n')));
  assert.ok(parsed.ok);
  return parsed.message;
}

describe('the limits of the attempts', () => {
  it('attemptsMax forgets the oldest request', () => {
    const registrar = new Registrar();
    times(banLimits.attemptsMax + 1, (at) => registrar.send(at + 1));
    registrar.respond(1, 403);
    assert.equal(registrar.failures.length, 0);
    registrar.respond(2, 403);
    assert.equal(registrar.failures.length, 1);
    assert.equal(registrar.counters.get('sip_bans', 'attempts-full'), 1);
  });

  it('accountCharactersMax shortens names, and keeps them distinct', () => {
    const registrar = new Registrar();
    const longest = 'a'.repeat(banLimits.accountCharactersMax);
    const [whole, one, other] = ['', 'b'.repeat(200), 'c'.repeat(200)].map(
      (rest, at) => registrar.failureAt(0, at + 1, longest + rest).account,
    );
    assert.equal(whole, longest);
    assert.match(one!, new RegExp(`^${longest}….{16}$`, 'u'));
    assert.notEqual(one, other);
    assert.equal(registrar.counters.get('sip_bans', 'long-account'), 2);
  });

  it('answerMs is the time in which a request answers a challenge', () => {
    const registrar = new Registrar();
    for (const cseq of [10, 20]) registrar.respond(cseq, 401);
    assert.equal(registrar.failureAt(banLimits.answerMs - 1, 11).isAnswer, true);
    assert.equal(registrar.failureAt(banLimits.answerMs, 21).isAnswer, false);
  });

  for (const [limit, status, fact] of [
    ['acceptingMs', 200, 'isServerAccepting'],
    ['challengingMs', 401, 'isServerChallenging'],
  ] as const) {
    it(`${limit} is the time for which a ${status} describes its server`, () => {
      const registrar = new Registrar();
      registrar.send(1);
      registrar.respond(1, status);
      assert.equal(registrar.failureAt(banLimits[limit] - 1, 10)[fact], true);
      assert.equal(registrar.failureAt(banLimits[limit], 20)[fact], false);
    });
  }
});
