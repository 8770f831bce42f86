import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { parseRules, type SipSubject } from '../../../src/protocol/dcr/index.ts';
import { sipSubject } from '../../../src/cluster/routing/rule-subjects.ts';
import { parseSipMessage } from '../../../src/protocol/sip/index.ts';
import { rulesOf, section, sip } from './request.ts';

function invite(body: Buffer): SipSubject {
  const head = `INVITE sip:a@b SIP/2.0\r\nContent-Length: ${body.length}\r\n\r\n`;
  const parsed = parseSipMessage(Buffer.concat([Buffer.from(head), body]));
  assert.ok(parsed.ok);
  return sipSubject(parsed.message);
}

function messagesOf(xml: string): string {
  const parsed = parseRules(Buffer.from(xml), 'test.xml');
  return (parsed.ok ? parsed.warnings : parsed.errors).map(({ text }) => text).join('\n');
}

describe('the rule <body>', () => {
  const room = '<body><match prefix="r-">(?m)^room=(\\S+)</match></body>';

  it('finds UTF-8 text between binary parts, and has no value without a body', () => {
    const rules = rulesOf(section('sip', room));
    const binary = Buffer.from([0, 0xff, 0xc3, 0x0d, 0x0a, 0xe2]);
    const body = Buffer.concat([binary, Buffer.from('\r\nroom=café\r\n'), binary]);
    assert.equal(rules.sipKey(invite(body)), 'r-café');
    assert.equal(rules.sipKey(invite(binary)), null);
    assert.equal(invite(Buffer.alloc(0)).body, undefined);
  });

  it('selects a pool as a condition', () => {
    const rule = '<body return="constant.Video"><match>(?m)^m=video</match></body>';
    const rules = rulesOf(section('sip', rule).replaceAll('sip-rules', 'sip-pools'));
    assert.equal(rules.sipPool!(invite(Buffer.from('v=0\r\nm=video 9'))), 'video');
  });

  it('reads the body only if the evaluation reaches it', () => {
    const rules = rulesOf(section('sip', `<header name="Room"><match>.+</match></header>${room}`));
    const subject = Object.defineProperty(sip('INVITE sip:a@b SIP/2.0\nRoom: 7'), 'body', {
      get: () => assert.fail('the body was read'),
    });
    assert.equal(rules.sipKey(subject), '7');
  });

  it('explains the likely mistakes', () => {
    assert.match(messagesOf(section('http', room)), /<body> is not allowed in http-rules/);
    assert.match(messagesOf(section('sip', '<body/>')), /has no condition; expected match/);
    const variable = '<header name="To" return="request.body"><exist/></header>';
    assert.match(messagesOf(section('sip', variable)), /reads a header "body"; to read the/);
  });
});
