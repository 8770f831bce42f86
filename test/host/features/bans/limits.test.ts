import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { banPages } from '../../../../src/host/features/bans/hosted/ban-pages.ts';
import type { AdminRequest } from '../../../../src/host/admin/route.ts';
import { Counters } from '../../../../src/base/counters.ts';
import { ownLevel } from '../../../../src/cluster/features.ts';
import { SharedTables } from '../../../../src/cluster/tables/index.ts';
import { Attempts } from '../../../../src/host/features/bans/attempts.ts';
import { BanList, type Ban } from '../../../../src/host/features/bans/ban-list.ts';
import { banStage } from '../../../../src/host/features/bans/ban-stage.ts';
import { Evidence, type Attempt } from '../../../../src/host/features/bans/evidence.ts';
import { banDefaults, banLimits } from '../../../../src/host/features/bans/limits.ts';
import { Logins } from '../../../../src/host/features/bans/logins.ts';
import type { BanParts } from '../../../../src/host/features/bans/parts.ts';
import type { SipRequest } from '../../../../src/proxy/sip-proxy/request.ts';
import { parseSipMessage, type SipMessage } from '../../../../src/protocol/sip/index.ts';
import { Clock } from '../../../../src/testing/clock.ts';
import { lowerLimits } from '../../../support/lower-limits.ts';
import { arrivalOf, clusterView } from '../../../support/pipeline-parts.ts';
import { PipelinePeer, routesOf } from '../../../support/pipeline-peer.ts';
import type { RequestOptions } from '../../../support/sip-text.ts';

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
  readonly logins: Logins;
  readonly attempts: Attempts;
  readonly logged: Ban[] = [];
  settings: ReturnType<BanParts['settings']> = banDefaults;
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
    const parts: BanParts = {
      ...{ tables, clock, counters, level: () => ownLevel, isExempt: () => false },
      settings: () => this.settings,
      isEnforcedAt: () => this.settings !== undefined,
    };
    const logins = new Logins(parts, (source, account) => this.list.review(source, account));
    this.logins = logins;
    this.list = new BanList({ ...parts, logins, onFound: (ban) => this.logged.push(ban) });
    this.evidence = new Evidence({ ...parts, logins, list: this.list });
    this.attempts = new Attempts({ ...parts, logins, evidence: this.evidence });
    this.evidence.challenged(office, 'sent');
    this.pass(10_000);
  }

  /** Lets time pass. Timers run only in its last two seconds, so that days take no longer. */
  pass(ms: number): void {
    const runMs = Math.min(ms, 2_000);
    this.#skippedMs += ms - runMs;
    this.#clock.run(runMs);
  }

  /** Reports as many failures of an account as a ban needs. */
  fail(account: string, parts: Partial<Attempt> = {}, count: number = banDefaults.failures): void {
    times(count, () =>
      this.evidence.failed({
        ...{ source: office, id: String(this.#failureCount++), account, phone: 'guesser' },
        ...{ nonces: ['sent'], isRegister: true, isConnected: false, ...parts },
      }),
    );
  }

  /** Returns the banned accounts. `*` stands for the whole source. */
  banned(): string[] {
    return this.list
      .all()
      .map(({ account = '*' }) => account)
      .sort();
  }

  spares(account: string, phone: string): boolean {
    return this.list.covering(office, { account, phone }) === undefined;
  }

  count(reason: string): number {
    return this.counters.get('sip_bans', reason);
  }
}

describe('the limits of the evidence', () => {
  it('eventsMax evicts the oldest failure, and the oldest nonce', (t) => {
    lowerLimits(t, banLimits, { eventsMax: 500 });
    const peer = new LonePeer();
    times(banLimits.eventsMax + 1, (at) => peer.fail('anna', { source: addressOf(at) }, 1));
    assert.equal(peer.count('evidence-full'), 1);
    times(banLimits.eventsMax, (at) => peer.evidence.challenged(office, String(at)));
    assert.equal(peer.count('evidence-full'), 2);
  });

  it('waitMs delays a failure with an unknown nonce, so that a login can excuse it', () => {
    const peer = new LonePeer();
    for (const account of ['anna', 'bruno'])
      peer.fail(account, { nonces: ['old'], isConnected: true });
    peer.pass(banLimits.waitMs - 1);
    peer.logins.add(office, 'anna', 'guesser');
    assert.deepEqual(peer.banned(), []);
    peer.pass(1);
    assert.deepEqual(peer.banned(), ['bruno']);
  });

  it('nonceMs ends a nonce that only the shared table still has', () => {
    const bannedAfter = (ms: number): string[] => {
      const peer = new LonePeer();
      times(2 * banLimits.attemptsMax + 1, (at) => peer.evidence.challenged(office, String(at)));
      peer.pass(ms);
      peer.fail('anna');
      return peer.banned();
    };
    assert.deepEqual([banLimits.nonceMs - 20_000, banLimits.nonceMs + 2_000].map(bannedAfter), [
      ['anna'],
      [],
    ]);
  });

  it('reportMs separates the log lines about a guesser that is not banned', () => {
    const peer = new LonePeer();
    peer.settings = undefined;
    const lineCounts = [0, banLimits.reportMs - 1_000, 1_000].map((pauseMs) => {
      peer.pass(pauseMs);
      peer.fail('anna');
      return peer.logged.length;
    });
    assert.deepEqual(lineCounts, [1, 1, 2]);
  });
});

describe('the limits of the logins', () => {
  it('loginsMax evicts the oldest login', (t) => {
    lowerLimits(t, banLimits, { loginsMax: 500 });
    const peer = new LonePeer();
    times(banLimits.loginsMax + 1, (at) => peer.logins.add(addressOf(at), 'anna', 'desk'));
    assert.equal(peer.count('logins-full'), 1);
  });

  it('loginMs ends a login, and only a REGISTER after loginRenewalMs renews it', () => {
    const peer = new LonePeer();
    for (const account of ['early', 'late']) peer.logins.add(office, account, 'desk');
    peer.pass(banLimits.loginRenewalMs - 1);
    peer.logins.add(office, 'early', 'desk');
    peer.pass(1);
    peer.logins.add(office, 'late', 'desk');
    peer.pass(banLimits.loginMs - banLimits.loginRenewalMs / 2);
    for (const account of ['early', 'late']) peer.fail(account, { phone: 'desk' });
    assert.deepEqual(peer.banned(), ['early']);
  });

  it('loginMs also ends a saved login', () => {
    const [before, after] = [new LonePeer(), new LonePeer()];
    before.logins.add(addressOf(1));
    before.pass(60_000);
    before.logins.add(addressOf(2));
    after.pass(banLimits.loginMs + 30_000);
    after.logins.restore(before.logins.all());
    assert.deepEqual(
      [1, 2].map((at) => after.logins.has(addressOf(at))),
      [false, true],
    );
  });

  it('phonesMax spares only the phones that registered last', () => {
    const peer = new LonePeer();
    const phones = Array.from({ length: banLimits.phonesMax + 1 }, (_, at) => `phone${at}`);
    for (const phone of phones) {
      peer.logins.add(office, 'anna', phone);
      peer.pass(1);
    }
    peer.fail('anna');
    assert.equal(peer.count('phones-full'), 1);
    assert.deepEqual(
      phones.filter((phone) => peer.spares('anna', phone)),
      phones.slice(1),
    );
  });

  it('a login that arrives after a ban neither prolongs it nor logs it again', () => {
    const peer = new LonePeer();
    peer.fail('anna');
    peer.pass(banDefaults.forMs / 2);
    peer.logins.add(office, 'anna', 'desk');
    assert.deepEqual([peer.spares('anna', 'desk'), peer.spares('anna', 'other')], [true, false]);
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

  it('removing a ban leaves the networks around it and beside it', () => {
    const { list } = new LonePeer();
    for (const network of ['10.0.0.0/8', '10.1.0.0/16', '10.2.0.0/16'])
      list.add(network, undefined);
    list.remove('10.1.0.0/16');
    assert.deepEqual(list.manualAround('10.1.0.1'), ['10.0.0.0/8']);
    assert.deepEqual(list.manualAround('10.2.0.1'), ['10.0.0.0/8', '10.2.0.0/16']);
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
    const bans = { list, isEnforcedAt: () => true, isStrict: () => true, isExempt: () => false };
    const placed = [{ place: 'screen', create: () => banStage(bans) }] as const;
    const peer = new PipelinePeer('a', clusterView('a', { a: 'ready' }), { placed });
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

function messageOf(startLine: string, cseq: number, ...headers: string[]): SipMessage {
  const lines = [
    startLine,
    `Via: SIP/2.0/TCP ${office};branch=z9hG4bK${cseq}`,
    ...['From: <sip:anna@example.com>;tag=1', 'To: <sip:anna@example.com>', 'Call-ID: 1'],
    ...[`CSeq: ${cseq} REGISTER`, ...headers, '', ''],
  ];
  const parsed = parseSipMessage(Buffer.from(lines.join('\r\n')));
  assert.ok(parsed.ok);
  return parsed.message;
}

/** Delivers a REGISTER that came over a connection. Its Via names the office, whatever its source is. */
function send({ attempts }: LonePeer, cseq: number, account = 'anna', address = office): void {
  const credentials = `Authorization: Digest username="${account}", response="1"`;
  const message = messageOf('REGISTER sip:example.com SIP/2.0', cseq, credentials);
  attempts.delivering({
    message,
    arrival: { transport: 'TCP', address, flow: 't0-1' },
  } as SipRequest);
}

function respond({ attempts }: LonePeer, cseq: number, status: number): void {
  const response = messageOf(`SIP/2.0 ${status} Status`, cseq);
  attempts.responded(response, response.topVia!, 't0-1');
}

describe('the attempts', () => {
  it('belong to the address of their connection, and not to that in their Via', () => {
    const peer = new LonePeer();
    send(peer, 1, 'anna', addressOf(1));
    respond(peer, 1, 200);
    assert.deepEqual([peer.logins.has(addressOf(1)), peer.logins.has(office)], [true, false]);
  });

  it('prove no account if two share a CSeq', () => {
    const peer = new LonePeer();
    for (const account of ['anna', 'own']) send(peer, 1, account);
    respond(peer, 1, 200);
    assert.deepEqual(peer.logins.phonesOf(office, 'anna'), []);
    assert.equal(peer.counters.get('sip_auth_failures', 'challenged'), 2);
  });

  it('attemptsMax forgets the oldest request', (t) => {
    lowerLimits(t, banLimits, { attemptsMax: 500 });
    const peer = new LonePeer();
    times(banLimits.attemptsMax + 1, (at) => send(peer, at + 1));
    const counts = [1, 2].map((cseq) => {
      respond(peer, cseq, 403);
      return peer.counters.get('sip_auth_failures', 'forbidden');
    });
    assert.deepEqual([counts, peer.count('attempts-full')], [[0, 1], 1]);
  });

  it('accountCharactersMax shortens names, and keeps them distinct', () => {
    const peer = new LonePeer();
    const longest = 'a'.repeat(banLimits.accountCharactersMax);
    peer.settings = { ...banDefaults, failures: 1 };
    peer.logins.add(office);
    for (const [at, rest] of ['', 'b'.repeat(200), 'c'.repeat(200)].entries()) {
      send(peer, at + 1, longest + rest);
      respond(peer, at + 1, 403);
    }
    peer.pass(banLimits.waitMs);
    const [whole, ...shortened] = peer.banned();
    assert.deepEqual([whole, shortened.length, peer.count('long-account')], [longest, 2, 2]);
    assert.match(shortened[0]!, new RegExp(`^${longest}….{16}$`, 'u'));
  });
});
