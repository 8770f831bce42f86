import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { clientTransactionLimits } from '../../../src/protocol/sip/limits.ts';
import {
  ClientTransactions,
  type ClientEffect,
  type ClientInput,
  type ClientTransaction,
  type RequestParts,
  type SipMessage,
} from '../../../src/protocol/sip/index.ts';
import { parsed } from '../../support/pipeline-parts.ts';
import { sip } from '../../support/sip-text.ts';

function partsOf(method: string, branch = 'z9hG4bK1'): RequestParts {
  return {
    method,
    uri: 'sip:bob@example.org',
    sentBy: 'host.example:5060',
    branch,
    from: '<sip:ann@example.com>;tag=a1',
    to: '<sip:bob@example.org>',
    callId: 'call-1',
    sequence: 3,
    routes: ['<sip:p1;lr>', '<sip:p2;lr>'],
    headers: [['Require', 'x']],
    body: Buffer.from('body'),
  };
}

function responseTo(
  method: string,
  status: number,
  { branch = 'z9hG4bK1', toTag = 'b1' } = {},
): SipMessage {
  return parsed(
    sip([
      `SIP/2.0 ${status} Some Reason`,
      `Via: SIP/2.0/UDP host.example:5060;branch=${branch};received=192.0.2.1`,
      'From: <sip:ann@example.com>;tag=a1',
      `To: <sip:bob@example.org>;tag=${toTag}`,
      'Call-ID: call-1',
      `CSeq: 3 ${method}`,
    ]),
  );
}

/** The table on virtual time: `advance` serves every wake that the table asked for on the way. */
class Bench {
  now = 0;
  readonly table: ClientTransactions;
  readonly sent: SipMessage[] = [];
  readonly #events: string[] = [];
  #wakeAt = Infinity;

  constructor(transactionsMax?: number) {
    this.table = new ClientTransactions(transactionsMax === undefined ? {} : { transactionsMax });
  }

  /** What happened since the last call, with its time: methods sent, statuses shown, and other effects. */
  take(): string[] {
    return this.#events.splice(0);
  }

  begin(method: string, branch?: string): ClientTransaction {
    const begun = this.table.begin(partsOf(method, branch), this.now);
    assert.ok(begun);
    this.#do(begun.effects);
    return begun.transaction;
  }

  handle(input: ClientInput): void {
    this.#do(this.table.handle(input, this.now));
  }

  receive(...of: Parameters<typeof responseTo>): void {
    this.handle({ kind: 'response', message: responseTo(...of) });
  }

  advance(ms: number): void {
    const end = this.now + ms;
    while (this.#wakeAt <= end) {
      this.now = Math.max(this.now, this.#wakeAt);
      this.#wakeAt = Infinity;
      this.handle({ kind: 'wake' });
    }
    this.now = end;
  }

  #do(effects: readonly ClientEffect[]): void {
    for (const effect of effects) {
      if (effect.kind === 'wake') {
        assert.ok(effect.at < this.#wakeAt, 'a wake is asked for only when it is earlier');
        this.#wakeAt = effect.at;
      } else {
        this.#events.push(`${this.now} ${this.#describe(effect)}`);
      }
    }
  }

  #describe(effect: Exclude<ClientEffect, { kind: 'wake' }>): string {
    switch (effect.kind) {
      case 'send':
        this.sent.push(parsed(effect.bytes));
        return this.sent.at(-1)!.method;
      case 'answered':
        assert.equal(effect.transaction.isAnswered, effect.message.status >= 200);
        return `${effect.message.status} ${effect.message.toTag ?? ''}`;
      case 'expired':
      case 'unknown':
        return effect.kind;
    }
  }
}

function begun(method: string): Bench {
  const bench = new Bench();
  bench.begin(method);
  bench.take();
  return bench;
}

/** An INVITE that rings since 100 ms. */
function ringing(): { bench: Bench; invite: ClientTransaction } {
  const bench = new Bench();
  const invite = bench.begin('INVITE');
  bench.advance(100);
  bench.receive('INVITE', 180);
  bench.take();
  return { bench, invite };
}

