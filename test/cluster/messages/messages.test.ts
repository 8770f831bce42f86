import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Counters } from '../../../src/base/counters.ts';
import { oldestLevel, ownLevel } from '../../../src/cluster/features.ts';
import { linkLimits } from '../../../src/cluster/limits.ts';
import {
  createMessenger,
  MessageDispatcher,
  rejectRequest,
  type MessageLinks,
  type RequestLinks,
} from '../../../src/cluster/messages/index.ts';
import { notificationTable } from '../../../src/cluster/messages/notifications.ts';
import { queryTable } from '../../../src/cluster/messages/queries.ts';
import { logReportsRequest } from '../../../src/observability/diagnostics/logs/sip-logs.ts';
import { reportRequest } from '../../../src/observability/status/report.ts';
import { traceRequest } from '../../../src/observability/diagnostics/trace/index.ts';
import {
  HeaderBlock,
  type RequestHead,
  type RequestReceiver,
  type ResponseReceiver,
} from '../../../src/protocol/http/index.ts';
import { MessageTable } from '../../../src/cluster/messages/table.ts';
import { BatchEncoder } from '../../../src/host/io/link/batch-encoder.ts';
import { replicationRequest } from '../../../src/sessions/replication/index.ts';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import type { Assignment } from '../../../src/protocol/sip/index.ts';
import { callName } from '../../../src/cluster/calls/call-names.ts';
import { notifications, queries } from '../recorded/messages.ts';

// Released peers depend on the heads and the envelope in this file, so never update them to match the current code.

const digest = digestOf('room-7');
const call = callName('call-1@client');
const instance = 'b';
const assignment = { instance, keyDigest: digest };

function batchOf(write: (encoder: BatchEncoder) => void): string {
  let hex = '';
  const encoder = new BatchEncoder(linkLimits, (batch) => (hex += batch.toString('hex')));
  write(encoder);
  encoder.flush();
  return hex;
}

describe('The codec of peer messages', () => {
  for (const [message, hex] of notifications) {
    it(`writes the released bytes of ${JSON.stringify(message)} and reads them back`, () => {
      const fields = notificationTable.encode(message, ownLevel)!;
      assert.equal(
        batchOf((encoder) => encoder.note(fields.transaction, fields.assignment)),
        hex,
      );
      assert.deepEqual(notificationTable.decode(fields.transaction, fields.assignment), message);
    });
  }

  for (const [query, hex] of queries) {
    it(`writes the released bytes of ${JSON.stringify(query)} and reads them back`, () => {
      const fields = queryTable.encode(query, ownLevel)!;
      assert.equal(
        batchOf((encoder) => encoder.ask(1, fields.transaction, fields.assignment)),
        hex,
      );
      assert.deepEqual(queryTable.decode(fields.transaction, fields.assignment), query);
    });
  }

  it('keeps the largest history row within the fields of a frame', () => {
    const most = Number.MAX_SAFE_INTEGER;
    const message = {
      kind: 'history-row',
      process: 'b',
      row: [most, most, most, most, most, most],
    } as const;
    const fields = notificationTable.encode(message, ownLevel)!;
    assert.ok(fields.transaction.length <= linkLimits.transactionCharactersMax);
    assert.ok([fields.assignment.keyDigest].join().length <= linkLimits.keyDigestCharactersMax);
  });

  it('withholds a message below the level of its row', () => {
    const table = new MessageTable<{ kind: 'later' }, Assignment>({
      later: {
        prefix: '',
        level: ownLevel,
        encode: () => ({ transaction: 'x', assignment }),
        decode: () => ({ kind: 'later' }),
      },
    });
    assert.equal(table.encode({ kind: 'later' }, oldestLevel), undefined);
    assert.deepEqual(table.encode({ kind: 'later' }, ownLevel), { transaction: 'x', assignment });
  });

  it('assigns a malformed notification to the counter of its feature', () => {
    const malformed = {
      claims: [
        'o',
        'om',
        `om${digest}`,
        `om${digest}-`,
        `om${digest}0123456789`,
        `oz${digest}0`,
        'oa1',
      ],
    };
    for (const [counter, names] of Object.entries(malformed)) {
      for (const name of names) {
        const decoded = notificationTable.decode(name, { instance, keyDigest: '-1' });
        assert.deepEqual(decoded, { kind: 'malformed', counter }, name);
      }
    }
  });

  it('leaves unknown kinds and malformed queries to the directory, which counts them', () => {
    for (const name of ['z1', '', 'd1', 'v1', 'q5']) {
      assert.equal(notificationTable.decode(name, assignment).kind, 'directory-entry', name);
    }
    for (const name of ['x1', 'd', 'c', `c${digest}`, `k${digest}0`, `h${call}`, 's']) {
      assert.equal(queryTable.decode(name, undefined).kind, 'find-transaction', name);
    }
  });
});

