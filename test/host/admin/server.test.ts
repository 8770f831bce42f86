import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { request } from 'node:http';
import { createServer, Server } from 'node:net';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { describe, it } from 'node:test';
import type { TestContext } from 'node:test';
import type { AdminSource, PeerStatus } from '../../../src/host/admin/index.ts';
import { AdminServer, json, type Route } from '../../../src/host/admin/index.ts';
import { Counters } from '../../../src/base/counters.ts';
import { parseHostPort } from '../../../src/host/config/address.ts';
import type { OtherProcess } from '../../../src/host/config/config.ts';
import { adminLimits } from '../../../src/host/admin/limits.ts';
import { AdminTokenFile } from '../../../src/host/peer/admin-token-file.ts';
import { freeSipPorts } from '../../support/free-port.ts';

const warnings = ['b has a clock 20 s behind'];

const status: PeerStatus = {
  name: 'peer-1',
  state: 'ready',
  level: 1,
  calls: 7,
  members: [
    {
      name: 'peer-1',
      state: 'alive',
      address: '127.0.0.1:7946',
      status: 'ready',
      weight: 1,
      stateDigest: 'AAAAAAAA',
      link: 'self',
    },
    {
      name: 'peer-2',
      state: 'suspect',
      address: '127.0.0.1:7956',
      status: 'draining',
      weight: 2,
      link: 'down',
    },
    { name: 'peer-3', state: 'dead', address: '127.0.0.1:7966', status: 'ready', weight: 1 },
  ],
  health: 3,
  ring: { version: 'abc', members: [{ name: 'peer-1', weight: 1 }] },
  clusterState: { clock: 7, digest: 'AAAAAAAA' },
  rules: {
    source: 'file',
    digest: 'BBBBBBBB',
    clusters: 'CCCCCCCC',
    odd: ['peer-1'],
    isOverdue: false,
  },
  certificates: [
    {
      use: 'link',
      file: '/etc/a.pem',
      begins: new Date(-90_000).toISOString(),
      ends: new Date(0).toISOString(),
    },
  ],
  differences: [],
  addresses: { admin: '127.0.0.1:7948' },
};

class Source implements AdminSource {
  readonly counters = new Counters();
  others: readonly OtherProcess[] = [];
  current: PeerStatus = status;
  drains = 0;
  readonly routes: readonly Route[] = [
    {
      method: 'PUT',
      path: '/things/',
      serve: async ({ rest, query, body }) =>
        json(200, { rest, query: [...query], body: await body() }),
    },
    { method: 'DELETE', path: '/things/', serve: ({ rest }) => json(200, { gone: rest }) },
  ];

  warnings(): Promise<readonly string[]> {
    return Promise.resolve(warnings);
  }

  status(): PeerStatus {
    return this.current;
  }

  drain(): void {
    this.drains++;
  }

  undrain(): void {
    this.drains--;
  }

  handover(): string | undefined {
    return this.drains > 0 ? 'the instance is draining' : undefined;
  }
}

interface Given {
  readonly server: AdminServer;
  readonly source: Source;
  readonly address: string;
  readonly audit: readonly string[];
  readonly ask: (
    method: string,
    path: string,
    headers?: Record<string, string>,
    body?: string,
  ) => Promise<Answer>;
}

interface Answer {
  readonly status: number | undefined;
  readonly headers: IncomingMessage['headers'];
  readonly body: string;
}

async function setUp(t: TestContext, token?: string, readToken?: string): Promise<Given> {
  const source = new Source();
  const audit: string[] = [];
  const listen = { address: '127.0.0.1', port: 0 };
  const config = { listen, ...(token && { token }), ...(readToken && { readToken }) };
  const folder = mkdtempSync(join(tmpdir(), 'sailring-admin-'));
  const server = new AdminServer(
    config,
    source,
    (line) => audit.push(line),
    new AdminTokenFile(folder),
  );
  const address = await server.start();
  t.after(() => server.stop().then(() => rmSync(folder, { recursive: true })));
  const generated = token ?? readFileSync(join(folder, 'admin-token'), 'utf8').trim();
  const usual = token === undefined ? { authorization: `Bearer ${generated}` } : {};
  const { port } = parseHostPort(address)!;
  return {
    server,
    source,
    address,
    audit,
    async ask(method, path, headers = usual, body = '') {
      const client = request({ port, host: '127.0.0.1', method, path, headers, agent: false });
      client.end(body);
      const [answer] = (await once(client, 'response')) as [IncomingMessage];
      return { status: answer.statusCode, headers: answer.headers, body: await text(answer) };
    },
  };
}

