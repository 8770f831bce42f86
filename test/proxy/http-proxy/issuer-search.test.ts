import assert from 'node:assert/strict';
import { it } from 'node:test';
import { Counters } from '../../../src/base/counters.ts';
import { httpLimits } from '../../../src/protocol/http/limits.ts';
import { idRulesOf } from '../../../src/proxy/http-proxy/issuers/id-rules.ts';
import { IssuedIds } from '../../../src/proxy/http-proxy/issuers/issued-ids.ts';
import { IssuerSearch } from '../../../src/proxy/http-proxy/issuers/issuer-search.ts';
import { clusterView } from '../../support/pipeline-parts.ts';

it('queries for the session ID of a client although another client has invented too many', () => {
  const counters = new Counters();
  const view = clusterView('a', { a: 'ready', b: 'ready', c: 'ready' });
  let queries = 0;
  const search = new IssuerSearch({
    issuedIds: new IssuedIds(idRulesOf([], []), counters),
    messenger: { notify: () => undefined, query: (peers) => void (queries += peers.length) },
    view: () => view,
    counters,
    now: () => 0,
  });
  const limit = httpLimits.issuerQueriesPerSecond;
  for (let id = 0; id < limit; id++) search.ask(`invented-${id}`, '203.0.113.9', () => undefined);
  assert.deepEqual([queries, counters.get('http_overlooked', 'issuer')], [limit, limit / 2]);
  search.ask('issued', '198.51.100.7', () => undefined);
  assert.equal(queries, limit + 2);
});
