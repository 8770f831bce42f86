import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { gzipSync } from 'node:zlib';
import * as fc from 'fast-check';
import { Hono, type Context } from 'hono';
import { getCookie } from 'hono/cookie';
import { uriReader } from '../../../src/cluster/routing/rule-subjects.ts';
import {
  createPluginRules,
  unresolvedNumbers,
  type Rules,
} from '../../../src/protocol/dcr/index.ts';
import { Pattern } from '../../../src/protocol/dcr/pattern.ts';
import { httpLimits } from '../../../src/protocol/http/limits.ts';
import type {
  CreateApplication,
  FetchBindings,
  Session,
} from '../../../src/sessions/module/interface.ts';
import { applicationLimits } from '../../../src/sessions/module/limits.ts';
import { hostModule, moduleConfig } from '../../../src/testing/module-host.ts';
import { SimulatedCluster } from '../../../src/testing/simulated-cluster.ts';
import { lowerLimits } from '../../support/lower-limits.ts';
import { rulesOf } from '../tenants.ts';
import { Clients, collidingKeys, toAccounts } from './site.ts';

type Web = Context<{ Bindings: FetchBindings }>;

/** The places in which frameworks look for a name. */
const readers = {
  path: (c: Web) => c.req.param('room'),
  query: (c: Web) => c.req.query('room'),
  lastQuery: (c: Web) => c.req.queries('room')?.at(-1),
  header: (c: Web) => c.req.header('x-room'),
  cookie: (c: Web) => getCookie(c, 'room'),
  body: async (c: Web) => (await c.req.json<{ room?: unknown }>().catch(() => undefined))?.room,
};

/** Records that a guard has admitted a name to a session, and returns all names that the session has admitted. */
function admit(session: Session, name: unknown): unknown[] {
  const names = [...new Set([...((session.get('names') as unknown[] | undefined) ?? []), name])];
  session.set('names', names);
  return names;
}

const module: CreateApplication = () => ({
  fetch: new Hono<{ Bindings: FetchBindings }>().on(
    ['GET', 'POST'],
    ['/rooms/:room', '*'],
    async (c) => {
      const read: Record<string, unknown> = {};
      for (const [place, reader] of Object.entries(readers)) read[place] = await reader(c);
      const { session } = c.env;
      const names = session.name === undefined ? [] : admit(session, session.name);
      return c.json({
        read,
        name: session.name,
        names,
        url: c.req.url,
        cookies: c.req.header('cookie'),
      });
    },
  ).fetch,
  sip(request) {
    if (request.method === 'ACK') return;
    const isKnown = request.dialog !== undefined;
    const name = isKnown ? request.session.name : (request.header('room') ?? request.to.user);
    const headers: [string, string][] = [
      ['X-Names', JSON.stringify(admit(request.session, name))],
      ['X-Read', JSON.stringify([request.user, request.to.user, request.to.uri])],
      ['Contact', '<sip:module@example.com>'],
    ];
    if (request.method === 'INVITE' && request.header('x-respond') === undefined)
      request.accept({ headers });
    else request.respond({ status: 200, headers });
  },
});

const rule = {
  path: '<request-uri><match>^/rooms/([^/?]+)</match></request-uri>',
  query: '<request-uri parameter="room" return="parameter.room"><exist/></request-uri>',
  search: '<request-uri><match>[?&amp;]room=([^&amp;]+)</match></request-uri>',
  header: '<header name="X-Room" return="request.X-Room"><exist/></header>',
  cookie: '<cookie name="room" return="cookie.room"><exist/></cookie>',
  to: '<header name="To" return="request.to.uri.user"><exist/></header>',
  room: '<header name="Room" return="request.Room"><exist/></header>',
};

/** What the handler reports of a request. */
interface Seen {
  readonly read: Record<string, unknown>;
  readonly names: unknown[];
  readonly name?: string;
  readonly url?: string;
  readonly cookies?: string;
}

interface Setup {
  readonly peers?: number;
  readonly http?: string | Rules;
  readonly sip?: string;
  readonly affinityKeys?: readonly string[];
  readonly jsonKey?: string;
  readonly isPooled?: boolean;
  readonly hasDatabase?: boolean;
  readonly seed?: number;
}