describe('a request without answer', () => {
  it('is repeated ever more slowly when it is an INVITE, and then expires', () => {
    const bench = new Bench();
    const invite = bench.begin('INVITE');
    bench.advance(40_000);
    const times = [0, 500, 1_500, 3_500, 7_500, 15_500, 31_500];
    assert.deepEqual(bench.take(), [...times.map((at) => `${at} INVITE`), '32000 expired']);
    assert.equal(bench.table.size, 0);
    assert.equal(invite.isAnswered, false);
    assert.deepEqual(new Set(bench.sent.map(({ bytes }) => bytes.toString())).size, 1);
  });

  it('is repeated at least every four seconds when it is another', () => {
    const bench = new Bench();
    bench.begin('BYE');
    bench.advance(40_000);
    const times = [0, 500, 1_500, 3_500, 7_500, 11_500, 15_500, 19_500, 23_500, 27_500, 31_500];
    assert.deepEqual(bench.take(), [...times.map((at) => `${at} BYE`), '32000 expired']);
  });
});

describe('a provisional response', () => {
  it('ends the repetitions of an INVITE, and each is shown', () => {
    const { bench } = ringing();
    bench.advance(59_900);
    bench.receive('INVITE', 180, { toTag: 'b2' });
    bench.advance(300_000);
    assert.deepEqual(bench.take(), ['60000 180 b2']);
  });

  it('lets another request be repeated every four seconds until it expires', () => {
    const bench = begun('INFO');
    bench.advance(200);
    bench.receive('INFO', 100);
    bench.advance(40_000);
    const times = [500, 4_500, 8_500, 12_500, 16_500, 20_500, 24_500, 28_500];
    const repeated = times.map((at) => `${at} INFO`);
    assert.deepEqual(bench.take(), ['200 100 b1', ...repeated, '32000 expired']);
  });

  it('without a final one has the INVITE cancelled at the limit', () => {
    const { bench } = ringing();
    const limit = 100 + clientTransactionLimits.inviteAnswerMsMax;
    bench.advance(clientTransactionLimits.inviteAnswerMsMax);
    assert.deepEqual(bench.take(), [`${limit} CANCEL`]);
    bench.receive('CANCEL', 200);
    bench.advance(32_000);
    assert.deepEqual(bench.take(), [`${limit + 32_000} expired`]);
  });
});

describe('a final response', () => {
  it('from 300 on is acknowledged each time and shown once', () => {
    const bench = begun('INVITE');
    bench.receive('INVITE', 486);
    assert.deepEqual(bench.take(), ['0 ACK', '0 486 b1']);
    bench.advance(31_000);
    bench.receive('INVITE', 486);
    assert.deepEqual(bench.take(), ['31000 ACK']);
    const [invite, first, second] = bench.sent;
    assert.deepEqual(first?.bytes, second?.bytes);
    assert.deepEqual(first?.bytes.toString().split('\r\n'), [
      'ACK sip:bob@example.org SIP/2.0',
      `Via: ${invite!.header('Via')!}`,
      'Route: <sip:p1;lr>',
      'Route: <sip:p2;lr>',
      'Max-Forwards: 70',
      'From: <sip:ann@example.com>;tag=a1',
      'To: <sip:bob@example.org>;tag=b1',
      'Call-ID: call-1',
      'CSeq: 3 ACK',
      'Content-Length: 0',
      '',
      '',
    ]);
    bench.advance(1_000);
    assert.equal(bench.table.size, 0);
    bench.receive('INVITE', 486);
    assert.deepEqual(bench.take(), ['32000 unknown']);
  });

  it('that accepts an INVITE is shown each time, copies and forks, and not acknowledged', () => {
    const { bench } = ringing();
    bench.receive('INVITE', 200);
    bench.receive('INVITE', 200);
    bench.receive('INVITE', 200, { toTag: 'fork' });
    bench.receive('INVITE', 180, { toTag: 'late' });
    assert.deepEqual(bench.take(), ['100 200 b1', '100 200 b1', '100 200 fork']);
    bench.advance(32_000);
    bench.receive('INVITE', 200);
    assert.deepEqual(bench.take(), ['32100 unknown']);
  });

  it('of one fork does not hide that of another', () => {
    const refused = begun('INVITE');
    refused.receive('INVITE', 503);
    refused.receive('INVITE', 200, { toTag: 'fork' });
    assert.deepEqual(refused.take(), ['0 ACK', '0 503 b1', '0 200 fork']);
    const accepted = begun('INVITE');
    accepted.receive('INVITE', 200);
    accepted.receive('INVITE', 503, { toTag: 'fork' });
    assert.deepEqual(accepted.take(), ['0 200 b1', '0 ACK']);
  });

  it('to another request is shown once, and its copies are known for five seconds', () => {
    const bench = begun('BYE');
    bench.receive('BYE', 200);
    bench.receive('BYE', 200);
    bench.advance(4_990);
    bench.receive('BYE', 481);
    assert.deepEqual(bench.take(), ['0 200 b1']);
    bench.advance(10);
    assert.equal(bench.table.size, 0);
    bench.receive('BYE', 200);
    assert.deepEqual(bench.take(), ['5000 unknown']);
  });
});

