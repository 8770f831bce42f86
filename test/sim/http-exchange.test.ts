import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { HeaderBlock, type ResponseReceiver } from '../../src/protocol/http/index.ts';
import type { Hosted } from '../../src/testing/peer.ts';
import { SimulatedCluster } from '../../src/testing/simulated-cluster.ts';
import { WebEntry, type Page } from '../../src/testing/web-entry.ts';
import { httpClient, httpRequest } from '../support/http-journeys.ts';

const ignore = (): void => undefined;

interface Delivery {
  readonly instance: string;
  readonly response: ResponseReceiver;
  hasRequestEnded: boolean;
}

/** Sends one request to the first of three peers. The test writes the responses of the servers. */
function send(headers = '') {
  const deliveries: Delivery[] = [];
  const config = () => ({ log: { access: 'stdout' } });
  const options = {
    seed: 1,
    sprayer: 'per-packet',
    peers: 3,
    config,
    countsRequests: true,
  } as const;
  const cluster = new SimulatedCluster(options, ({ core }): Hosted<WebEntry> => ({
    application: new WebEntry(core),
    take: () => true,
    stop: ignore,
    http: (_head, { instance }, response) => {
      const delivery = { instance, response, hasRequestEnded: false };
      deliveries.push(delivery);
      const end = (): void => void (delivery.hasRequestEnded = true);
      return { end, data: ignore, reset: ignore, pause: ignore, resume: ignore };
    },
  }));
  const peer = cluster.running[0]!;
  const pages: (Page | undefined)[] = [];
  const visit = { request: httpRequest('/', headers), remote: httpClient, body: Buffer.alloc(0) };
  const disconnect = peer.application.enter({ ...visit, answered: (page) => pages.push(page) });
  const { clock } = cluster;
  clock.run(1_000);
  const load = (): number[] => {
    const { instance } = deliveries.at(-1)!;
    const { waiting, connections } = peer.core.http.pipeline.windows.of(instance);
    return [waiting, connections];
  };
  return { clock, peer, deliveries, pages, disconnect, load };
}

describe('an HTTP request in the simulator', () => {
  it('fails over, and is logged with its attempts and its duration in virtual time', () => {
    const { clock, peer, deliveries, pages, load } = send();
    deliveries[0]!.response.reset('broken');
    clock.run(1_000);
    assert.deepEqual(load(), [1, 1]);
    const { instance, response } = deliveries[1]!;
    const framing = { kind: 'chunked' } as const;
    response.head({ status: 200, reason: '', headers: HeaderBlock.empty, framing });
    response.data(Buffer.from('page'));
    response.end([]);
    clock.run(1_000);
    assert.equal(pages[0]?.body.toString(), 'page');
    assert.deepEqual(load(), [0, 0]);
    assert.equal(peer.core.http.pipeline.windows.of(deliveries[0]!.instance).isFailing, true);
    assert.partialDeepStrictEqual(peer.records, [
      { instance, attempts: 2, status: 200, responseBytes: 4, end: 'completed' },
    ]);
    assert.equal(Math.floor(Number(peer.records[0]!['durationMs']) / 1_000), 2);
  });

  for (const [code, status] of [
    ['14', 503],
    ['2', 400],
  ] as const)
    it(`counts the gRPC error ${code} as ${status} for the status, and as 200 in the metrics`, () => {
      const { clock, peer, deliveries } = send();
      const { instance, response } = deliveries[0]!;
      const headers = HeaderBlock.of([['grpc-status', code]]);
      response.head({ status: 200, reason: '', headers, framing: { kind: 'none' } });
      response.end([]);
      clock.run(1_000);
      const { counts, rejections } = peer.core.http.options.counters.requests.answers(
        'http',
        instance,
        'GET',
      );
      assert.deepEqual([counts[2], counts[5], rejections], [1, 0, new Map([[status, 1]])]);
    });

  it('leaves its window when the client disconnects', () => {
    const { peer, disconnect, load } = send();
    assert.deepEqual(load(), [1, 1]);
    disconnect();
    assert.deepEqual(load(), [0, 0]);
    assert.partialDeepStrictEqual(peer.records, [{ attempts: 1, end: 'client-gone' }]);
  });

  it('keeps a WebSocket open in both directions until the server ends it', () => {
    const { clock, deliveries, pages, load } = send(
      'Connection: Upgrade\r\nUpgrade: websocket\r\n',
    );
    assert.deepEqual(load(), [0, 1]);
    const server = deliveries[0]!;
    const headers = HeaderBlock.of([['Upgrade', 'websocket']]);
    server.response.head({ status: 101, reason: '', headers, framing: { kind: 'tunnel' } });
    clock.run(1_000);
    assert.deepEqual([server.hasRequestEnded, pages.length], [false, 0]);
    server.response.end([]);
    clock.run(1_000);
    assert.equal(pages[0]?.status, 101);
    assert.deepEqual(load(), [0, 0]);
  });
});
