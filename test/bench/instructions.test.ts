import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  instructionsIn,
  instructionsTable,
  selectFigures,
} from '../../bench/instructions/figures.ts';
import {
  httpLabel,
  httpMessageLength,
  httpOk,
  httpRequest,
  inDialog,
  invite,
  matchArrivals,
  resultOf,
  sipLabel,
  sipOk,
} from '../../bench/instructions/messages.ts';

describe('the figures of the instruction count', () => {
  const names = (...only: string[]): string[] => selectFigures(only).map(({ name }) => name);

  it('are selected by parts of their names', () => {
    assert.deepEqual(names(), [
      'sip-local',
      'sip-remote',
      'sip-script',
      'sip-relayed',
      'http-local',
      'http-relayed',
      'grpc-call',
      'module-call',
      'module-write',
      'hono-write',
      'context-fetch',
      'module-upload',
      'module-register',
      'module-bridge',
    ]);
    assert.deepEqual(names('sip', 'local'), [
      'sip-local',
      'sip-remote',
      'sip-script',
      'sip-relayed',
      'http-local',
    ]);
    assert.throws(() => names('sip', 'htp'), /"htp" matches no figure; choose from sip-local/);
  });

  it('come from the total of a callgrind profile, which must be complete and above zero', () => {
    assert.equal(instructionsIn('events: Ir\nsummary: 7\n\nfn=(1) a\n0 5\n\ntotals: 1234\n'), 1234);
    assert.throws(() => instructionsIn('events: Ir\n\ntotals: 12'), /no total/);
    assert.throws(() => instructionsIn('events: Ir\n\ntotals: 0\n'), /no total/);
  });

  it('sum both peers for a relayed message', () => {
    const figure = selectFigures(['sip-relayed'])[0]!;
    assert.match(
      instructionsTable([{ figure, messages: 100, instructions: [8_000_000, 5_000_000] }]),
      /\| sip-relayed +\| 130,000 +\| packet +\| 80,000 \+ 50,000 +\| 100 /,
    );
  });
});

describe('the load of the instruction count', () => {
  it('sends in-dialog requests to the Contact of the callee along the reversed route set', () => {
    const dialog = { callId: 'a@b', fromTag: 'f', callerPort: 7000, proxyPort: 5060 };
    const forwarded = invite(dialog).replace(
      '\r\n',
      '\r\nRecord-Route: <sip:inner;lr>\r\nRecord-Route: <sip:outer;lr>\r\n',
    );
    const response = sipOk(forwarded, 5080);
    const bye = inDialog(dialog, 'BYE', response);
    assert.match(bye, /^BYE sip:service@127\.0\.0\.1:5080 SIP\/2\.0\r\n/);
    assert.match(bye, /\r\nRoute: <sip:outer;lr>\r\nRoute: <sip:inner;lr>\r\n/);
    assert.deepEqual([response, bye].map(sipLabel), ['200 1 INVITE a@b', 'BYE 2 BYE a@b']);
  });

  it('waits for the whole body of an HTTP message', () => {
    const response = httpOk('user7');
    assert.equal(httpMessageLength(response.slice(0, 20)), undefined);
    assert.equal(httpMessageLength(response.slice(0, -1)), undefined);
    assert.equal(httpMessageLength(response + response), response.length);
    assert.deepEqual([httpRequest('user7'), response].map(httpLabel), ['GET user7', '200 user7']);
  });

  it('waits for the last chunk of a chunked response, and reads its result', () => {
    const response =
      'HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nd\r\n{"result":10}\r\n0\r\n\r\n';
    assert.equal(httpMessageLength(response.slice(0, -1)), undefined);
    assert.equal(httpMessageLength(response + response), response.length);
    assert.equal(resultOf(response), 10);
    assert.equal(resultOf(response.replace('200 OK', '503 Busy')), NaN);
  });

  it('accepts a batch in any order, but no missing, duplicate or unexpected message', () => {
    const match = (...labels: string[]) =>
      matchArrivals(
        ['200 a', '200 b'],
        labels.map((label) => ({ label })),
      );
    assert.deepEqual(match('200 b', '200 a'), [{ label: '200 a' }, { label: '200 b' }]);
    assert.throws(() => match('200 a'), /1 of 2 messages did not arrive, for example "200 b"/);
    assert.throws(() => match('200 a', '200 a'), /duplicate message "200 a"/);
    assert.throws(() => match('200 a', '503 b'), /unexpected .* "503 b"/);
  });
});