describe('a CANCEL', () => {
  it('waits for a first response, and is repeated until it is answered', () => {
    const bench = new Bench();
    const transaction = bench.begin('INVITE');
    bench.handle({ kind: 'cancel', transaction });
    bench.advance(600);
    assert.deepEqual(bench.take(), ['0 INVITE', '500 INVITE']);
    bench.receive('INVITE', 100);
    bench.handle({ kind: 'cancel', transaction });
    bench.advance(2_000);
    assert.deepEqual(bench.take(), ['600 100 b1', '600 CANCEL', '1100 CANCEL', '2100 CANCEL']);
    bench.receive('CANCEL', 200);
    bench.advance(10_000);
    bench.receive('INVITE', 487);
    assert.deepEqual(bench.take(), ['12600 ACK', '12600 487 b1']);
    const cancel = bench.sent.find(({ method }) => method === 'CANCEL');
    assert.deepEqual(cancel?.bytes.toString().split('\r\n'), [
      'CANCEL sip:bob@example.org SIP/2.0',
      'Via: SIP/2.0/UDP host.example:5060;branch=z9hG4bK1',
      'Route: <sip:p1;lr>',
      'Route: <sip:p2;lr>',
      'Max-Forwards: 70',
      'From: <sip:ann@example.com>;tag=a1',
      'To: <sip:bob@example.org>',
      'Call-ID: call-1',
      'CSeq: 3 CANCEL',
      'Content-Length: 0',
      '',
      '',
    ]);
  });

  it('is never sent when nothing answers the INVITE', () => {
    const bench = new Bench();
    bench.handle({ kind: 'cancel', transaction: bench.begin('INVITE') });
    bench.advance(40_000);
    assert.equal(bench.take().at(-1), '32000 expired');
    assert.deepEqual(new Set(bench.sent.map(({ method }) => method)), new Set(['INVITE']));
  });

  it('gives its INVITE 32 seconds, answered or not', () => {
    for (const isAnswered of [true, false]) {
      const { bench, invite } = ringing();
      bench.advance(900);
      bench.handle({ kind: 'cancel', transaction: invite });
      if (isAnswered) bench.receive('CANCEL', 200);
      bench.advance(40_000);
      const events = bench.take();
      assert.equal(events.length, isAnswered ? 2 : 12);
      assert.equal(events.at(-1), '33000 expired');
      assert.equal(bench.table.size, 0);
    }
  });

  it('is repeated for itself when its answer alone is lost', () => {
    const { bench, invite } = ringing();
    bench.handle({ kind: 'cancel', transaction: invite });
    bench.receive('INVITE', 487);
    bench.advance(500);
    bench.receive('CANCEL', 200);
    bench.advance(40_000);
    assert.deepEqual(bench.take(), ['100 CANCEL', '100 ACK', '100 487 b1', '600 CANCEL']);
    assert.equal(bench.table.size, 0);
  });

  it('may cross the answer, and behind it none is sent', () => {
    const { bench, invite } = ringing();
    bench.handle({ kind: 'cancel', transaction: invite });
    bench.receive('INVITE', 200);
    bench.receive('CANCEL', 481);
    bench.handle({ kind: 'cancel', transaction: invite });
    bench.advance(40_000);
    bench.handle({ kind: 'cancel', transaction: invite });
    assert.deepEqual(bench.take(), ['100 CANCEL', '100 200 b1']);
  });
});