describe('the admin server', () => {
  it('says that the process lives', async (t) => {
    const { ask } = await setUp(t);
    assert.equal((await ask('GET', '/livez')).status, 200);
  });

  it('is ready when the peer is', async (t) => {
    const { ask } = await setUp(t);
    const { status: code, body } = await ask('GET', '/readyz');
    assert.deepEqual([code, JSON.parse(body)], [200, { ready: true, reasons: [], warnings }]);
  });

  for (const state of ['joining', 'draining', 'disabled'] as const)
    it(`is not ready while the peer is ${state} or the ring is empty, and says why`, async (t) => {
      const { ask, source } = await setUp(t);
      source.current = { ...status, state, ring: { version: '', members: [] } };
      const { status: code, body } = await ask('GET', '/readyz');
      assert.deepEqual(
        [code, JSON.parse(body)],
        [
          503,
          {
            ready: false,
            reasons: [`the peer is ${state}`, 'the ring is empty'],
            warnings,
          },
        ],
      );
    });

  it('keeps the floating addresses while new rules are installed host by host', async (t) => {
    const { ask, source } = await setUp(t);
    const floating = { isHeld: true, isYielding: false };
    source.current = { ...status, floating, rules: { ...status.rules, isOverdue: true } };
    assert.equal((await ask('GET', '/readyz?for=floating')).status, 200);
  });

  it('is not ready once it has run other rules than the cluster for too long', async (t) => {
    const { ask, source } = await setUp(t);
    assert.equal((await ask('GET', '/readyz')).status, 200);
    source.current = { ...status, rules: { ...status.rules, isOverdue: true } };
    const answer = await ask('GET', '/readyz');
    assert.deepEqual(
      [answer.status, JSON.parse(answer.body)],
      [
        503,
        {
          ready: false,
          reasons: ['its rules (BBBBBBBB) differ from those of the cluster (CCCCCCCC)'],
          warnings,
        },
      ],
    );
  });

  it('gives further pages what stands behind their path, the query and the body', async (t) => {
    const { ask } = await setUp(t);
    const put = await ask('PUT', '/things/a%2Fb?x=1&y=', undefined, 'content');
    assert.deepEqual(JSON.parse(put.body), {
      rest: 'a/b',
      query: [
        ['x', '1'],
        ['y', ''],
      ],
      body: 'content',
    });
    assert.deepEqual(JSON.parse((await ask('DELETE', '/things/%zz')).body), { gone: '%zz' });
    const refused = await ask('GET', '/things/a');
    assert.deepEqual([refused.status, refused.headers.allow], [405, 'PUT, DELETE']);
  });

  it('refuses a body above the limit', async (t) => {
    const { ask, source } = await setUp(t);
    const most = 'x'.repeat(adminLimits.bodyBytesMax);
    assert.equal((await ask('PUT', '/things/a', undefined, most)).status, 200);
    assert.equal((await ask('PUT', '/things/a', undefined, `${most}x`)).status, 413);
    assert.equal(source.counters.get('admin_requests', 'refused_413'), 1);
  });

  it('lets a reader see all and change nothing', async (t) => {
    const reader = { authorization: 'Bearer a-token-for-readers' };
    const { ask } = await setUp(t, 'a-token-of-some-length', 'a-token-for-readers');
    for (const path of ['/status', '/metrics'])
      assert.equal((await ask('GET', path, reader)).status, 200);
    for (const [method, path] of [
      ['POST', '/drain'],
      ['PUT', '/things/a'],
      ['DELETE', '/things/a'],
    ] as const)
      assert.equal((await ask(method, path, reader)).status, 403);
    assert.equal((await ask('GET', '/status', { authorization: 'Bearer other' })).status, 401);
  });

  it('asks for the token on further pages too', async (t) => {
    const { ask } = await setUp(t, 'a-token-of-some-length');
    assert.equal((await ask('PUT', '/things/a')).status, 401);
  });

  it('shows status, instances and counters', async (t) => {
    const { ask, source } = await setUp(t);
    source.counters.count('sip_drops', 'too_large', 3);
    const answer = await ask('GET', '/status?pretty');
    assert.equal(answer.headers['content-type'], 'application/json');
    assert.equal(answer.headers['cache-control'], 'no-store');
    assert.deepEqual(JSON.parse(answer.body), {
      ...status,
      warnings,
      reasons: [],
      instances: [
        { name: 'peer-1', status: 'ready', weight: 1 },
        { name: 'peer-2', status: 'draining', weight: 2 },
      ],
      counters: { sip_drops: { too_large: 3 } },
    });
  });

  it('shows metrics: counters, gauges, the process', async (t) => {
    t.mock.timers.enable({ apis: ['Date'], now: 60_000 });
    const { ask, source } = await setUp(t);
    source.counters.count('sip_drops', 'too_large', 3);
    await ask('GET', '/metrics');
    source.counters.count('sip_drops', 'too_large');
    source.counters.count('sip-other', 'x');
    const { headers, body } = await ask('GET', '/metrics');
    assert.match(headers['content-type'] ?? '', /^text\/plain/u);
    for (const line of [
      'sailring_sip_drops_total{reason="too_large"} 4',
      'sailring_sip_other_total{reason="x"} 1',
      'sailring_ready 1',
      'sailring_certificate_remaining_seconds{use="link",file="/etc/a.pem"} -60',
      'sailring_certificate_lifetime_seconds{use="link",file="/etc/a.pem"} 90',
      'sailring_members{state="alive"} 1',
      'sailring_members{state="dead"} 1',
      'sailring_gossip_health 3',
      'sailring_ring_members 1',
      'sailring_ring_info{version="abc"} 1',
      'sailring_cluster_state_info{digest="AAAAAAAA"} 1',
      'sailring_rules_info{digest="BBBBBBBB",source="file"} 1',
      'sailring_rules_odd_members 1',
    ])
      assert.ok(body.includes(`${line}\n`), line);
    assert.match(body, /process_cpu_seconds_total/u);
  });

  it('shows a gauge for the link to each living peer, and none for others', async (t) => {
    const { ask, source } = await setUp(t);
    const shown = async (): Promise<string[]> => {
      const { body } = await ask('GET', '/metrics');
      return body.split('\n').filter((line) => line.startsWith('sailring_link_up'));
    };
    assert.deepEqual(await shown(), ['sailring_link_up{peer="peer-2"} 0']);
    const [own, other] = status.members;
    source.current = { ...status, members: [own!, { ...other!, link: 'up' }] };
    assert.deepEqual(await shown(), ['sailring_link_up{peer="peer-2"} 1']);
    source.current = { ...status, members: [own!] };
    assert.deepEqual(await shown(), []);
  });

  it('drains on POST alone and writes who asked', async (t) => {
    const { ask, source, audit } = await setUp(t);
    assert.equal((await ask('GET', '/drain')).status, 405);
    assert.equal(source.drains, 0);
    const answer = await ask('POST', '/drain');
    assert.deepEqual([answer.status, source.drains], [202, 1]);
    assert.deepEqual(audit, ['admin: drain requested by 127.0.0.1']);
    assert.equal((await ask('POST', '/undrain')).status, 202);
    assert.equal(source.drains, 0);
  });

  it('begins a handover, or names the reason why it cannot', async (t) => {
    const { ask } = await setUp(t);
    assert.equal((await ask('POST', '/handover')).status, 202);
    await ask('POST', '/drain');
    const { status: code, body } = await ask('POST', '/handover');
    assert.equal(code, 409);
    assert.match(body, /because the instance is draining; SIGTERM will drain/);
  });

  it('knows no other page and no other method', async (t) => {
    const { ask } = await setUp(t);
    assert.equal((await ask('GET', '/other')).status, 404);
    const answer = await ask('DELETE', '/status');
    assert.deepEqual([answer.status, answer.headers.allow], [405, 'GET, HEAD']);
    assert.deepEqual(await ask('HEAD', '/livez').then(({ status: code, body }) => [code, body]), [
      200,
      '',
    ]);
  });

  it('answers a defect without telling about it', async (t) => {
    const { ask, source, audit } = await setUp(t);
    source.status = () => {
      throw new Error('inner workings');
    };
    const answer = await ask('GET', '/status');
    assert.equal(answer.status, 500);
    assert.doesNotMatch(answer.body, /inner workings/u);
    assert.match(audit[0] ?? '', /inner workings/u);
  });

  it('refuses headers above its limit', async (t) => {
    const { ask } = await setUp(t);
    const answer = await ask('GET', '/livez', { 'x-long': 'x'.repeat(9_000) });
    assert.equal(answer.status, 431);
  });

  it('goes on, and says so, when it cannot accept a connection', async (t) => {
    const listen = t.mock.method(Server.prototype, 'listen');
    const { ask, audit } = await setUp(t);
    const server = listen.mock.calls[0]!.this as Server;
    server.emit('error', new Error('accept EMFILE'));
    assert.equal((await ask('GET', '/livez')).status, 200);
    assert.match(audit.join('\n'), /accept EMFILE/);
  });

  it('rejects when its port is taken', async (t) => {
    const taken = createServer().listen(0, '127.0.0.1');
    await once(taken, 'listening');
    t.after(() => taken.close());
    const { port } = taken.address() as AddressInfo;
    const server = new AdminServer(
      { listen: { address: '127.0.0.1', port } },
      new Source(),
      () => undefined,
      new AdminTokenFile(),
    );
    t.after(() => server.stop());
    await assert.rejects(server.start(), { code: 'EADDRINUSE', port });
  });
});

