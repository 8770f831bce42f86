import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import type {
  ApplicationContext,
  CreateApplication,
  Session,
} from '../../../src/sessions/module/interface.ts';
import { publicAddress } from '../../../src/testing/configs.ts';
import { hostModule, moduleConfig } from '../../../src/testing/module-host.ts';
import { SimulatedCluster } from '../../../src/testing/simulated-cluster.ts';
import { rulesOf } from '../tenants.ts';
import { Clients, copyStamps, roomRules, type Jar } from './site.ts';

/** Adds the owner of a request to the session that it has opened, and returns all owners so far. */
function sign(session: Session, owner: string): string {
  const owners = [...((session.get('owners') as string[] | undefined) ?? []), owner];
  session.set('owners', owners);
  return JSON.stringify(owners);
}

async function start(http: object = {}, seed = 1, rules = roomRules) {
  const contexts: ApplicationContext[] = [];
  /** The `http` handler takes the room from the path as it is written, as a simple guard does. */
  const module: CreateApplication = (context) => {
    contexts.push(context);
    return {
      http(request) {
        const [, room] = /^\/rooms\/([^/?]+)/.exec(request.target) ?? [];
        const owner = room === undefined ? request.header('x-owner')! : `room ${room}`;
        const cookie = request.header('x-set');
        const headers: [string, string][] = [
          ['X-Target', request.target],
          ['X-Instance', context.instance],
          ...(cookie === undefined ? [] : [['Set-Cookie', cookie] as [string, string]]),
        ];
        const body = request.header('x-only-look') ? '[]' : sign(request.session, owner);
        return { status: 200, headers, body };
      },
      sip(request) {
        if (request.method === 'ACK') return;
        const headers: [string, string][] = [
          ['X-Owners', sign(request.session, request.header('x-owner') ?? '')],
          ...request.headers('path').map((it): [string, string] => ['Path', it]),
        ];
        if (request.method === 'INVITE') request.accept({ headers });
        else request.respond({ status: 200, headers });
      },
    };
  };
  const config = () => ({ ...moduleConfig(), http: { contextRoots: [converged], ...http } });
  const cluster = new SimulatedCluster(
    { seed, sprayer: 'per-packet', peers: 3, rules, config },
    hostModule(module, () => undefined),
  );
  await Promise.all(cluster.running.map(({ application }) => application.started));
  return { cluster, contexts, clients: new Clients(cluster) };
}

const converged = { path: '/', kind: 'converged' };
const ownersIn = (text = ''): string[] => JSON.parse(text) as string[];
const as = (owner: string): string => `X-Owner: ${owner}`;

const settings = [
  {},
  { contextRoots: [{ ...converged, prefer: 'cookie' }] },
  { contextRoots: [{ ...converged, balance: 'client-address' }] },
  { cookies: { issue: 'always' } },
  { affinityKeys: ['sid'] },
];

const spellings: readonly ((room: string) => string)[] = [
  (room) => `/rooms/${room}/note`,
  (room) => `/rooms/${room};jsessionid=1/note`,
  (room) => `//rooms//${room}`,
  (room) => `/%72ooms/%${room.charCodeAt(0).toString(16)}${room.slice(1)}`,
  (room) => `/rooms/${room}?jsessionid=lobby&sid=lobby`,
];

const pages: readonly ((text: string) => string)[] = [
  () => '/me',
  (text) => `/me?jsessionid=${text}`,
  (text) => `/me;jsessionid=${text}`,
  (text) => `/me?sid=${text}`,
];

