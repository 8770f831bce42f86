import assert from 'node:assert/strict';
import { buffer } from 'node:stream/consumers';
import { describe, it, type TestContext } from 'node:test';
import { inspect } from 'node:util';
import * as fc from 'fast-check';
import { HeaderBlock, type RequestHead } from '../../../src/protocol/http/index.ts';
import type { EmbeddedHttpRequest } from '../../../src/sessions/module/interface.ts';
import {
  useLazyGlobals,
  useStandardGlobals,
} from '../../../src/sessions/module/web/lazy/lazy-globals.ts';
import { LazyRequest } from '../../../src/sessions/module/web/lazy/lazy-request.ts';
import { LazyResponse } from '../../../src/sessions/module/web/lazy/lazy-response.ts';

const standard = { Request, Response, fetch };

function replaced(t: TestContext): void {
  useLazyGlobals();
  t.after(useStandardGlobals);
}

type Message = Request | Response;

/** What a module can do with a message. `held` is its `headers` from the first step that read them. */
const steps: Record<string, (it: Message, held: () => Headers) => unknown> = {
  text: (it) => it.text(),
  json: (it) => it.json(),
  arrayBuffer: async (it) => [...new Uint8Array(await it.arrayBuffer())],
  bytes: async (it) => [...(await it.bytes())],
  blob: async (it) => (await it.blob()).type,
  // oxlint-disable-next-line typescript/no-deprecated
  formData: async (it) => [...(await it.formData())],
  stream: async (it) => it.body && (await buffer(it.body)),
  state: (it) => [it.bodyUsed, it.body?.locked],
  isUsed: (it) => it.bodyUsed,
  headers: (it, held) => [[...it.headers], it.headers === held()],
  setType: (_, held) => {
    held().set('Content-Type', 'application/x-www-form-urlencoded');
  },
  deleteType: (_, held) => {
    held().delete('content-type');
  },
  addCookie: (_, held) => {
    held().append('Set-Cookie', 'a=1');
  },
  clone: async (it) => contentOf(it.clone()),
  copy: async (it) =>
    contentOf(it instanceof Request ? new Request(it) : new Response(it.body, it)),
  members: (it) =>
    ['status', 'statusText', 'ok', 'type', 'url', 'redirected', 'method', 'redirect'].map(
      (name) => Reflect.get(it, name) as unknown,
    ),
  kind: (it) => [
    it instanceof Request,
    it instanceof Response,
    Object.prototype.toString.call(it),
    it.constructor.name,
  ],
};

async function contentOf(message: Message): Promise<unknown> {
  return [[...message.headers], await message.text()];
}

async function outcomes(create: () => Message, names: string[]): Promise<unknown[]> {
  const results: unknown[] = [];
  let message: Message | undefined;
  let held: Headers | undefined;
  for (const name of names) {
    try {
      const it = (message ??= create());
      results.push(await steps[name]!(it, () => (held ??= it.headers)));
    } catch (error) {
      results.push((error as Error).name);
    }
  }
  return results;
}

const names = fc.array(fc.constantFrom(...Object.keys(steps)), { minLength: 1, maxLength: 5 });
const texts = fc.constantFrom('', 'a=1', '{"é":1}', '\uFEFF[1]', '\uD800');

