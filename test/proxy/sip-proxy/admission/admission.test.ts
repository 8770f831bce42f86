import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Counters } from '../../../../src/base/counters.ts';
import { admissionLimits } from '../../../../src/proxy/sip-proxy/limits.ts';
import {
  Admission,
  type AdmissionOptions,
} from '../../../../src/proxy/sip-proxy/admission/admission.ts';
import { answerTarget, isAmplifying } from '../../../../src/proxy/sip-proxy/local-response.ts';
import type { Arrival } from '../../../../src/proxy/sip-proxy/arrival.ts';
import {
  arrivalOf,
  clusterView,
  configWith,
  listenerNames,
  parsed,
} from '../../../support/pipeline-parts.ts';
import { PipelinePeer } from '../../../support/pipeline-peer.ts';

interface Setting {
  readonly protection?: Partial<AdmissionOptions['protection']>;
}

function admission(setting: Setting = {}): { admission: Admission; counters: Counters } {
  const counters = new Counters();
  const options: AdmissionOptions = {
    protection: {
      requestsPerSecond: 1,
      burst: 1,
      allow: [],
      ...setting.protection,
    },
    counters,
  };
  return { admission: new Admission(options), counters };
}

const request = Buffer.from('OPTIONS sip:a@example.com SIP/2.0\r\n\r\n');
const arrival = arrivalOf();

function verdicts(bytes: Buffer, from: Arrival = arrival, setting: Setting = {}): boolean[] {
  const { admission: one } = admission(setting);
  return [1, 2, 3].map(() => one.admits(bytes, from, 0));
}

describe('requests of one source', () => {
  it('pass up to its burst; the rest is dropped and counted, until time has passed', () => {
    const { admission: one, counters } = admission({ protection: { burst: 2 } });
    const admitted = [0, 0, 0, 999, 1_000, 1_001].map((nowMs) =>
      one.admits(request, arrival, nowMs),
    );
    assert.deepEqual(admitted, [true, true, false, false, true, false]);
    assert.equal(counters.get('sip_drops', 'source-rate'), 3);
  });

  it('are those of its address, whatever port and flow they come from', () => {
    const { admission: one } = admission();
    assert.ok(one.admits(request, arrivalOf({ port: 1_111 }), 0));
    assert.ok(!one.admits(request, arrivalOf({ port: 2_222, flow: 't1-7', transport: 'TCP' }), 0));
    assert.ok(one.admits(request, arrivalOf({ address: '203.0.113.1' }), 0));
  });

  it('pass without end where there is no limit, or the source is allowed', () => {
    const all = [true, true, true];
    assert.deepEqual(verdicts(request, arrival, { protection: { requestsPerSecond: 0 } }), all);
    assert.deepEqual(
      verdicts(request, arrival, { protection: { allow: ['198.51.100.0/24'] } }),
      all,
    );
  });

  it('pass without end when an application sends them', () => {
    const internal = arrivalOf({ flow: 'a0', listener: listenerNames({ type: 'internal' }) });
    assert.deepEqual(verdicts(request, internal), [true, true, true]);
  });
});

describe('what is limited', () => {
  const breaks = '\r\n'.repeat(admissionLimits.lineBreaksSkippedMax / 2);
  for (const [name, text, isLimited] of [
    ['a response', 'SIP/2.0 200 OK\r\n\r\n', false],
    ['a response in lower case', 'sip/2.0 200 OK\r\n\r\n', false],
    ['a response after line breaks', `${breaks}SIP/2.0 200 OK\r\n\r\n`, false],
    [
      'a response after more line breaks than are skipped',
      `${breaks}\r\nSIP/2.0 200 OK\r\n\r\n`,
      true,
    ],
    ['a request after line breaks', '\r\n\r\nOPTIONS sip:a SIP/2.0\r\n\r\n', true],
    ['a method that begins like a response', 'SIP/2.1 sip:a SIP/2.0\r\n\r\n', true],
    ['the same without blank', 'SIP/2.0\tsip:a SIP/2.0\r\n\r\n', true],
    ['the begin of a response', 'SIP/2.', true],
    ['nothing', '', true],
  ] as const)
    it(`${name}: ${isLimited}`, () => {
      assert.deepEqual(verdicts(Buffer.from(text)), [true, !isLimited, !isLimited]);
    });
});

describe('scanners', () => {
  const protection = { droppedUserAgents: ['friendly-scanner', 'SIPVicious'] };
  const view = clusterView('a', { a: 'ready' });
  for (const [line, isDropped] of [
    ['User-Agent: friendly-scanner', true],
    ['user-agent:   FRIENDLY-Scanner 1.0', true],
    ['User-Agent: sipvicious', true],
    ['User-Agent: friendly-scanne', false],
    ['User-Agent: not friendly-scanner', false],
    ['User-Agent:', false],
    ['Server: friendly-scanner', false],
  ] as const)
    it(`"${line}" is ${isDropped ? '' : 'not '}dropped`, () => {
      const peer = new PipelinePeer('a', view, { config: configWith({ protection }) });
      peer.hear({ extra: [line] });
      assert.equal(peer.delivered.length + peer.answered.length, isDropped ? 0 : 1);
      assert.equal(peer.counters.get('sip_drops', 'user-agent'), isDropped ? 1 : 0);
    });
});

describe('the size of an answer', () => {
  it('may be one and a half times that of its request, and no more', () => {
    assert.equal(isAmplifying(200, 300), false);
    assert.equal(isAmplifying(200, 301), true);
    assert.equal(isAmplifying(0, 1), true);
  });

  for (const [status, reason, headers] of [
    [400, 'Bad Request - Max-Forwards', []],
    [420, 'Bad Extension', [['Unsupported', 'a']]],
    [500, 'No instance available', []],
    [503, 'Service Unavailable', [['Retry-After', '3600']]],
  ] as const)
    it(`is kept with ${status} to a request with nothing in it but what clients must write`, () => {
      const bytes = Buffer.from(
        [
          'OPTIONS sip:sip.example.net SIP/2.0',
          'Via: SIP/2.0/UDP 198.51.100.9:5060;branch=z9hG4bK776asdhds;rport',
          'Max-Forwards: 70',
          'From: <sip:alice@example.com>;tag=1928301774',
          'To: <sip:sip.example.net>',
          'Call-ID: a84b4c76e66710@pc33.example.com',
          'CSeq: 63104 OPTIONS',
          'Contact: <sip:alice@198.51.100.9>',
          'Content-Length: 0',
          '',
          '',
        ].join('\r\n'),
      );
      const refusal = { status, reason, cause: 'x', headers };
      const answer = answerTarget(parsed(bytes), arrival, refusal);
      assert.ok(answer !== undefined);
      assert.equal(isAmplifying(bytes.length, answer.target.message.length), false);
    });
});