async function start({
  http = rule.path,
  sip = rule.to,
  affinityKeys = [],
  jsonKey,
  isPooled,
  ...rest
}: Setup) {
  const rules =
    typeof http !== 'string'
      ? http
      : rulesOf(`<user-centric-rules><sip-rules>${sip}</sip-rules><http-rules>${http}</http-rules>
          ${isPooled ? toAccounts : ''}</user-centric-rules>`);
  const contextRoots = [{ path: '/', kind: 'converged', ...(jsonKey && { jsonKey }) }];
  const config = () => ({
    ...moduleConfig(),
    ...(isPooled && { pool: 'accounts' }),
    http: { affinityKeys, contextRoots },
  });
  const cluster = new SimulatedCluster(
    { seed: 1, sprayer: 'per-packet', peers: 2, rules, config, ...rest },
    hostModule(module, () => undefined),
  );
  await Promise.all(cluster.running.map(({ application }) => application.started));
  const clients = new Clients(cluster);
  const ask = async (target: string, lines: readonly string[] = [], body: string | Buffer = '') => {
    const headers = lines.map((it) => `${it}\r\n`).join('');
    const { status, text } = await clients.http(new Map(), target, headers, body);
    return { status, ...((status === 200 ? JSON.parse(text) : { read: {}, names: [] }) as Seen) };
  };
  return { cluster, clients, ask };
}

const searching = (expression: string) => `<request-uri><match>${expression}</match></request-uri>`;
const digits = searching('[?&amp;]room=([0-9]+)');
const inCookies = '<header name="Cookie"><match>(?:^|; )room=([^;]+)</match></header>';
const lower = (rules: string) => `<lower>${rules}</lower>`;
const undashed = (rules: string) => `<replace match="_" with="">${rules}</replace>`;
const namesIn = (response: { header(name: string): string | undefined }) =>
  JSON.parse(response.header('x-names')!) as string[];

describe('the routing key that a guard reads', () => {
  const room = fc.constantFrom(
    'board',
    'Board',
    'bo_ard',
    'lobby',
    '+49-30',
    '+4930',
    ...collidingKeys[0],
  );
  const inUrl = fc
    .tuple(
      room,
      fc.constantFrom(
        encodeURIComponent,
        String,
        (it: string) => `%${it.charCodeAt(0).toString(16)}${it.slice(1)}`,
        (it: string) => `${it}%FF`,
      ),
    )
    .map(([name, encode]) => encode(name));
  const some = <Value>(value: fc.Arbitrary<Value>) =>
    fc.oneof(
      { weight: 4, arbitrary: fc.constant([]) },
      { weight: 2, arbitrary: fc.tuple(value) },
      fc.tuple(value, value),
    );
  const member = fc
    .oneof(
      room,
      room,
      room.map((it) => [it]),
    )
    .map((it) => `"room":${JSON.stringify(it)}`);
  const request = fc.record({
    path: fc.option(inUrl, { freq: 3 }),
    query: some(inUrl),
    header: some(room),
    members: some(member),
  });
  const call = fc.record({
    to: room,
    method: fc.constantFrom('MESSAGE', 'INVITE', 'BYE', 'INFO'),
    earlier: fc.nat(),
    hasNewTag: fc.boolean(),
  });
  const setup = fc.record({
    // A header after the path is a fallback, and names no second routing key.
    places: fc
      .shuffledSubarray(['path', 'query', 'header'] as const, { minLength: 1 })
      .map((all) => all.toSorted((a, b) => Number(b === 'header') - Number(a === 'header'))),
    change: fc.constantFrom(String, lower, undashed),
    hasAffinityKey: fc.boolean(),
    hasJsonKey: fc.boolean(),
    isPooled: fc.boolean(),
    hasDatabase: fc.boolean(),
    seed: fc.nat(99),
  });

  it('is that of the session, whatever the rules, the spellings, the bodies, the dialogs and the digests are', async () => {
    const served = { http: 0, rejected: 0, sip: 0 };
    const steps = fc.array(fc.oneof(request, request, call), { minLength: 20, maxLength: 50 });
    const property = fc.property(
      setup,
      steps,
      async ({ places, change, hasAffinityKey, hasJsonKey, ...rest }, all) => {
        const { clients, ask } = await start({
          ...rest,
          http: change(places.map((it) => rule[it]).join('')),
          sip: change(rule.to),
          affinityKeys: hasAffinityKey ? ['room'] : [],
          ...(hasJsonKey && { jsonKey: 'room' }),
        });
        const guarded = [
          ...places,
          ...(hasAffinityKey || places.includes('query') ? ['query', 'lastQuery'] : []),
          ...(hasJsonKey ? ['body'] : []),
        ];
        const dialogs: Awaited<ReturnType<Clients['call']>>['dialog'][] = [];
        for (const [at, step] of all.entries()) {
          if ('path' in step) {
            const target = `${step.path === null ? '/other' : `/rooms/${step.path}`}?${step.query.map((it) => `room=${it}`).join('&')}`;
            const page = await ask(
              target,
              step.header.map((it) => `X-Room: ${it}`),
              `{${step.members.join()}}`,
            );
            assert.ok([200, 400].includes(page.status));
            served[page.status === 400 ? 'rejected' : 'http']++;
            if (page.name === undefined) continue;
            const read = guarded.flatMap((place) => (place in page.read ? [page.read[place]] : []));
            assert.deepEqual([...new Set([...read, ...page.names])], [page.name], target);
            continue;
          }
          const to = `sip:${step.to}@example.com`;
          const dialog = dialogs[step.earlier % dialogs.length];
          if (step.method === 'INVITE') {
            const { answer, dialog: begun } = await clients.call(`call-${at}`, [], { to });
            dialogs.push(begun);
            assert.equal(namesIn(answer).length, 1);
          } else if (dialog !== undefined) {
            const toTag = step.hasNewTag ? `tag-${at}` : dialog.toTag;
            const response = await clients.sip({ ...dialog, method: step.method, to, toTag });
            if (response.header('x-names') === undefined) continue;
            served.sip++;
            assert.equal(namesIn(response).length, 1, response.header('x-names'));
          }
        }
      },
    );
    await fc.assert(property, { numRuns: Number(process.env['SAILRING_SEEDS'] ?? 25) });
    assert.ok(Math.min(...Object.values(served)) > 20, JSON.stringify(served));
  });
});