describe('a lazy message', () => {
  it('cannot be told from a standard response', async (t) => {
    replaced(t);
    const headers = fc.constantFrom<unknown>(
      undefined,
      { 'Content-Type': 'text/html', 'X-A': 'b c' },
      { 'x-a': ' b', 'X-A': 1 },
      { 'x a': 'b' },
      { 'x-a': 'b\r\nc: d' },
      [['Set-Cookie', 'b=2']],
      new Headers({ 'x-a': 'b' }),
    );
    const status = fc.constantFrom<unknown>(undefined, 201, 204, 404, 101, '200');
    const init = fc.option(
      fc.record({ status, headers, statusText: fc.constantFrom(undefined, '', 'Fine') }),
    );
    const body = fc.oneof(texts, fc.constantFrom(undefined, null, 1, Uint8Array.of(49)));
    await fc.assert(
      fc.property(body, init, fc.boolean(), names, async (given, options, isJson, played) => {
        const create = (Class: typeof Response) => () =>
          isJson
            ? Class.json(given, options as ResponseInit)
            : new Class(given as string, options as ResponseInit);
        assert.deepEqual(
          await outcomes(create(Response), played),
          await outcomes(create(standard.Response), played),
        );
      }),
      { numRuns: 1_000 },
    );
  });

  it('cannot be told from a standard request', async (t) => {
    replaced(t);
    const url = 'http://a.test/b?c';
    await fc.assert(
      fc.property(
        fc.constantFrom('GET', 'post', 'PATCH'),
        texts,
        names,
        async (method, text, played) => {
          const bytes = Buffer.from(method === 'GET' ? '' : text);
          const fields: [string, string][] = [
            ['Content-Type', 'text/plain'],
            ['Cookie', 'a=1'],
            ['Cookie', 'b=2'],
          ];
          const head = {
            method,
            headers: HeaderBlock.of(fields),
            framing: { kind: 'length', bytes: bytes.length },
          };
          const body = ReadableStream.from(
            [bytes.subarray(0, 3), bytes.subarray(3)].map((it) => new Uint8Array(it)),
          );
          const embedded = {
            body,
            signal: new AbortController().signal,
          } as unknown as EmbeddedHttpRequest;
          const lazy = () =>
            new LazyRequest(head as RequestHead, url, embedded) as unknown as Request;
          const headers = [...fields, ['Content-Length', String(bytes.length)]];
          const usual = () =>
            new standard.Request(url, { method, headers, body: bytes.length > 0 ? bytes : null });
          assert.deepEqual(await outcomes(lazy, played), await outcomes(usual, played));
        },
      ),
      { numRuns: 500 },
    );
  });

  it('is sent with the headers that it has by then, and only once', (t) => {
    replaced(t);
    const given = { 'X-A': 'b' };
    const [untouched, changed] = [
      new Response('é', { headers: given }),
      Response.json(1, { status: 201 }),
    ];
    given['X-A'] = 'later';
    changed.headers.set('x-b', 'c');
    assert.deepEqual(LazyResponse.partsOf(untouched), {
      status: 200,
      headers: [
        ['X-A', 'b'],
        ['content-type', 'text/plain;charset=UTF-8'],
      ],
      body: 'é',
    });
    assert.deepEqual(LazyResponse.partsOf(changed)?.headers, [
      ['content-type', 'application/json'],
      ['x-b', 'c'],
    ]);
    assert.equal(LazyResponse.partsOf(untouched), undefined);
  });

  it('runs a method that a library has wrapped', async (t) => {
    replaced(t);
    t.mock.method(Response.prototype, 'json', () => Promise.resolve('wrapped'));
    assert.equal(await new Response('1').json(), 'wrapped');
  });

  it('survives a wrapper of Response.json, and is not sent past an own member', (t) => {
    replaced(t);
    const json = Response.json.bind(Response);
    t.mock.method(Response, 'json', (value: unknown, init?: ResponseInit) => json({ value }, init));
    assert.equal(Response.json(1, { statusText: 'Fine' }).statusText, 'Fine');
    const covered = Object.defineProperty(new Response('a'), 'status', { value: 201 });
    assert.equal(LazyResponse.partsOf(covered), undefined);
  });

  it('leaves subclasses standard, and the globals can be restored', async (t) => {
    replaced(t);
    class Page extends Response {}
    const page = new Page('a');
    assert.ok(page instanceof Page && !(new Response('') instanceof Page));
    assert.equal(await standard.Response.prototype.text.call(page), 'a');
    for (const it of [new Response(''), Response.error()]) assert.equal(it.constructor, Response);
    assert.match(inspect(new Response('', { status: 201 })), /^Response \{\s+status: 201/u);
    useStandardGlobals();
    assert.deepEqual({ Request, Response, fetch }, standard);
    assert.equal(new Response('').constructor, standard.Response);
  });
});