describe('the admin server after a reload', () => {
  const [former, next] = ['former-0123456789abcdef', 'second-0123456789abcdef'];
  const bearer = (token: string): { authorization: string } => ({
    authorization: `Bearer ${token}`,
  });
  const listen = { address: '127.0.0.1', port: 0 };

  it('accepts the token of the file only for a reload, until that has applied it', async (t) => {
    const { server, source, ask } = await setUp(t, former, 'reader-0123456789abcdef');
    Object.assign(source, { nextToken: () => next });
    const statuses = (token: string): Promise<unknown[]> =>
      Promise.all(
        ['/reload', '/drain'].map(async (path) => (await ask('POST', path, bearer(token))).status),
      );
    // This server has no route for reloads, so an authorised request gets 404.
    assert.deepEqual(await statuses(next), [404, 401]);
    assert.deepEqual(await statuses('neither-0123456789abcdef'), [401, 401]);
    assert.deepEqual(await statuses('reader-0123456789abcdef'), [403, 403]);
    assert.equal((await ask('POST', '/reload', {})).status, 401);
    await server.setTokens({ listen, token: next });
    assert.deepEqual(await statuses(next), [404, 202]);
    assert.deepEqual(await statuses(former), [401, 401]);
    assert.deepEqual(await statuses('reader-0123456789abcdef'), [401, 401]);
  });

  it('rejects a request whose token is replaced while its body arrives', async (t) => {
    const { server, address } = await setUp(t, former);
    const headers = { ...bearer(former), expect: '100-continue' };
    const client = request(`http://${address}/`, { method: 'POST', headers, agent: false });
    await once(client, 'continue');
    await server.setTokens({ listen, token: next });
    client.end('tab=explain');
    const [answer] = (await once(client, 'response')) as [IncomingMessage];
    assert.equal(answer.resume().statusCode, 401);
  });
});

