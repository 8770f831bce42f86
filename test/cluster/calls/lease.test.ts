import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { callName } from '../../../src/cluster/calls/call-names.ts';
import { at, mergeCalls, type Call } from '../../../src/cluster/calls/call-state.ts';
import type { Direction } from '../../../src/cluster/calls/dialogs.ts';
import { probesOf } from '../../../src/cluster/calls/instance-audit.ts';
import { sessionMsOf } from '../../../src/cluster/calls/lease.ts';
import { emptyEnvelope } from '../../../src/cluster/routing/envelope.ts';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import { buildDialogProbe, type SipMessage } from '../../../src/protocol/sip/index.ts';
import { seededRandom } from '../../../src/testing/seeded-random.ts';
import { loneTracker } from '../../support/lone-tracker.ts';
import { parsed } from '../../support/pipeline-parts.ts';

type Step = readonly [SipMessage, Direction];

function message(start: string, cseq: string, [from, to]: string[], ...lines: string[]) {
  const tags = [`From: <sip:a@b>;tag=${from}`, `To: <sip:c@d>${to ? `;tag=${to}` : ''}`];
  const all = [start, ...tags, 'Call-ID: one', `CSeq: ${cseq}`, ...lines, '', ''];
  return parsed(Buffer.from(all.join('\r\n')));
}

const ok = (cseq: string, tags: string[], ...lines: string[]): SipMessage =>
  message('SIP/2.0 200 OK', cseq, tags, ...lines);

function callAfter(...steps: Step[]): Call {
  const { dialogs } = loneTracker();
  for (const step of steps) dialogs.observe(...step);
  return dialogs.get(callName('one'))!;
}

const ours = '<sip:192.0.2.1;lr;beroute=a;besig=x>';
const [near, far] = ['<sip:near;lr>', '"Far, away" <sip:far;lr>'];

describe('The probe for a call', () => {
  it("goes to the server's Contact in any of its forms", () => {
    const forms = [
      'Contact: <sip:s@h;x>;expires=5',
      'm: "A <b>"\r\n <sip:s@h;x>',
      'Contact: sip:s@h;q=1',
    ];
    const uris = forms.map((line) => {
      const [probe] = probesOf(callAfter([ok('1 INVITE', ['c', 's'], line), 'from'])).values();
      const sent = parsed(buildDialogProbe(probe!, 'SIP/2.0/UDP h;branch=z9hG4bK1'));
      assert.deepEqual(
        [sent.method, sent.header('max-forwards'), sent.toTag, sent.fromTag],
        ['OPTIONS', '0', 's', 'c'],
      );
      return sent.requestUri;
    });
    assert.deepEqual(uris, ['sip:s@h;x', 'sip:s@h;x', 'sip:s@h']);
    for (const lines of [[], ['Contact: *'], ['Contact: <sip:s@h\r\n X: y>']]) {
      const [probe] = probesOf(callAfter([ok('1 INVITE', ['c', 's'], ...lines), 'from'])).values();
      assert.equal(probe!.uri, 'sip:dialog-probe@sailring.invalid');
    }
  });

  it("exists only if no proxy is on the server's side of the cluster", () => {
    const countOf = (...routes: string[]): number => {
      const answer = ok(
        '1 INVITE',
        ['c', 's'],
        'Contact: <sip:s@h>',
        `Record-Route: ${routes.join()}`,
      );
      return probesOf(callAfter([answer, 'from'])).size;
    };
    assert.equal(countOf(ours, ours, far), 1);
    assert.equal(countOf(far, near, ours, ours, '<sip:carrier;lr>'), 0);
    assert.equal(countOf(ours, near, ours), 0);
  });

  it('exists for each fork that has not ended', () => {
    const steps = ['s1', 's2', 's3'].map((tag): Step => [
      ok('1 INVITE', ['c', tag], `Contact: <sip:${tag}@h>`),
      'from',
    ]);
    const call = callAfter(...steps, [message('BYE sip:s2@h SIP/2.0', '2 BYE', ['c', 's2']), 'to']);
    const probes = Array.from(probesOf(call).values(), ({ toTag, uri }) => `${toTag} ${uri}`);
    assert.deepEqual(probes.sort(), ['s1 sip:s1@h', 's3 sip:s3@h']);
  });
});

describe('The lease of a call', () => {
  it('has the session interval of the latest refresh', () => {
    const intervalMs = (...lines: string[]): number => {
      const steps = lines.map((line, cseq): Step => [
        ok(`${cseq} INVITE`, ['c', 's'], line),
        'from',
      ]);
      return sessionMsOf(callAfter(...steps.toReversed())[at.lease]!);
    };
    assert.equal(intervalMs('x: 1800', 'Session-Expires: 90 ;refresher=uas'), 90_000);
    for (const line of ['Subject: none', 'Session-Expires: 0', 'x: -5', 'x: soon'])
      assert.equal(intervalMs('x: 90', line), Infinity, line);
  });

  it('does not depend on the order in which peers merge it', () => {
    const answer = (cseq: string, tags: string[], direction: Direction, ...lines: string[]): Call =>
      callAfter([ok(cseq, tags, ...lines), direction]);
    const states = [
      callAfter([message('INVITE sip:c@d SIP/2.0', '1 INVITE', ['c'], 'm: <sip:c@h>'), 'from']),
      answer('1 INVITE', ['c', 's'], 'to', 'x: 90'),
      answer('1 INVITE', ['c', 's'], 'from', 'm: <sip:s@h>', `Record-Route: ${near}, ${ours}`),
      answer('2 INVITE', ['c', 's'], 'from', 'm: <sip:s@moved>', 'x: 120'),
      answer('7 INVITE', ['s', 'c'], 'from', 'm: <sip:c@h>'),
    ];
    const merge = (all: Call[]): Call => all.reduce((known, next) => mergeCalls(known, next));
    const [expected, random] = [merge(states), seededRandom(1)];
    for (let round = 0; round < 50; round++)
      assert.deepEqual(merge([...states, ...states].sort(() => random() - 0.5)), expected);
    for (const state of states) assert.equal(mergeCalls(expected, state), expected);
  });
});

describe('A call whose INVITE was lost with a peer', () => {
  it('gets its routing key from the stamp of its ACK', () => {
    const { dialogs } = loneTracker();
    const envelope = { ...emptyEnvelope, keyDigest: digestOf('lobby'), reason: 'stamp' } as const;
    dialogs.observe(ok('1 INVITE', ['c', 's']), 'from');
    dialogs.observe(message('ACK sip:s@h SIP/2.0', '1 ACK', ['c', 's']), 'to', envelope);
    assert.equal(dialogs.get(callName('one'))![at.digest], digestOf('lobby'));
  });
});