const visitor = fc.nat(2);
/** Selects a text that is used as a room, as a Call-ID and as a session ID. */
const text = fc.nat(3);
const cookie = fc.constantFrom(
  '',
  'X-Set: language=en\r\n',
  'X-Set: sid=a-secret-of-all-visitors\r\n',
);
const step = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.record({ room: text, visitor, cookie, spelling: fc.constantFrom(...spellings) }),
  },
  { weight: 4, arbitrary: fc.record({ page: fc.constantFrom(...pages), text, visitor, cookie }) },
  { weight: 1, arbitrary: fc.record({ look: fc.constantFrom(...pages), text, visitor, cookie }) },
  {
    weight: 1,
    arbitrary: fc.record({ copy: fc.subarray(['BEKEY', 'BEROUTE']), from: visitor, visitor }),
  },
  {
    weight: 5,
    arbitrary: fc.record({
      method: fc.constantFrom('MESSAGE', 'REGISTER', 'INVITE', 'INFO'),
      callId: text,
      room: fc.option(text, { freq: 2, nil: undefined }),
      /** Selects an earlier dialog or Path, whose Route the request takes. */
      earlier: fc.option(fc.nat(), { freq: 2, nil: undefined }),
    }),
  },
  { weight: 1, arbitrary: fc.record({ crash: fc.constantFrom('p1', 'p2', 'p3') }) },
);
type Step = typeof step extends fc.Arbitrary<infer Value> ? Value : never;

/** Plays steps, and checks that each request finds all earlier requests of its owner in its session, and no others. */
async function play(steps: readonly Step[], http: object, seed: number): Promise<void> {
  const { cluster, clients } = await start(http, seed);
  const jars: Jar[] = [new Map(), new Map(), new Map()];
  const counts = new Map<string, number>();
  const dialogs: {
    owner: string;
    callId: string;
    toTag?: string | undefined;
    headers: string[];
  }[] = [];
  const paths: string[][] = [];
  const check = (owner: string, found: string | undefined): void => {
    counts.set(owner, (counts.get(owner) ?? 0) + 1);
    assert.deepEqual(ownersIn(found), Array<string>(counts.get(owner)!).fill(owner));
  };
  const textOf = (at: number): string => {
    const secret = jars[0]!.get('SAILRING') ?? 'none';
    return ['board', 'lobby', secret, `SAILRING=${secret}`][at]!;
  };
  for (const each of steps) {
    if ('crash' in each) {
      if (cluster.running.length === 3) await clients.crash(each.crash);
    } else if ('copy' in each) copyStamps(new Map(jars[each.from]), jars[each.visitor]!, each.copy);
    else if ('look' in each) {
      const headers = `X-Only-Look: 1\r\n${each.cookie}`;
      await clients.http(jars[each.visitor]!, each.look(textOf(each.text)), headers);
    } else if ('page' in each) {
      const owner = `visitor ${each.visitor}`;
      const headers = `${as(owner)}\r\n${each.cookie}`;
      check(
        owner,
        (await clients.http(jars[each.visitor]!, each.page(textOf(each.text)), headers)).text,
      );
    } else if ('spelling' in each) {
      const room = textOf(each.room);
      const page = await clients.http(jars[each.visitor]!, each.spelling(room), each.cookie);
      check(`room ${room}`, page.text);
    } else {
      const { method, earlier } = each;
      const dialog = earlier === undefined ? undefined : dialogs[earlier % dialogs.length];
      const room = each.room === undefined ? [] : [`Room: ${textOf(each.room)}`];
      if (method === 'INFO') {
        if (dialog === undefined) continue;
        // A client that ignores Record-Route is found by its Call-ID, which must then have only one dialog.
        const isShared = dialogs.some((it) => it !== dialog && it.callId === dialog.callId);
        const routes = isShared || each.callId % 2 === 0 ? [...dialog.headers, ...room] : [];
        const headers = [...routes, as(dialog.owner)];
        check(dialog.owner, (await clients.sip({ ...dialog, method, headers })).header('x-owners'));
        continue;
      }
      const isReused = method === 'MESSAGE' && dialog !== undefined;
      const callId = isReused ? dialog.callId : textOf(each.callId);
      const routes = isReused ? dialog.headers : (paths[(earlier ?? NaN) % paths.length] ?? []);
      const owner = each.room === undefined ? `call ${callId}` : `room ${textOf(each.room)}`;
      const headers = [...routes, ...room, as(owner), 'Supported: path'];
      if (method === 'INVITE') {
        const { answer, dialog: begun } = await clients.call(callId, headers);
        dialogs.push({ ...begun, owner });
        check(owner, answer.header('x-owners'));
      } else {
        const response = await clients.sip({ method, callId, headers });
        if (method === 'REGISTER')
          paths.push(
            response
              .headers('path')
              .slice(-1)
              .map((it) => `Route: ${it}`),
          );
        check(owner, response.header('x-owners'));
      }
    }
  }
}

