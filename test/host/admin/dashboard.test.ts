import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { fetchAdmin } from '../../../src/host/admin/generated-token.ts';
import { banner } from '../../../src/host/admin/dashboard/banner.ts';
import { markup } from '../../../src/host/admin/dashboard/html.ts';
import { livePart } from '../../../src/host/admin/dashboard/overview-tab.ts';
import { difference } from '../../../src/host/admin/dashboard/rules-difference.ts';
import { sequenceDiagrams } from '../../../src/host/admin/dashboard/sequence.ts';
import {
  AdminServer,
  json,
  type AdminSource,
  type PeerStatus,
  type Route,
} from '../../../src/host/admin/index.ts';
import type { Overview } from '../../../src/observability/status/shape.ts';
import { Counters } from '../../../src/base/counters.ts';
import type { Hop } from '../../../src/observability/diagnostics/trace/index.ts';
import { AdminTokenFile } from '../../../src/host/peer/admin-token-file.ts';
import { openBrowser } from '../../support/browser.ts';
import { instanceWith, overviewWith, peerWith } from '../../support/overview.ts';
import { requireTool } from '../../support/tools.ts';

const nasty = '<script>alert("x")</script>';

const status: PeerStatus = {
  name: 'peer-1',
  state: 'ready',
  level: 2,
  calls: 7,
  members: [
    { name: 'peer-1', state: 'alive', address: 'a:1', status: 'ready', weight: 3, link: 'self' },
    { name: 'peer-2', state: 'dead', address: 'b:1', status: 'ready', weight: 1 },
  ],
  health: 0,
  ring: {
    version: 'abc',
    members: [
      { name: 'peer-1', weight: 3 },
      { name: 'peer-2', weight: 1 },
    ],
  },
  clusterState: { clock: 7, digest: 'AAAAAAAA' },
  rules: { source: 'file', digest: 'BBBBBBBB', odd: [], isOverdue: false },
  differences: [{ kind: 'clock', peer: 'peer-2', text: `has ${nasty}`, isHarmful: false }],
  warnings: [`peer-2 has ${nasty}`],
  addresses: {},
};

const serverDown = overviewWith({
  severity: 'critical',
  problems: [
    {
      severity: 'critical',
      kind: 'instance',
      subject: 'peer-2',
      text: 'peer-2 DOWN for 16 s',
      advice: 'Start it.',
    },
  ],
  instances: [
    instanceWith({}),
    instanceWith({
      name: 'peer-2',
      state: 'down',
      severity: 'critical',
      cause: 'connection refused',
      override: 'disabled',
      forMs: 16_000,
    }),
  ],
});

/** Starts an admin server whose JSON routes are mocks. `given` records their requests, except those for the overview. */
async function start(
  t: TestContext,
  tokens: { readonly token?: string; readonly readToken?: string } = {},
): Promise<{
  url: string;
  given: string[];
  /** Replaces the source of the overview. */
  serve: (source: () => Overview | Promise<Overview>) => void;
  stop: () => Promise<void>;
  ask: (init?: RequestInit, path?: string) => Promise<Response>;
}> {
  const given: string[] = [];
  const route = (method: Route['method'], path: string, answer: object, code = 200): Route => ({
    ...{ method, path },
    serve: async ({ rest, query, body }) => {
      given.push(`${method} ${path}${rest} ${[...query.values()].join()}${await body()}`);
      return { status: code, type: 'application/json', body: JSON.stringify(answer) };
    },
  });
  let overview = (): Overview | Promise<Overview> => overviewWith();
  const located = { owner: 'peer-2', instance: 'peer-2', successors: ['peer-1'], digest: 'D' };
  const explained = { summary: `goes ${nasty}`, steps: [], stamp: { state: 'none' } };
  const source: AdminSource = {
    status: () => status,
    counters: new Counters(),
    drain: () => undefined,
    undrain: () => undefined,
    routes: [
      { method: 'GET', path: '/overview', serve: async () => json(200, await overview()) },
      {
        method: 'GET',
        path: '/rules',
        serve: () =>
          json(200, {
            ...status.rules,
            text: nasty,
            running: nasty,
            previous: { text: `${nasty}2` },
            peers: [{ name: nasty, hasRules: false }],
          }),
      },
      route('GET', '/locate', located),
      { ...route('POST', '/explain', explained), isReading: true },
      route('GET', '/trace', { peers: [{ peer: 'peer-1', silent: nasty }] }),
      route('PUT', '/instances/', {}),
      route('PUT', '/rules', { error: 'not loaded', faults: [`line 1: ${nasty}`] }, 422),
    ],
  };
  const listen = { address: '127.0.0.1', port: 0 };
  const server = new AdminServer(
    { listen, ...tokens },
    source,
    () => undefined,
    new AdminTokenFile(),
  );
  const url = `http://${await server.start()}`;
  t.after(() => server.stop());
  const ask = (init: RequestInit = {}, path = '/'): Promise<Response> =>
    fetchAdmin(url + path, { redirect: 'manual', ...init });
  return { url, given, ask, serve: (next) => (overview = next), stop: () => server.stop() };
}