describe('a request to a module with two routing keys', () => {
  const json = { jsonKey: 'room' };
  const plugin = createPluginRules(
    {
      httpKey: (request) =>
        request.header('X-Room')?.toLowerCase() ?? request.cookie('user') ?? null,
    },
    { uris: uriReader, numbers: unresolvedNumbers },
    () => undefined,
  );
  const gzip = ['Content-Encoding: gzip', 'Content-Type: application/json'];
  const cases: readonly (readonly [Setup, string, string[]?, (string | Buffer)?])[] = [
    [{ affinityKeys: ['room'] }, '/rooms/lobby?room=board'],
    [{ affinityKeys: ['room', 'r'] }, '/?r=lobby&room=board'],
    [{ affinityKeys: ['room'], http: rule.header }, '/?room=board', ['X-Room: lobby']],
    [{ affinityKeys: ['room'], http: plugin }, '/?room=board', ['X-Room: lobby']],
    [{ http: rule.path + rule.query }, '/rooms/board?room=lobby'],
    [{ http: `<if>${rule.cookie}${rule.path}</if>` }, '/rooms/lobby', ['Cookie: room=board']],
    [
      { http: `<and separator="/">${rule.header}<or>${rule.query}${rule.path}</or></and>` },
      '/rooms/lobby?room=board',
      ['X-Room: a'],
    ],
    [{ http: rule.query }, '/?room=board&r%6Fom=lobby'],
    [{ http: searching('^/rooms/([0-9]+)') }, '/rooms/42x/42'],
    [{ http: searching('/rooms/([0-9]+)') }, '/rooms/lobby?from=/rooms/42'],
    [{ http: searching('/rooms/([0-9]+)') }, '/rooms/lobby/rooms/42'],
    [{ http: searching('[0-9]+') }, '/rooms/x42'],
    [{ http: digits }, '/join&room=42/?room=lobby'],
    [{ http: searching('room=([0-9]+)') }, '/?xroom=42&room=lobby'],
    [{ http: digits }, '/?room%3D42&room=lobby'],
    [{ http: rule.search + searching('[?&amp;]conf=(.+)') }, '/?room=board&conf=lobby'],
    [{ http: inCookies }, '/', ['Cookie: a=1;room=lobby; room=board']],
    [json, '/rooms/board', ['Content-Type: application/grpc'], '{"room":"lobby"}'],
    [{ http: searching('room=(\\w+)') }, '/?room=board-x&a=1'],
    [{ http: rule.search }, '/?room=board&room=lobby'],
    [{ http: rule.header }, '/', ['X-Room: board', 'Connection: x-room']],
    [{ http: plugin }, '/', ['X-Room: board', 'X-Room: lobby']],
    [
      { http: lower(rule.query) },
      `/?${[...Array(httpLimits.keyValuesMax + 1).keys()].map((n) => `room=${'A'.repeat(n).padEnd(20, 'a')}`).join('&')}`,
    ],
    [{ http: lower(rule.path) }, `/rooms/Board${'/Board'.repeat(httpLimits.respelledSegmentsMax)}`],
    [json, '/rooms/board', [], '{"room":"lobby"}'],
    [json, '/rooms/board', [], '{"room":{"name":"lobby"}}'],
    [json, '/rooms/board', ['Content-Encoding: made-up'], '{"room":"lobby"}'],
    [json, '/', [], '{"room":"board","r\\u006fom":"lobby"}'],
    [json, '/', [], '{"room":"board","room":null}'],
    [json, '/', [], '[{"room":"board"}]'],
    [json, '/', [], '{"room":9007199254740993}'],
    [json, '/', [], '{"room":"a\\ud800"}'],
    [json, '/', [], `{"room":"${'a'.repeat(5_000)}"}`],
    [json, '/', [], `{"room":"board","x":${'['.repeat(300)}${']'.repeat(300)},"room":"lobby"}`],
    [json, '/', gzip, gzipSync('{"room":"board","room":"lobby"}')],
    [{ jsonKey: 'a.room' }, '/', [], '{"a":{"room":"board"},"a":{}}'],
  ];
  for (const [setup, target, lines = [], body = ''] of cases)
    it(`gets 400 for ${target.slice(0, 40)} ${lines.join()} ${typeof body === 'string' ? body.slice(0, 40) : ''}`, async () => {
      const { cluster, ask } = await start(setup);
      assert.equal((await ask(target, lines, body)).status, 400);
      const denied = cluster.running.flatMap(({ counters }) =>
        ['path', 'routing-key'].map((it) => counters.get('http_denied', it)),
      );
      assert.equal(Math.max(...denied), 1);
    });

  const host = '<header name="Host"><match>^([^.]+)</match></header>';
  const prefixed = '<request-uri><match prefix="room:">^/rooms/([^/?]+)</match></request-uri>';
  const healthy: readonly (readonly [
    Setup,
    string,
    string[],
    string | Buffer,
    string | undefined,
  ])[] = [
    [{ affinityKeys: ['room'] }, '/rooms/board?room=board', [], '', 'board'],
    [{ affinityKeys: ['room'], http: host }, '/?room=board', [], '', 'board'],
    [
      { affinityKeys: ['room'], http: rule.cookie },
      '/?room=board',
      ['Cookie: room=ann'],
      '',
      'board',
    ],
    [{ affinityKeys: ['room'], http: plugin }, '/?room=board', ['Cookie: user=ann'], '', 'board'],
    [
      { http: `<if>${rule.query}<else return="constant.lobby"/></if>` },
      '/?room=board',
      [],
      '',
      'board',
    ],
    [
      { http: rule.path + rule.cookie + rule.header + host },
      '/rooms/board',
      ['Cookie: room=a', 'X-Room: b'],
      '',
      'board',
    ],
    [{ http: prefixed + rule.query }, '/rooms/board?room=ann', [], '', 'room:board'],
    [
      { http: `<and separator="/">${rule.path}${rule.query}</and>${rule.path}` },
      '/rooms/a?room=b',
      [],
      '',
      'a/b',
    ],
    [
      {
        http: `${rule.query}<and><request-uri parameter="room" return="constant.1"><notexist/></request-uri>${rule.path}</and>`,
      },
      '/rooms/a?room=b',
      [],
      '',
      'b',
    ],
    [{ http: rule.search }, '/?a=1&room=board&b=2', [], '', 'board'],
    [{ http: searching('/rooms/([0-9]+)') }, '/login?next=/rooms/42', [], '', '42'],
    [{ http: searching('/rooms/([0-9]+)') }, '/rooms/?next=/rooms/42', [], '', '42'],
    [
      { http: rule.query + rule.header.replaceAll('X-Room', 'X-Request-Id') },
      '/?room=a',
      ['X-Request-Id: 1'],
      '',
      'a',
    ],
    [{ http: searching('/([0-9]+)') }, '/rooms/rooms/42?a', [], '', '42'],
    [{ http: searching('^/rooms/([0-9]+)') }, '/rooms/42/x?a=42b', [], '', '42'],
    [{ http: searching('^/rooms/([0-9]+)(?:\\.json)?') }, '/rooms/42.json', [], '', '42'],
    [json, '/rooms/a', [], '{title: "x", {\\rtf1}}', 'a'],
    [{ http: searching('^/rooms/') }, '/rooms/42', [], '', '/rooms/'],
    [{}, '/rooms/board?tag=a&tag=b', ['Accept: a', 'Accept: b'], '', 'board'],
    [json, '/rooms/board', [], '{"room":null,"items":[{"room":"a"},{"room":"b"}]}', 'board'],
    [json, '/', [], '{"text":"room","room":42,"rooms":1,"rooms":2}', '42'],
    [json, '/', gzip, gzipSync('{"room":"board"}'), 'board'],
    [{ jsonKey: 'sid', affinityKeys: ['sid'] }, '/rooms/board', [], '{"sid":"abc"}', 'board'],
    [json, '/', [], '{"room":{"name":"a"}}', undefined],
  ];
  for (const [setup, target, lines, body, name] of healthy)
    it(`is not ${target} ${lines.join()} ${typeof body === 'string' ? body : ''}, whose routing key is ${name}`, async () => {
      const page = await (await start(setup)).ask(target, lines, body);
      assert.deepEqual([page.status, page.name], [200, name]);
    });
});