describe('the session of a request to a module', () => {
  it('is that of its room, its visitor or its call, whatever cookies, stamps and spellings it has', async () => {
    const steps = fc.array(step, { minLength: 10, maxLength: 40 });
    await fc.assert(fc.property(steps, fc.constantFrom(...settings), fc.nat(99), play), {
      numRuns: Number(process.env['SAILRING_SEEDS'] ?? 30),
    });
  });

  it('is not that of a room whose name is the Call-ID', async () => {
    const { clients } = await start();
    await clients.http(new Map(), '/rooms/board');
    const message = { method: 'MESSAGE', callId: 'board', headers: [as('call')] };
    assert.deepEqual(ownersIn((await clients.sip(message)).header('x-owners')), ['call']);
    const replacing = {
      ...message,
      callId: 'other',
      headers: [as('call'), 'Replaces: board;to-tag=1;from-tag=2'],
    };
    assert.deepEqual(ownersIn((await clients.sip(replacing)).header('x-owners')), ['call', 'call']);
  });

  it('is that of a web page if a rule makes the Call-ID the routing key', async () => {
    const { clients } = await start();
    const { dialog } = await clients.call('c1', ['Room: c1', as('call')]);
    await clients.sip({ ...dialog, method: 'INFO', headers: [...dialog.headers, as('call')] });
    const { text: owners } = await clients.http(new Map(), '/rooms/c1');
    assert.deepEqual(ownersIn(owners), ['call', 'call', 'room c1']);
  });

  it('is not shared by the calls that a provider sends to a registered Contact', async () => {
    const { clients, contexts } = await start();
    void contexts[0]!.send({
      method: 'REGISTER',
      uri: 'sip:198.51.100.7:5062',
      headers: [['Contact', `<sip:desk@${publicAddress}>`]],
    });
    await clients.time.run(100);
    const uri = /<(.+)>/.exec(clients.requests[0]!.header('contact')!)![1]!;
    assert.match(uri, /;be=/);
    await clients.http(new Map(), '/rooms/board');
    const owners = async (callId: string, ...headers: string[]) =>
      ownersIn(
        (
          await clients.sip({ method: 'MESSAGE', uri, callId, headers: [as(callId), ...headers] })
        ).header('x-owners'),
      );
    assert.deepEqual(await owners('one'), ['one']);
    assert.deepEqual(await owners('two'), ['two']);
    assert.deepEqual(await owners('three', 'Room: board'), ['room board', 'three']);
  });
});

