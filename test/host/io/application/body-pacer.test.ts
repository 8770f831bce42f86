import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import type { Clock } from '../../../../src/base/clock.ts';
import type { MemoryConnection } from '../../../../src/proxy/http-proxy/exchange/memory-listener.ts';
import { BodyPacer } from '../../../../src/host/io/application/body-pacer.ts';
import type { EmbeddedApplication } from '../../../../src/sessions/module/interface.ts';
import { applicationLimits } from '../../../../src/sessions/module/limits.ts';
import { InternalResponse } from '../../../../src/sessions/module/web/internal-response.ts';
import { HostBench } from '../../../sessions/module/embedded-bench.ts';

const { bodyQueueMs, bodyShareChunks, bodyShareMs } = applicationLimits;

/** A module on a clock that advances only by its work and by the turns of the event loop. */
class Producing {
  readonly bench: HostBench;
  produced = 0;
  closed = 0;

  constructor(application: (self: Producing) => EmbeddedApplication) {
    this.bench = new HostBench(() => application(this));
  }

  /** Yields chunks that are always ready. It has an end, so that a missing pause fails a test and does not hang it. */
  async *chunks(text = 'x', costMs = 0, count = 5_000): AsyncGenerator<Uint8Array> {
    try {
      for (let left = count; left > 0; left--) {
        this.bench.time.work(costMs);
        this.produced++;
        yield await Promise.resolve(Buffer.from(text));
      }
    } finally {
      this.closed++;
    }
  }

  /** Runs one turn, and returns the number of chunks that were produced in it. */
  async turn(): Promise<number> {
    const before = this.produced;
    this.bench.time.advance(1);
    await setImmediate();
    return this.produced - before;
  }
}

async function started(application: (self: Producing) => EmbeddedApplication): Promise<Producing> {
  const producing = new Producing(application);
  await producing.bench.host.start();
  return producing;
}

const handlers = {
  http: (body: () => AsyncIterable<Uint8Array>): EmbeddedApplication => ({
    http: () => ({ status: 200, body: body() }),
  }),
  fetch: (body: () => AsyncIterable<Uint8Array>): EmbeddedApplication => ({
    fetch: () => new Response(ReadableStream.from(body())),
  }),
};

for (const [name, handler] of Object.entries(handlers)) {
  describe(`a body that the handler \`${name}\` streams`, () => {
    for (const [kind, text, costMs, count, perTurnMax] of [
      ['cheap', 'x', 0, 1_000, bodyShareChunks],
      ['empty', '', 0, 1_000, bodyShareChunks],
      ['expensive', 'x', 50, 10, 3],
    ] as const) {
      it(`leaves the event loop between ${kind} chunks, and arrives whole`, async () => {
        const site = await started((self) => handler(() => self.chunks(text, costMs, count)));
        const { client } = site.bench.open('GET', '/');
        for (let turn = 0; turn < 12; turn++) assert.ok((await site.turn()) <= perTurnMax);
        assert.deepEqual([client.text, client.calls.at(-1)], [text.repeat(count), 'end']);
      });
    }

    it('shares the time of a turn with all other downloads', async () => {
      const site = await started((self) => handler(() => self.chunks('x', bodyShareMs)));
      const clients = Array.from({ length: 40 }, () => site.bench.open('GET', '/').client);
      await site.turn();
      const before = clients.map(({ text }) => text.length);
      for (let turn = 0; turn < 24; turn++)
        assert.ok((await site.turn()) * bodyShareMs <= bodyQueueMs + 2 * bodyShareMs);
      assert.ok(clients.every(({ text }, at) => text.length > before[at]!));
    });

    it('is closed if its client disconnects while it waits for its turn', async () => {
      const site = await started((self) => handler(() => self.chunks()));
      const { sender } = site.bench.open('GET', '/');
      await site.turn();
      sender.reset('broken');
      assert.deepEqual([await site.turn(), site.closed], [0, 1]);
    });
  });
}

describe('the downloads of a module', () => {
  it('delay neither a short response nor an event', async () => {
    let event = Promise.withResolvers<Uint8Array>();
    async function* events(): AsyncGenerator<Uint8Array> {
      for (;;) {
        yield await event.promise;
        event = Promise.withResolvers();
      }
    }
    const site = await started((self) => ({
      http: ({ target }) => {
        if (target === '/events') return { status: 200, body: events() };
        const body = target === '/short' ? self.chunks('x', 0, 5) : self.chunks('x', bodyQueueMs);
        return { status: 200, body };
      },
    }));
    const { bench } = site;
    const live = bench.open('GET', '/events').client;
    await site.turn();
    for (let count = 0; count < 20; count++) bench.open('GET', '/long');
    for (const expected of ['e', 'ee', 'eee']) {
      await site.turn();
      const short = bench.open('GET', '/short').client;
      event.resolve(Buffer.from('e'));
      await setImmediate();
      assert.deepEqual([live.text, short.text, short.calls.at(-1)], [expected, 'xxxxx', 'end']);
    }
  });

  it('leave the event loop within one large buffer', async () => {
    const body = Buffer.alloc(200_000);
    const site = await started(() => ({ http: () => ({ status: 200, body }) }));
    const { client } = site.bench.open('GET', '/');
    client.onData = () => site.bench.time.work(bodyShareMs);
    await site.turn();
    assert.ok(client.text.length < body.length);
    for (let turn = 0; turn < 4; turn++) await site.turn();
    assert.equal(client.text.length, body.length);
  });
});

describe('a module that works on each chunk', () => {
  async function read(site: Producing, body: AsyncIterable<Uint8Array>): Promise<void> {
    for await (const chunk of body) {
      site.bench.time.work(bodyShareMs);
      site.produced += chunk.length;
    }
  }

  async function assertPaced(site: Producing): Promise<void> {
    for (let turn = 0; turn < 12; turn++) assert.ok((await site.turn()) <= 2);
    assert.equal(site.produced, 10);
  }

  it('leaves the event loop within an upload that has arrived', async () => {
    const site = await started((self) => ({
      http: ({ body }) => read(self, body).then(() => ({ status: 204 })),
    }));
    const { sender } = site.bench.open('POST', '/');
    for (let count = 0; count < 10; count++) sender.data(Buffer.from('x'));
    sender.end([]);
    await assertPaced(site);
  });

  it('leaves the event loop within a response to context.fetch that has arrived', async () => {
    const site = await started(() => ({}));
    const { time } = site.bench;
    const clock: Clock = { now: () => time.now(), schedule: time.schedule.bind(time) };
    const pacer = new BodyPacer(clock.now, (next) => clock.schedule(clock.now() + 1, next));
    const tools = { ...clock, pacer, count: () => undefined };
    const internal = new InternalResponse(new Request('http://a/'), tools, (receiver) => {
      const begin = async (): Promise<void> => {
        const page = { status: 200, headers: [], body: Buffer.alloc(0) };
        receiver.reader!.head(page);
        // A body that arrives together with its head is one chunk.
        await Promise.resolve();
        for (let count = 0; count < 10; count++) receiver.reader!.data(Buffer.from('x'));
        receiver.answered(page);
      };
      return { begin, pauseResponse: () => undefined } as unknown as MemoryConnection;
    });
    void read(site, (await internal.start(Infinity)).body!);
    await assertPaced(site);
  });
});