describe('the request that a module gets', () => {
  const numbers = '<request-uri><match>^sip:([^@]+)@</match></request-uri>';
  for (const [setup, target, expected] of [
    [
      { http: lower(rule.path) },
      '/rooms/Board/Minutes.PDF?q=Board',
      '/rooms/board/Minutes.PDF?q=Board',
    ],
    [{ http: `<upper>${rule.path}</upper>` }, '/rooms/k%C3%B6ln', '/rooms/K%C3%96LN'],
    [
      { http: lower('<request-uri><match>^/Cam-([^_]+)_</match></request-uri>') },
      '/Cam-A_Seg.TS',
      '/Cam-a_Seg.TS',
    ],
    [
      { http: lower('<request-uri><match>^/rooms/([^?]+)</match></request-uri>') },
      '/rooms/A/B',
      '/rooms/a/b',
    ],
    [
      { http: `<replace match="^room-" with="">${rule.path}</replace>` },
      '/rooms/room-7',
      '/rooms/7',
    ],
    // This rule groups the users of a tenant, whom the handler must still tell apart.
    [
      { http: `<replace match="-.*" with="">${rule.path}</replace>` },
      '/rooms/acme-ann',
      '/rooms/acme-ann',
    ],
    [
      { http: lower(rule.path), affinityKeys: ['room'] },
      '/rooms/%42oard?room=board',
      '/rooms/board?room=board',
    ],
    [{ http: lower(rule.query) }, '/?a=B+c&room=Board&room=BOARD&z', '/?a=B+c&room=board&z'],
    [{ http: rule.query, sip: numbers }, '/?room=+49-30', '/?room=%2B4930'],
    [{ http: rule.query }, '/?room=a+b@c', '/?room=a+b@c'],
    [{ http: digits }, '/v2?room=lobby&room=42', '/v2?room=42'],
    [{ http: lower(rule.search) }, '/?room=&room=Board', '/?room=board'],
    [{ http: rule.search }, '/?room=+4930', '/?room=%2B4930'],
    [
      {
        http: lower(
          `<and separator="/">${searching('^/t/(\\w+)')}${searching('/rooms/([^/]+)')}</and>`,
        ),
      },
      '/t/ACME/rooms/ACME-Board',
      '/t/acme/rooms/acme-board',
    ],
  ] as const)
    it(`for ${target} is ${expected}`, async () => {
      const { url } = await (await start(setup)).ask(target);
      assert.equal(url, `http://shop.example:8080${expected}`);
    });

  it('has the cookie of the routing key once', async () => {
    const { ask } = await start({ http: lower(rule.cookie) });
    const { cookies } = await ask('/', ['Cookie: a=B; room="%42oard"', 'Cookie: room=lobby']);
    assert.equal(cookies, 'room=board; a=B');
  });

  it('has the cookie that an expression has found in the Cookie header as it was read', async () => {
    const { ask } = await start({ http: lower(inCookies) });
    assert.equal((await ask('/', ['Cookie: a=B; room=Board'])).cookies, 'room=board; a=B');
  });

  it('costs a bounded number of evaluations, however many parameters and segments it has', async (t) => {
    const searches = t.mock.method(Pattern.prototype, 'value');
    const { ask } = await start({ http: lower(rule.search) });
    const { name } = await ask(`/${'X/'.repeat(30)}%72?${'b&'.repeat(2_000)}room=X`);
    assert.equal(name, 'x');
    assert.ok(searches.mock.callCount() < 40, `${searches.mock.callCount()}`);
  });

  it('is rejected in SIP if a rule has taken a display name or a parameter for the address', async () => {
    const sip = '<header name="To"><match>sips?:([0-9]+)[;@]</match></header>';
    const { clients } = await start({ sip });
    const ask = async (to: string, toName = '') => {
      const response = await clients.sip({
        method: 'MESSAGE',
        callId: `c${to.length}-${toName.length}`,
        to,
        toName,
      });
      return response.status === 200 ? namesIn(response) : response.status;
    };
    assert.equal(await ask('sip:7@example.com', 'sip:42@'), 400);
    assert.equal(await ask('sip:lobby@example.com;x=sip:42;y'), 400);
    assert.deepEqual(await ask('sip:7@example.com', 'sip:7@example.com'), ['7']);
    assert.deepEqual(await ask('sip:7;npdi@example.com', 'ann@example.com'), ['7']);
  });

  it('is served in SIP if a rule returns a display name that looks like an address', async () => {
    const sip = '<header name="To" return="request.to.uri.display-name"><exist/></header>';
    const { clients } = await start({ sip });
    for (const [at, toName] of ['ann@e.com', 'Ann@E.com', 'Ann @ Home', 'Hotel: Desk'].entries()) {
      const request = { method: 'MESSAGE', callId: `c${at}`, to: 'sip:ann@e.com', toName };
      assert.equal((await clients.sip(request)).status, 200, toName);
    }
  });

  it('has a number in its body as the peer has normalized it', async () => {
    const { ask } = await start({ jsonKey: 'room', sip: numbers });
    const { name, read } = await ask('/', [], '{"a":"é","room":"+49 30-1","b":1}');
    assert.deepEqual([name, read['body']], ['+49301', '+49301']);
  });

  it('has the user of the rule in SIP, and its URIs and other users as they are written', async () => {
    const { clients } = await start({ sip: lower(rule.to) });
    const address = 'sip:Board@example.com';
    const response = await clients.sip({
      method: 'MESSAGE',
      callId: 'a',
      uri: address,
      to: address,
    });
    assert.deepEqual(JSON.parse(response.header('x-read')!), ['Board', 'board', address]);
  });
});

