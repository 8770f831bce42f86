import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { inert, textLine } from '../../src/cli/log-text.ts';

const event = { level: 40, time: '2026-01-02T03:04:05.678Z', name: 'peer-1' };
const hostile = 'a\u001b[2J\r\n\u009b\u007f\u2028\u202e\u2066\u061cb';

describe('the log as text', () => {
  it('names the level, and quotes the values that have spaces', () => {
    const json = JSON.stringify({ ...event, peer: 'p2', cause: 'x y=1', n: 3, msg: 'link down' });
    assert.equal(
      textLine(json, false),
      '2026-01-02T03:04:05.678Z WARN  peer-1: link down peer=p2 cause="x y=1" n=3',
    );
  });

  it('puts the fields before the stack trace of a message', () => {
    const json = JSON.stringify({ ...event, callId: 'c1', msg: 'failed\n    at sip (a.js:1:1)' });
    assert.match(textLine(json, false, true), /: failed callId=c1\n {4}at sip \(a\.js:1:1\)$/u);
  });

  it('keeps escape sequences, line ends and bidirectional controls from the terminal', () => {
    const err = { stack: new Error(hostile).stack };
    const json = JSON.stringify({ ...event, [hostile]: [hostile], err, msg: hostile });
    assert.match(textLine(json, false), /^[ -~]+$/u);
  });

  it('escapes them in JSON without changing the value', () => {
    const json = inert(JSON.stringify(`${hostile}é`));
    assert.match(json, /^[ -~é]+$/u);
    assert.equal(JSON.parse(json), `${hostile}é`);
  });
});