const form = (fields: Readonly<Record<string, string>>): RequestInit => ({
  method: 'POST',
  body: new URLSearchParams(fields),
});

describe('the dashboard', () => {
  it('escapes every text of the overview', async (t) => {
    const { ask, serve } = await start(t);
    const bad = { name: nasty, severity: 'critical', state: 'down', cause: nasty } as const;
    const instance = instanceWith({ ...bad, pool: nasty, servers: [nasty] });
    const problem = {
      severity: 'critical',
      kind: 'other',
      subject: nasty,
      text: nasty,
      advice: nasty,
    } as const;
    const linksDown = [{ to: nasty, address: nasty, cause: nasty, forMs: 1 }];
    const gateways = [{ gateway: nasty, state: 'down', downAt: [nasty] }] as const;
    serve(() =>
      overviewWith({
        ...{ cluster: nasty, peer: nasty, summary: nasty },
        problems: Array.from({ length: 7 }, () => problem),
        instances: Array.from({ length: 9 }, () => instance),
        pools: [{ ...instance, ...bad, instancesUp: 0, instancesTotal: 9, fallbacks: [nasty] }],
        peers: [peerWith({ ...bad, version: nasty, address: nasty, linksDown })],
        trunks: [{ ...bad, requestsInPerSecond: 0, requestsOutPerSecond: 0, gateways }],
        events: [{ atUnixMs: 0, kind: 'failure', severity: 'critical', subject: '', text: nasty }],
      }),
    );
    for (const path of ['/', '/?part=live', `/?instance=${encodeURIComponent(nasty)}`]) {
      const text = await (await ask({}, path)).text();
      assert.match(text, /&#60;script&#62;alert\(&#34;x/);
      assert.doesNotMatch(text, /<script>alert|alert\("x/);
    }
  });

  it('escapes the rules, their differences and the names of peers', async (t) => {
    const { ask } = await start(t);
    const text = await (
      await ask(form({ draft: `${nasty}3`, base: nasty, apply: '' }), `/?applied=`)
    ).text();
    assert.match(
      text,
      /Waiting for &#60;script.*<del>&#60;script.*have changed since.*<ins>&#60;script/s,
    );
    assert.doesNotMatch(text, /<script>alert|alert\("x/);
  });

  it('goes back only from the rules that the page has shown', async (t) => {
    const { ask } = await start(t);
    const text = await (await ask(form({ back: 'files', base: 'earlier' }))).text();
    assert.match(text, /Nothing was changed, because other rules/);
  });

  it("shows a trunk's registration, and its rate limit on a second line", async (t) => {
    const { ask, serve } = await start(t);
    const rejected = { callsMax: 0, callsPerSecond: 0 };
    const trunk = {
      name: 'acme',
      severity: 'ok',
      state: 'up',
      gateways: [],
      requestsInPerSecond: 0,
      requestsOutPerSecond: 0,
      incoming: { calls: 3, callsMax: 100, callsPerSecond: 50, rejected },
      registration: { state: 'registered', leftMs: 1, peer: 'peer-2', address: '192.0.2.1:5060' },
    } as const;
    serve(() => overviewWith({ trunks: [trunk] }));
    const text = await (await ask()).text();
    assert.match(text, />registered by peer-2 at 192\.0\.2\.1:5060</);
    assert.match(text, />3 of 100<small>max 50\/s</);
  });

  it('locates a routing key', async (t) => {
    const { ask } = await start(t);
    const text = await (await ask({}, `/?key=${encodeURIComponent(nasty)}`)).text();
    assert.match(text, /New sessions with this routing key go to peer-2\./);
    assert.doesNotMatch(text, /<script>/);
  });

  it('traces a call, and names the peers that returned no trace', async (t) => {
    const { ask, given } = await start(t);
    const text = await (await ask({}, `/?went=${encodeURIComponent(nasty)}`)).text();
    assert.match(text, /peer-1 returned no trace: &#60;script/);
    assert.ok(given.includes(`GET /trace ${nasty}`));
  });

  it('explains a request that was pasted', async (t) => {
    const { ask, given } = await start(t);
    const text = await (await ask(form({ message: 'GET / HTTP/1.1' }))).text();
    assert.match(text, /<p class="answer">goes &#60;script/);
    assert.ok(given.includes('POST /explain GET / HTTP/1.1'));
  });

  for (const [fields, order] of [
    [{ instance: 'peer-2', status: 'draining' }, 'PUT /instances/peer-2 {"status":"draining"}'],
    [{ instance: 'peer-2', weight: '2.5' }, 'PUT /instances/peer-2 {"weight":2.5}'],
  ] as const)
    it(`orders once, however often the page is loaded: ${order}`, async (t) => {
      const { ask, given } = await start(t);
      const answer = await ask(form(fields));
      assert.deepEqual([answer.status, answer.headers.get('location')], [303, './']);
      assert.deepEqual(given, [order]);
    });

  it('draws, refreshes, drains and reports the loss of its peer in a browser', async (t) => {
    if (!requireTool('chromium', t)) return;
    const { url, given, serve, stop } = await start(t, { token: 'secret' });
    const page = await (await openBrowser(t)).newPage();
    const errors: string[] = [];
    page.on('pageerror', ({ message }) => errors.push(message));
    await page.goto(url.replace('//', '//any:secret@'));
    await page.getByLabel('Change peer-2').click();
    await page.getByRole('button', { name: 'Drain peer-2' }).click();
    const healthy = page.getByRole('heading', { name: '2 of 2 instances up' });
    await healthy.waitFor();
    assert.deepEqual(given, ['PUT /instances/peer-2 {"status":"draining"}']);

    // The page refreshes at once when it becomes visible, which spares the test the refresh interval.
    const refresh = (): Promise<unknown> =>
      page.evaluate('document.dispatchEvent(new Event("visibilitychange"))');
    serve(() => new Promise(() => undefined));
    await refresh();
    await page.getByRole('heading', { name: 'lost contact with peer-1: no response' }).waitFor();
    assert.equal(await healthy.isVisible(), false);

    await page.getByLabel('Change peer-1').focus();
    serve(() => serverDown);
    await refresh();
    await page.getByRole('heading', { name: 'peer-2 DOWN for 16 s' }).waitFor();
    assert.equal(await page.getByRole('alert').isVisible(), false);
    assert.equal(await page.evaluate('document.activeElement.ariaLabel'), 'Change peer-1');
    assert.equal(await page.title(), 'Critical: site – Sailring');
    assert.equal(await page.locator('.chart canvas').count(), 4);

    await stop();
    await refresh();
    await page
      .getByRole('heading', { name: 'lost contact with peer-1: the connection failed' })
      .waitFor();
    assert.deepEqual(errors, []);
  });

  it('says what is wrong with rules', async (t) => {
    const { ask } = await start(t);
    const text = await (await ask(form({ rules: '<x/>' }))).text();
    assert.match(text, /role="alert">\s*<ul>\s*<li>not loaded<\/li><li>line 1: &#60;script/);
    assert.match(text, /&#60;x\/&#62;<\/textarea>/, 'the form keeps the rejected rules');
  });

  it('asks the user of a browser for the token, and takes no order of another site', async (t) => {
    const { ask } = await start(t, { token: 'a token of this test' });
    const refused = await ask({ headers: { accept: 'text/html' } });
    assert.equal(refused.status, 401);
    assert.match(refused.headers.get('www-authenticate') ?? '', /^Basic /);
    const login = `Basic ${Buffer.from('any:a token of this test').toString('base64')}`;
    assert.equal((await ask({ headers: { authorization: login } })).status, 200);
    for (const wrong of [login.slice(0, -6), 'Basic', 'Basic ====', 'Basic YQ=='])
      assert.equal((await ask({ headers: { authorization: wrong } })).status, 401);
    const headers = { authorization: login, origin: 'http://elsewhere.example' };
    assert.equal((await ask({ ...form({ instance: 'a' }), headers })).status, 403);
  });
});

describe('the dashboard for whoever may change nothing', () => {
  const headers = { authorization: 'Bearer read' };

  it('answers all questions, and offers no change', async (t) => {
    const { ask } = await start(t, { token: 'all', readToken: 'read' });
    for (const [path, init] of [
      ['/', {}],
      ['/?part=live', {}],
      ['/?tab=rules', {}],
      ['/?key=a', {}],
      ['/?went=a', {}],
      ['/', form({ message: 'GET / HTTP/1.1' })],
    ] as const) {
      const answer = await ask({ ...init, headers }, path);
      assert.equal(answer.status, 200);
      assert.doesNotMatch(await answer.text(), /\?instance=|name="(?:apply|back)"|card alert/);
    }
  });

  for (const fields of [
    { instance: 'peer-2', status: 'draining' },
    { rules: '<x/>' },
    { draft: '<x/>', apply: '' },
  ])
    it(`refuses ${Object.keys(fields).join(' and ')}`, async (t) => {
      const { ask, given } = await start(t, { token: 'all', readToken: 'read' });
      const text = await (await ask({ ...form(fields), headers })).text();
      assert.match(
        text,
        /role="alert">\s*<ul>\s*<li>this token is read-only; use admin.token to make changes/,
      );
      assert.deepEqual(given, []);
    });
});

describe('what the dashboard is made of', () => {
  it('escapes text in markup and attributes, and joins markup', () => {
    const items = ['a', '"b" & \'c\''].map((text) => markup`<i title="${text}">${text}</i>`);
    assert.equal(
      markup`<p>${items}${undefined}${1}</p>`.text,
      '<p><i title="a">a</i><i title="&#34;b&#34; &#38; &#39;c&#39;">&#34;b&#34; &#38; &#39;c&#39;</i>1</p>',
    );
  });

  it('shows the changed lines of two texts, with two lines around them', () => {
    const shown = (before: string, after: string): string =>
      difference(before, after).text.replaceAll(/<pre.*?>|<\/\w+>|<span>/g, '');
    const lines = (letters: string): string => letters.split('').join('\n');
    assert.equal(shown(lines('abcdefghijkl'), lines('abcXefghijl')), '…bc<del>d<ins>Xef…ij<del>kl');
    assert.equal(shown('', 'a\n'), '<ins>a');
    assert.match(shown('a\r\nb', 'a\nb'), /the same/);
    assert.match(
      shown(lines('ab'.repeat(400)), lines('ba'.repeat(400))),
      /^(?:<del>.){800}(?:<ins>.){800}$/,
    );
  });

  it('lists a failed instance first, with its cause and duration', () => {
    const { text } = livePart(serverDown, false);
    assert.match(
      text,
      /class="banner critical".*<h1>peer-2 DOWN for 16\u00a0s<\/h1>\s*<p>Start it\./s,
    );
    const [first = ''] = /<tbody>.*?<\/tr>/s.exec(text) ?? [];
    assert.match(
      first,
      /<tr class="critical".*peer-2.*DOWN.*for 16 s.*connection refused.*set to disabled/s,
    );
  });

  it('keeps each number of the banner on one line with its unit', () => {
    const text = 'pbx-2 sends late for 3 min: 40 % took 7.2 ms, at 2 sites';
    const problem = { ...serverDown.problems[0]!, text, advice: 'Wait 2 h or 3 days.' };
    const shown = banner(overviewWith({ problems: [problem, problem] })).text;
    assert.match(
      shown.replaceAll('\u00a0', '~'),
      /<h1>pbx-2 sends late for 3~min <span>40~% took 7\.2~ms, at 2 sites<.*<p>Wait 2~h or 3~days\..*>pbx-2 sends late for 3~min: /s,
    );
  });

  it('puts the table of peers first if only a peer has failed', () => {
    const peers = [peerWith({ state: 'down', severity: 'critical' })];
    assert.match(livePart(overviewWith(), false).text, /label="Instances".*label="Peers"/s);
    assert.match(
      livePart(overviewWith({ peers }), false).text,
      /label="Peers".*label="Instances"/s,
    );
  });

  it('keeps the colour of an instance when another one disappears', () => {
    const colours = (...names: readonly string[]): string[] => {
      const instances = names.map((name) => instanceWith({ name }));
      return livePart(overviewWith({ instances }), false).text.match(/--own:[^"]+/g) ?? [];
    };
    const all = colours('peer-1', 'peer-2', 'peer-3');
    assert.equal(new Set(all).size, 3);
    assert.deepEqual(colours('peer-2', 'peer-3'), all.slice(1));
  });

  it('charts errors as a share of the requests, and a missing response time as a gap', () => {
    const { text } = livePart(overviewWith(), false);
    const series = [...text.matchAll(/values&#34;:(\[.*?\])/g)].map(([, values]) => values);
    assert.deepEqual(series, ['[14,14,14]', '[24,24,24]', '[25,25,25]', '[8,8,null]']);
  });

  it('spreads a short history over the whole width of a chart', () => {
    const overview = overviewWith();
    const times = overview.history!.points.map(({ atUnixMs }) => atUnixMs);
    assert.ok(livePart(overview, false).text.includes(`range&#34;:[${times[0]},${times.at(-1)}]`));
  });

  it('draws each message between the lanes of its sender and its receiver', () => {
    const invite: Hop = {
      ...{ id: '1', atMs: 0, kind: 'given', protocol: 'sip', method: 'INVITE', name: nasty },
      ...{ from: nasty, to: '42', source: '192.0.2.9:5060', transport: 'UDP', taker: 'peer-1' },
      ...{ keyDigest: '', instead: '', repeats: 0, answer: { status: 200, afterMs: 5 } },
    };
    const info: Hop = {
      ...invite,
      id: '2',
      atMs: 10,
      kind: 'answered',
      method: 'INFO',
      taker: '',
      answer: { status: 503, afterMs: 0 },
    };
    const bye: Hop = {
      ...invite,
      id: '3',
      atMs: 20,
      kind: 'sent',
      method: 'BYE',
      source: '127.0.0.1:5070',
      sender: 'peer-1',
      taker: invite.source,
    };
    const { text } = sequenceDiagrams([
      { peer: 'peer-1', hops: [invite, info, bye], omitted: 0, callsSinceMs: 0 },
    ]);
    const lanes = [...text.matchAll(/<b>(.*?)<small>(\w+)/g)].map((it) => it.slice(1).join(' '));
    assert.deepEqual(lanes, ['192.0.2.9<wbr />:5060 client', 'peer-1 peer', 'peer-1 instance']);
    const arrows = [...text.matchAll(/arrow (\w+)" style="--from:(\d);--span:1">(\w+)/g)];
    assert.deepEqual(
      arrows.map(([, direction, lane, label]) => `${label} ${direction} ${lane}`),
      [
        ...['INVITE right 0', 'INVITE right 1', '200 left 1', '200 left 0'],
        ...['INFO right 0', '503 left 0'],
        ...['BYE left 1', 'BYE left 0', '200 right 0', '200 right 1'],
      ],
    );
    assert.doesNotMatch(text, /<script>/);
  });
});

describe('the figure of active calls', () => {
  const figureOf = (changes: Partial<Overview>): string =>
    /<p class="figure">(.*)<\/p>/u
      .exec(livePart(overviewWith(changes), false).text)![1]!
      .replace(/<.*?>/gu, '');

  it('is marked as incomplete while an instance has no count', () => {
    const instances = [instanceWith({}), instanceWith({ name: 'peer-2', calls: null })];
    assert.equal(figureOf({ instances }), '≥ 7 incomplete; 2 HTTP connections');
  });

  it('names one connection in the singular', () => {
    const totals = { ...overviewWith().totals, connections: 1 };
    assert.equal(figureOf({ totals }), '7 1 HTTP connection');
  });
});