describe('the stamp of a dialog', () => {
  const inRoom = (name: string, ...more: string[]) => [`Room: ${name}`, ...more];

  it('does not lead a ringing or answered call with the same Call-ID into its session', async () => {
    const { clients } = await start({ sip: rule.room, peers: 1 });
    const ofBoard = (await clients.call('same', inRoom('board'))).dialog;
    const ofLobby = (await clients.call('same', inRoom('lobby'))).dialog;
    const info = await clients.sip({ ...ofLobby, method: 'INFO', headers: ofBoard.headers });
    assert.deepEqual(namesIn(info), ['lobby']);
  });

  it('opens the session of a dialog from respond until its BYE', async () => {
    const { clients } = await start({ sip: rule.room });
    const { dialog } = await clients.call('c1', inRoom('board', 'X-Respond: 1'));
    assert.deepEqual(namesIn(await clients.sip({ ...dialog, method: 'BYE' })), [
      'board',
      'service',
    ]);
    assert.deepEqual(namesIn(await clients.sip({ ...dialog, method: 'INFO' })), ['service']);
  });

  it('needs the rule of a dialog from respond that the instance has had to forget', async (t) => {
    lowerLimits(t, applicationLimits, { ownDialogsMax: 1 });
    const { cluster, clients } = await start({ sip: rule.room, peers: 1 });
    const { dialog } = await clients.call('c1', inRoom('board', 'X-Respond: 1'));
    await clients.call('c2', inRoom('board', 'X-Respond: 1'));
    assert.equal(cluster.running[0]!.counters.get('application_sip', 'own-dialog-limit'), 1);
    assert.deepEqual(namesIn(await clients.sip({ ...dialog, method: 'INFO' })), ['service']);
    await clients.http(new Map(), '/rooms/board');
    const named = await clients.sip({
      ...dialog,
      method: 'INFO',
      headers: inRoom('board', ...dialog.headers),
    });
    assert.deepEqual(namesIn(named), ['board']);
  });
});