describe('The messenger', () => {
  /** Returns the kinds of recorded message that reach the links at a cluster protocol level. */
  function sentAt(level: number): string[] {
    const sent = new Set<string>();
    let kind = '';
    let completed = 0;
    const links: MessageLinks = {
      sendNote: () => sent.add(kind),
      ask(asks, done) {
        if (asks.length > 0) sent.add(kind);
        done(undefined);
      },
    };
    const messenger = createMessenger(
      () => links,
      () => level,
    );
    for (const [message] of notifications) {
      kind = message.kind;
      messenger.notify('b', message);
    }
    for (const [query] of queries) {
      kind = query.kind;
      messenger.query(['b'], query, () => completed++);
    }
    assert.equal(completed, queries.length);
    return [...sent];
  }

  it('sends each released kind to the previous release', () => {
    const kinds = [...notifications, ...queries].map(([{ kind }]) => kind);
    const unreleased = new Set([
      'request-ended',
      'begin-request',
      'script-ruling',
      'claim-script',
      'find-ruling',
    ]);
    assert.deepEqual(sentAt(oldestLevel), [...new Set(kinds).difference(unreleased)]);
    assert.deepEqual(sentAt(ownLevel), [...new Set(kinds)]);
  });

  it('sends nothing that the tables withhold, and still completes each query', (t) => {
    t.mock.method(notificationTable, 'encode', () => undefined);
    t.mock.method(queryTable, 'encode', () => undefined);
    assert.deepEqual(sentAt(oldestLevel), []);
  });
});

describe('The dispatcher', () => {
  it('passes a message to the only handler of its kind, and counts a malformed one', () => {
    const counters = new Counters();
    const dispatcher = new MessageDispatcher(counters);
    const seen: unknown[] = [];
    dispatcher.note('oa', assignment);
    assert.equal(dispatcher.ask(`c${call}`, undefined), undefined);
    dispatcher.on('server-adopted', (message) => seen.push(message));
    dispatcher.answer('find-call', () => assignment);
    dispatcher.note('oa', assignment);
    dispatcher.note('oa1', assignment);
    assert.deepEqual(seen, [{ kind: 'server-adopted', instance }]);
    assert.equal(dispatcher.ask(`c${call}`, undefined), assignment);
    assert.equal(counters.get('claims', 'malformed'), 1);
    assert.throws(() => {
      dispatcher.on('server-adopted', () => undefined);
    }, /already has a handler/);
  });
});

describe('A query to more peers than one ask takes', () => {
  function query(): { batches: ((found?: Assignment) => void)[]; results: unknown[] } {
    const peers = Array.from({ length: 2 * linkLimits.queriesPerAskMax + 1 }, (_, at) => `p${at}`);
    const batches: ((found?: Assignment) => void)[] = [];
    const results: unknown[] = [];
    const queried: string[] = [];
    createMessenger(
      () => ({
        sendNote: () => assert.fail('no notification was sent'),
        ask: (asks, done) => {
          assert.ok(asks.length <= linkLimits.queriesPerAskMax);
          queried.push(...asks.map(({ peer }) => peer));
          batches.push(done);
        },
      }),
      () => ownLevel,
    ).query(peers, { kind: 'find-call', call }, (found) => results.push(found));
    assert.deepEqual(queried, peers);
    return { batches, results };
  }

  it('completes once, with the first assignment', () => {
    const { batches, results } = query();
    batches[0]!();
    batches[1]!(assignment);
    assert.deepEqual(results, [assignment]);
    batches[2]!({ ...assignment, instance: 'c' });
    assert.deepEqual(results, [assignment]);
  });

  it('completes without a result only when all batches have', () => {
    const { batches, results } = query();
    for (const done of batches) {
      assert.deepEqual(results, []);
      done();
    }
    assert.deepEqual(results, [undefined]);
  });
});