describe('the admin server without a token', () => {
  for (const host of ['localhost', 'localhost:80', '127.0.0.1:7948', '127.1.2.3', '[::1]:1'])
    it(`serves requests to ${host}`, async (t) => {
      const { ask } = await setUp(t);
      assert.equal((await ask('GET', '/status', { host })).status, 200);
    });

  for (const host of [
    'evil.example',
    'localhost.evil.example',
    '192.0.2.1',
    '127.evil.example',
    'a b',
  ])
    it(`refuses requests to ${host}: a page may have given its name our address`, async (t) => {
      const { ask, source } = await setUp(t);
      assert.equal((await ask('POST', '/drain', { host })).status, 403);
      assert.equal(source.drains, 0);
      assert.equal(source.counters.get('admin_requests', 'refused_403'), 1);
    });

  for (const origin of ['https://evil.example', 'null', 'http://localhost:3000'])
    it(`refuses requests of pages of ${origin}`, async (t) => {
      const { ask, source } = await setUp(t);
      assert.equal((await ask('POST', '/drain', { origin, host: 'localhost' })).status, 403);
      assert.equal(source.drains, 0);
    });

  it('serves requests of its own pages, also behind a proxy that ends TLS', async (t) => {
    const { ask } = await setUp(t);
    for (const scheme of ['http', 'https']) {
      const headers = { host: 'localhost:7948', origin: `${scheme}://localhost:7948` };
      assert.equal((await ask('GET', '/status', headers)).status, 200);
    }
  });

  it('answers probes whatever they call the host', async (t) => {
    const { ask } = await setUp(t);
    assert.equal((await ask('GET', '/readyz', { host: 'peer-1.example' })).status, 200);
  });
});

