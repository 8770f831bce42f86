import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { httpLimits } from '../../../src/protocol/http/limits.ts';
import type { HttpDecision } from '../../../src/proxy/http-proxy/pipeline.ts';
import { Counters } from '../../../src/base/counters.ts';
import { idRulesOf, isSessionName } from '../../../src/proxy/http-proxy/issuers/id-rules.ts';
import { IssuedIds } from '../../../src/proxy/http-proxy/issuers/issued-ids.ts';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import {
  httpClient,
  httpRequest,
  httpResponse,
  journeyOf,
  stampLine,
  viewWithRoutes,
} from '../../support/http-journeys.ts';

describe('a URL parameter', () => {
  it('holds a session id by its name', () => {
    const names = [
      'sid',
      'SID',
      'connect.sid',
      'session',
      'jsessionid',
      'PHPSESSID',
      '_session_id',
    ];
    for (const name of names) assert.ok(isSessionName(name), name);
    for (const name of ['room', 'call', 'appsession', 'sidecar', 'id', 'classid', 'processid'])
      assert.equal(isSessionName(name), false, name);
  });
});

describe('the answer of an instance', () => {
  const lookedUp = (pieces: readonly string[], id: string, ...cookies: string[]): boolean => {
    const ids = new IssuedIds(idRulesOf([], ['sid', 'jsessionid']), new Counters());
    const reader = ids.readers('p1', httpRequest('/'), httpResponse(...cookies))![0]!;
    for (const piece of pieces) reader.piece(Buffer.from(piece));
    return ids.issuerOf(digestOf(id)) === 'p1';
  };
  const rows: readonly (readonly [pieces: readonly string[], id: string])[] = [
    [['0{"sid":"lv_VI97HAXpY6yYWAAAC","upgrades":["websocket"]}'], 'lv_VI97HAXpY6yYWAAAC'],
    [['{"a":1, "sid" : "b-1"}'], 'b-1'],
    [['<a href="/next?x=1&amp;sid=c3&amp;y=2">'], 'c3'],
    [['<a href="/next;jsessionid=D4?page=1">'], 'D4'],
    [['/page?sid=e5'], 'e5'],
    [['<a href="/next?si', 'd=f', '6">'], 'f6'],
    [['x'.repeat(httpLimits.issuedIdsBytesMax - 6), 'sid=g7'], 'g7'],
  ];
  for (const [pieces, id] of rows) {
    it(`names a session: ${pieces.join('|').slice(-60)}`, () => {
      assert.ok(lookedUp(pieces, id));
    });
  }

  it('does so in its head', () => {
    assert.ok(lookedUp([], 'h8', 'sid=h8; Path=/'));
  });

  it('is not read to its end', () => {
    assert.equal(lookedUp(['x'.repeat(httpLimits.issuedIdsBytesMax), 'sid=g7'], 'g7'), false);
    assert.equal(lookedUp([`sid=${'x'.repeat(httpLimits.sessionIdBytesMax + 1)}`], 'x'), false);
  });

  it('is not read if no rule needs the body', () => {
    const ids = new IssuedIds(idRulesOf([], []), new Counters());
    assert.equal(ids.readers('p1', httpRequest('/'), httpResponse()), undefined);
  });
});

describe('a request with the session id of a URL', () => {
  const view = viewWithRoutes({ p1: ['ready', ''], p2: ['ready', ''], p3: ['ready', ''] });
  const rig = (): ReturnType<typeof journeyOf> =>
    journeyOf({ view, routing: { affinityKeys: ['room', 'sid'] } });
  const firstOf = (decision: HttpDecision): string | undefined => {
    assert.ok(decision.kind === 'route', decision.kind);
    return decision.candidates[0];
  };

  it('goes to the instance that has issued it, as other peers say', () => {
    for (const issuer of ['p1', 'p2', 'p3']) {
      const { pipeline, counters } = rig();
      const decision = pipeline.decide(httpRequest('/?sid=abc'), httpClient);
      assert.ok(decision.kind === 'asking');
      assert.match(decision.question, /^[\w-]{22}$/);
      assert.doesNotMatch(decision.question, /abc/);
      pipeline.issuedIds.learn(decision.question, issuer);
      assert.equal(firstOf(pipeline.decide(httpRequest('/?sid=abc'), httpClient)), issuer);
      assert.equal(firstOf(pipeline.decide(httpRequest('/a;sid=abc?room=1'), httpClient)), issuer);
      assert.equal(counters.get('http_routed', 'issuer'), 2);
    }
  });

  it('goes by the ring where nobody knows it, or its issuer is gone', () => {
    const { pipeline, setView } = rig();
    const owner = view.ring.owner(digestOf('abc'));
    assert.equal(firstOf(pipeline.decide(httpRequest('/?sid=abc'), httpClient, true)), owner);
    pipeline.issuedIds.learn(digestOf('abc'), 'p3');
    const left = viewWithRoutes({ p1: ['ready', ''], p2: ['ready', ''] });
    setView(left);
    const failoverTarget = left.ring.owner(digestOf('abc'));
    assert.equal(firstOf(pipeline.decide(httpRequest('/?sid=abc'), httpClient)), failoverTarget);
  });

  it('follows its stamps without a question', () => {
    const request = httpRequest('/?sid=abc', stampLine(digestOf('x'), 'p2'));
    assert.equal(firstOf(rig().pipeline.decide(request, httpClient)), 'p2');
  });
});
