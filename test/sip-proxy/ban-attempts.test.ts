import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Counters } from '../../src/base/counters.ts';
import { Attempts } from '../../src/sip-proxy/bans/attempts.ts';
import type { SipRequest } from '../../src/sip-proxy/request.ts';
import { arrivalOf, parsed } from '../support/pipeline-parts.ts';
import { request, sip, type RequestOptions } from '../support/sip-text.ts';

/** Plays requests with credentials in one Call-ID, each with its response, and returns the resulting evidence. */
function evidenceOf(...steps: readonly (readonly [RequestOptions, status: number])[]) {
  const evidence = { failed: [] as string[], passed: [] as string[], registered: [] as string[] };
  const attempts = new Attempts({
    ...{ now: () => 0, counters: new Counters(), isExempt: () => false },
    evidence: {
      failed: (_address, _id, { exchange }) => void evidence.failed.push(exchange),
      passed: (_address, exchange) => void evidence.passed.push(exchange),
      registered: (_address, account) => void evidence.registered.push(account),
    },
  });
  for (const [at, [options, status]] of steps.entries()) {
    const extra = [`Authorization: Digest username="anna", response="${at}"`];
    const message = parsed(request({ ...options, cseq: at + 1, extra }));
    attempts.delivering({ message, arrival: arrivalOf() } as SipRequest, undefined, 'a');
    const lines = [
      `SIP/2.0 ${status} Status`,
      `Call-ID: ${message.callId}`,
      `CSeq: ${at + 1} ${message.method}`,
    ];
    attempts.responded(parsed(sip(lines)), undefined, 'u0');
  }
  return evidence;
}

describe('an accepted request with credentials', () => {
  it('proves its account only if it is a REGISTER', () => {
    assert.deepEqual(evidenceOf([{ method: 'REGISTER' }, 200]).registered, ['anna']);
    for (const method of ['INVITE', 'OPTIONS'])
      assert.deepEqual(evidenceOf([{ method }, 200]).registered, [], method);
  });

  it('excuses an earlier failure only if it repeats the failed request', () => {
    const excuses = (retry: RequestOptions): boolean => {
      const { failed, passed } = evidenceOf([{}, 407], [retry, 200]);
      assert.deepEqual([failed.length, passed.length], [1, 1]);
      return failed[0] === passed[0];
    };
    assert.equal(excuses({ fromTag: 'other' }), true);
    const others = [{ method: 'OPTIONS' }, { uri: 'sip:echo@example.com' }, { toTag: 'to1' }];
    assert.deepEqual(others.map(excuses), [false, false, false]);
  });
});