describe('the admin server with a token', () => {
  const token = '0123456789abcdef';

  it('tells probes whether it is ready, and what is wrong only to those who may see all', async (t) => {
    const { ask } = await setUp(t, token);
    const told = async (headers: Record<string, string>): Promise<string[]> =>
      Object.keys(JSON.parse((await ask('GET', '/readyz', headers)).body) as object);
    assert.deepEqual(await told({}), ['ready', 'reasons']);
    const known = { authorization: `Bearer ${token}` };
    assert.deepEqual(await told(known), ['ready', 'reasons', 'warnings']);
  });

  it('serves whoever brings it, under any name', async (t) => {
    const { ask } = await setUp(t, token);
    const headers = { authorization: `Bearer ${token}`, host: 'peer-1.example' };
    assert.equal((await ask('GET', '/metrics', headers)).status, 200);
  });

  for (const authorization of ['', 'Bearer', 'Bearer wrong', `Basic ${token}`, `Bearer ${token}0`])
    it(`refuses "${authorization}"`, async (t) => {
      const { ask, source } = await setUp(t, token);
      const answer = await ask('POST', '/drain', { authorization });
      assert.deepEqual([answer.status, answer.headers['www-authenticate']], [401, 'Bearer']);
      assert.equal(source.drains, 0);
    });

  it('refuses pages of other sites even with it', async (t) => {
    const { ask } = await setUp(t, token);
    const headers = { authorization: `Bearer ${token}`, origin: 'https://evil.example' };
    assert.equal((await ask('GET', '/status', headers)).status, 403);
  });

  it('answers probes without it and shows it nowhere', async (t) => {
    const { ask } = await setUp(t, token);
    assert.equal((await ask('GET', '/livez')).status, 200);
    const headers = { authorization: `Bearer ${token}` };
    for (const path of ['/status', '/metrics'])
      assert.ok(!(await ask('GET', path, headers)).body.includes(token));
  });
});

describe('the admin servers of several processes of one peer', () => {
  it('tell each other once what concerns them all, and name those that did not hear it', async (t) => {
    const [one, two] = [await setUp(t, 'secret'), await setUp(t, 'secret')];
    const names = (given: Given): OtherProcess => ({
      name: 'another',
      admin: given.address,
      gossip: '',
    });
    one.source.others = [names(two)];
    two.source.others = [names(one)];
    const headers = { authorization: 'Bearer secret' };
    assert.equal((await one.ask('POST', '/drain', headers)).status, 202);
    assert.deepEqual([one.source.drains, two.source.drains], [1, 1]);

    const [unused] = await freeSipPorts(1);
    one.source.others = [{ name: 'peer-1.2', admin: `127.0.0.1:${unused}`, gossip: '' }];
    const { status: code, body } = await one.ask('POST', '/undrain', headers);
    assert.equal(code, 502);
    assert.match(body, /applied in this worker process, but failed in peer-1\.2/u);
    assert.equal(one.source.drains, 0);
  });

  it('are ready while one of them is where clients cannot tell them apart', async (t) => {
    const { ask, source } = await setUp(t);
    source.current = { ...status, state: 'draining', isCovered: true };
    assert.equal((await ask('GET', '/readyz')).status, 200);
  });
});