describe('the cookie SAILRING', () => {
  it('is replaced if a client has made it up', async () => {
    const { clients } = await start();
    const jar: Jar = new Map([['SAILRING', 'board']]);
    await clients.http(jar, '/me', `${as('ann')}\r\n`);
    assert.match(jar.get('SAILRING')!, /^[0-9a-f]{32}$/);
  });

  it('reaches as far as the sticky cookies, for example into a frame on another site', async () => {
    const { clients } = await start();
    const jar: Jar = new Map();
    const scopesOf = async (set = '') => {
      const { fields } = await clients.http(
        jar,
        '/me',
        `${as('ann')}\r\n${set}X-Forwarded-Proto: https\r\n`,
      );
      return fields.all('set-cookie').flatMap((it) => /^SAILRING=\w+; (.*)/.exec(it)?.[1] ?? []);
    };
    assert.deepEqual(await scopesOf(), ['Path=/; HttpOnly; SameSite=Lax']);
    assert.deepEqual(await scopesOf('X-Set: sid=1; SameSite=None; Secure\r\n'), [
      'Path=/; HttpOnly; SameSite=None; Secure',
    ]);
    assert.deepEqual(await scopesOf(), []);
  });

  it('opens one session on all paths, although a context root replaces its prefix', async () => {
    const contextRoots = [converged, { path: '/api', replacePrefix: '/' }];
    const { clients } = await start({ contextRoots });
    const { fields } = await clients.http(new Map(), '/api/login', `${as('ann')}\r\n`);
    assert.match(fields.all('set-cookie').join('\n'), /^SAILRING=\w+; Path=\/;/m);
  });

  it('is not needed by a client that any other cookie has made sticky', async () => {
    const { clients } = await start();
    const jar: Jar = new Map();
    const instances = new Set<unknown>();
    for (let n = 0; n < 6; n++) {
      const { fields } = await clients.http(jar, '/me', 'X-Only-Look: 1\r\nX-Set: a=b\r\n');
      instances.add(fields.get('x-instance'));
    }
    assert.deepEqual([instances.size, jar.has('SAILRING')], [1, false]);
  });
});

describe('the path that a module gets', () => {
  for (const [target, expected] of [
    ['/rooms/ann%40example.com/%7Ea?to=%40', '/rooms/ann@example.com/~a?to=%40'],
    ['/rooms/k%c3%b6ln%20a%2Fb', '/rooms/k%C3%B6ln%20a%2Fb'],
    ['/rooms/a{b', '/rooms/a%7Bb'],
    ['/rooms/a%ff', '/rooms/a%ff'],
    // The path of these requests selects no session.
    ['/proxy/https://example.com/%41;jsessionid=1', '/proxy/https://example.com/%41;jsessionid=1'],
    ['/files/../a', '/files/../a'],
  ] as const) {
    it(`for ${target} is ${expected}`, async () => {
      const { clients } = await start();
      const { fields } = await clients.http(new Map(), target, 'X-Only-Look: 1\r\n');
      assert.equal(fields.get('x-target'), expected);
    });
  }

  it('has the normal spelling of a number or an address only where that is the routing key', async () => {
    const rules = rulesOf(`<user-centric-rules>
      <sip-rules><request-uri><match>^sip:([^@]+)@rooms\\.example</match></request-uri></sip-rules>
      <http-rules>
        <request-uri><match>^/rooms/([^/?]+)</match></request-uri>
        <request-uri><match>^/live/([^/]+)/.*\\.ts$</match></request-uri>
      </http-rules>
    </user-centric-rules>`);
    const { clients } = await start({}, 1, rules);
    for (const [target, expected = target] of [
      ['/rooms/+49-30-123/+49-30?n=+49-30', '/rooms/+4930123/+49-30?n=+49-30'],
      ['/rooms/%2B49%2030/note', '/rooms/+4930/note'],
      ['/rooms/Ann@EXAMPLE.com./Report.PDF', '/rooms/Ann@example.com/Report.PDF'],
      ['/rooms/John.Smith'],
      ['/live/a/Seg_A1.ts'],
      ['/users/+49-30'],
    ]) {
      const { fields } = await clients.http(new Map(), target!, 'X-Only-Look: 1\r\n');
      assert.equal(fields.get('x-target'), expected);
    }
  });

  it('has no dot segment or backslash if it selects the session', async () => {
    const { clients } = await start();
    for (const rest of ['../../me', '%2e%2E/open', '..\\open', '..;jsessionid=1/open'])
      assert.equal((await clients.http(new Map(), `/rooms/board/${rest}`)).status, 400, rest);
  });
});
