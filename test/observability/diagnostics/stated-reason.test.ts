import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  reasonLimits,
  reasonOfResponse,
} from '../../../src/observability/diagnostics/stated-reason.ts';
import { messageOf } from '../../../src/protocol/sip/index.ts';

function reasonOf(phrase: string, ...headers: string[]): ReturnType<typeof reasonOfResponse> {
  const lines = [`SIP/2.0 403 ${phrase}`, 'Call-ID: a', 'CSeq: 1 INVITE', ...headers, '', ''];
  return reasonOfResponse(messageOf(Buffer.from(lines.join('\r\n'))));
}

describe('the stated reason of a response', () => {
  it('has all values of Reason and Warning, and omits what is empty', () => {
    assert.deepEqual(
      reasonOf('Zurückgewiesen', 'Reason: SIP;cause=403', 'reason: Q.850;\r\n cause=21'),
      {
        reasonPhrase: 'Zurückgewiesen',
        reasonHeader: 'SIP;cause=403, Q.850; cause=21',
      },
    );
    assert.deepEqual(reasonOf('', 'Warning: '), {});
  });

  it('has no character that controls a terminal or begins a line', () => {
    assert.deepEqual(reasonOf('a\u009b2J\u202eb', 'Warning: 399 h "a\u2028b\u0085c\td"'), {
      reasonPhrase: 'a 2J b',
      warning: '399 h "a b c d"',
    });
  });

  it('is cut between two characters', () => {
    for (const character of ['x', 'ü', '€', '😀']) {
      const { warning = '' } = reasonOf('No', `Warning: ${character.repeat(500)}`);
      assert.ok(Buffer.byteLength(warning) <= reasonLimits.textBytesMax);
      assert.match(warning, new RegExp(`^${character}{30,}…$`, 'u'));
    }
  });
});