describe('the table of client transactions', () => {
  it('takes no more than its limit', () => {
    const bench = new Bench(2);
    bench.begin('INFO', 'z9hG4bKa');
    bench.begin('INFO', 'z9hG4bKb');
    assert.equal(bench.table.begin(partsOf('INFO', 'z9hG4bKc'), 0), undefined);
    bench.advance(32_000);
    const transaction = bench.begin('INVITE', 'z9hG4bKc');
    bench.begin('INFO', 'z9hG4bKd');
    bench.receive('INVITE', 180, { branch: 'z9hG4bKc' });
    bench.handle({ kind: 'cancel', transaction });
    assert.equal(bench.table.size, 3, 'a CANCEL finds room above it');
  });

  it('evicts a completed transaction for a new one, and sends a BYE although it is full', () => {
    const bench = new Bench(1);
    bench.begin('INVITE', 'z9hG4bKa');
    bench.receive('INVITE', 200, { branch: 'z9hG4bKa' });
    bench.begin('INVITE', 'z9hG4bKb');
    assert.equal(bench.table.size, 1);
    bench.begin('BYE', 'z9hG4bKc');
    assert.equal(bench.table.begin(partsOf('BYE', 'z9hG4bKd'), 0), undefined);
  });

  it('serves the timers of all transactions together', () => {
    const bench = new Bench();
    for (const [now, branch] of ['z9hG4bKa', 'z9hG4bKb', 'z9hG4bKc'].entries()) {
      bench.now = now + 1;
      bench.begin('INFO', branch);
    }
    bench.take();
    bench.advance(600);
    assert.deepEqual(bench.take(), ['510 INFO', '510 INFO', '510 INFO']);
  });

  it('tells of responses to nothing that it knows', () => {
    const bench = begun('INVITE');
    bench.receive('INVITE', 200, { branch: 'z9hG4bKother' });
    bench.receive('BYE', 200);
    bench.receive('CANCEL', 200);
    bench.handle({ kind: 'response', message: parsed(sip(['SIP/2.0 200 OK', 'CSeq: 3 INVITE'])) });
    const broken = responseTo('INVITE', 486).bytes.toString().replace('b1', 'b1\rEvil: 1');
    bench.handle({ kind: 'response', message: parsed(Buffer.from(broken)) });
    assert.deepEqual(bench.take(), Array<string>(5).fill('0 unknown'));
  });

  it('throws for misuse', () => {
    const bench = new Bench();
    const info = bench.begin('INFO');
    assert.throws(() => bench.begin('INFO'), /branch/);
    for (const method of ['ACK', 'CANCEL']) assert.throws(() => bench.begin(method), TypeError);
    assert.throws(() => bench.table.handle({ kind: 'cancel', transaction: info }, 0), TypeError);
    const foreign = { branch: 'z9hG4bKforeign', isAnswered: false };
    assert.throws(() => bench.table.handle({ kind: 'cancel', transaction: foreign }, 0), TypeError);
  });

  it('brings every request to one end, whatever comes back in whatever order', async () => {
    const branch = fc.constantFrom('z9hG4bK0', 'z9hG4bK1', 'z9hG4bK2');
    const method = fc.constantFrom('INVITE', 'INFO', 'CANCEL');
    const step = fc.oneof(
      fc.record({ branch, method, status: fc.constantFrom(100, 180, 200, 302, 487) }),
      fc.record({ cancelled: fc.nat(1) }),
      fc.record({ waitedMs: fc.nat(40_000) }),
    );
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 30 }), (steps) => {
        const bench = new Bench();
        const invites = ['z9hG4bK0', 'z9hG4bK1'].map((name) => bench.begin('INVITE', name));
        const all = [...invites, bench.begin('INFO', 'z9hG4bK2')];
        for (const each of steps) {
          if ('waitedMs' in each) bench.advance(each.waitedMs);
          else if ('cancelled' in each) {
            bench.handle({ kind: 'cancel', transaction: invites[each.cancelled]! });
          } else bench.receive(each.method, each.status, { branch: each.branch });
        }
        bench.advance(clientTransactionLimits.inviteAnswerMsMax + 100_000);
        assert.equal(bench.table.size, 0);
        const expired = bench.take().filter((event) => event.endsWith('expired'));
        assert.equal(expired.length, all.filter(({ isAnswered }) => !isAnswered).length);
      }),
      { numRuns: 300 },
    );
  });
});