describe('A request to a peer itself', () => {
  const headers = HeaderBlock.empty;
  const envelope = {
    keyDigest: '',
    instance: '',
    reason: 'addressed',
    ringVersion: '',
    ingressPeer: '',
    hop: 1,
    transaction: '',
  };

  /** Returns links that lead to `serve` and record the heads and bodies that cross them. */
  function linksTo(serve: (head: RequestHead, response: ResponseReceiver) => RequestReceiver): {
    links: RequestLinks;
    wire: unknown[];
  } {
    const wire: unknown[] = [];
    const links: RequestLinks = {
      openHttp(_peer, head, marked, response) {
        assert.deepEqual(marked, envelope);
        wire.push(head);
        const record = (to: Pick<ResponseReceiver, 'data' | 'end' | 'reset'>): RequestReceiver => ({
          data: (chunk: Uint8Array) => {
            wire.push(Buffer.from(chunk).toString());
            to.data(chunk);
          },
          end: () => to.end([]),
          reset: () => to.reset('broken'),
          pause: () => undefined,
          resume: () => undefined,
        });
        const onHead: ResponseReceiver['head'] = (responseHead) => {
          wire.push(responseHead);
          response.head(responseHead);
        };
        return record(serve(head, { ...record(response), head: onHead }));
      },
    };
    return { links, wire };
  }

  const responseHead = (status: number, bytes: number): unknown => ({
    status,
    reason: '',
    headers,
    framing: { kind: 'length', bytes },
  });
  const message = { from: 'a', epoch: 1, keeps: [] };

  it('carries replication as the released POST /sessions', () => {
    const seen: unknown[] = [];
    const { links, wire } = linksTo((head, response) =>
      replicationRequest.serve(head, response, (received) => {
        seen.push(received);
        return [];
      }),
    );
    replicationRequest.send(links, 'b', message, (reply) => seen.push(reply));
    assert.deepEqual(seen, [message, []]);
    assert.deepEqual(wire, [
      { method: 'POST', target: '/sessions', headers, framing: { kind: 'length', bytes: 33 } },
      '{"from":"a","epoch":1,"keeps":[]}',
      responseHead(200, 2),
      '[]',
    ]);
  });

  it('carries a trace query as the released GET /trace', () => {
    const seen: unknown[] = [];
    const query = { find: { caller: 'a b' } };
    const { links, wire } = linksTo((head, response) =>
      traceRequest.serve(head, response, (received) => {
        seen.push(received);
        return [];
      }),
    );
    traceRequest.send(links, 'b', query, (reply) => seen.push(reply));
    assert.deepEqual(seen, [query, []]);
    const target = '/trace?%7B%22find%22%3A%7B%22caller%22%3A%22a%20b%22%7D%7D';
    assert.deepEqual(wire, [
      { method: 'GET', target, headers, framing: { kind: 'none' } },
      responseHead(200, 2),
      '[]',
    ]);
  });

  for (const [request, target] of [
    [logReportsRequest, '/log-reports'],
    [reportRequest, '/report'],
  ] as const) {
    it(`carries the released POST ${target}`, () => {
      const { links, wire } = linksTo((_head, response) => rejectRequest(response));
      request.send(links, 'b', {} as never, () => undefined);
      const framing = { kind: 'length', bytes: 2 };
      assert.deepEqual(wire[0], { method: 'POST', target, headers, framing });
    });
  }

  it('has no reply from a peer that does not run the feature', () => {
    const replies: unknown[] = [];
    const dispatcher = new MessageDispatcher(new Counters());
    dispatcher.serve(replicationRequest, undefined);
    const { links, wire } = linksTo((head, response) => dispatcher.request(head, response));
    replicationRequest.send(links, 'b', message, (reply) => replies.push(reply));
    assert.throws(
      () => traceRequest.send(links, 'b', { find: {} }, () => undefined),
      /unknown request GET/,
    );
    assert.deepEqual([replies, wire[1]], [[undefined], responseHead(404, 0)]);
  });
});
