import assert from 'node:assert/strict';
import type { ServerResponse } from 'node:http';
import type { ServerHttp2Stream } from 'node:http2';
import { text } from 'node:stream/consumers';
import { describe, it, type TestContext } from 'node:test';
import type { ClusterView } from '../../../../src/cluster/view/index.ts';
import { takerLimits } from '../../../../src/proxy/http-proxy/limits.ts';
import { sharedQueueLimits, softLimits } from '../../../../src/host/io/upstream-http/limits.ts';
import { createRing } from '../../../../src/protocol/ring/index.ts';
import { lowerLimits } from '../../../support/lower-limits.ts';
import { useIdleClock } from '../../../support/idle-clock.ts';
import { clusterView } from '../../../support/pipeline-parts.ts';
import { asked } from '../../../support/waiting.ts';
import { startHttp2Origin } from '../upstream-http/http2-rig.ts';
import { RawClient, startOrigin, startRig, type UpstreamOverrides, viewOf } from './http-rig.ts';

useIdleClock();

/** Starts the servers `a` and `b` with one connection each, and occupies both. Round robin continues with `a`. */
async function busyServers(t: TestContext, upstream: UpstreamOverrides = {}) {
  const jobs: { url: string; route: unknown; body: string }[] = [];
  const running = new Map<string, ServerResponse>();
  const origin = (name: string): Promise<number> =>
    startOrigin(t, (request, response) => {
      void text(request).then((body) => {
        jobs.push({ url: request.url!, route: request.headers['proxy-beroute'], body });
        running.set(name, response);
      });
    });
  const cluster = { view: viewOf(['a', 'b']) };
  const rig = await startRig(t, {
    instances: { a: await origin('a'), b: await origin('b') },
    view: () => cluster.view,
    routing: { stampMode: 'always' },
    upstream: { connectionsMax: 1, timeouts: { queueMs: 600_000 }, ...upstream },
  });
  const send = async (path: string, headers = '', body = ''): Promise<RawClient> => {
    const before = rig.counters.get('http_requests', 'received');
    const client = new RawClient(t, rig.port);
    client.send(
      `POST ${path} HTTP/1.1\r\nHost: x\r\n${headers}Content-Length: ${body.length}\r\n\r\n${body}`,
    );
    await asked(() => rig.counters.get('http_requests', 'received') > before);
    return client;
  };
  const end = (name: string, status = 200): void => {
    running.get(name)!.writeHead(status).end();
    running.delete(name);
  };
  /** Ends the job of a server, and returns the path of its next one. */
  const next = async (name: string, status?: number): Promise<string> => {
    end(name, status);
    await asked(() => running.has(name));
    return jobs.at(-1)!.url;
  };
  const waiting = (): number => rig.upstreams.get('a')!.waiting + rig.upstreams.get('b')!.waiting;
  const [atA, atB] = [await send('/a'), await send('/b')];
  await asked(() => running.size === 2);
  return { ...rig, cluster, jobs, send, end, next, waiting, atA, atB };
}

async function stampOf(client: RawClient): Promise<string> {
  return `Cookie: ${/BEROUTE=[^;]+/.exec(await client.until(/\r\n\r\n/))![0]}\r\n`;
}

describe('A request without affinity at a full server', () => {
  it('goes to the first free server, in the order of arrival', async (t) => {
    const { send, next, counters } = await busyServers(t);
    const paths = ['/1', '/2', '/3', '/4'];
    for (const path of paths) await send(path);
    for (const path of paths) assert.equal(await next('b'), path);
    assert.equal(counters.get('http_upstream', 'queue-moved'), 2);
    assert.equal(counters.entries().has('http_retries'), false);
  });

  it('does not go to the only server that keeps responding with 404', async (t) => {
    const { send, next } = await busyServers(t);
    for (let job = 1; job <= 8; job++) await send(`/${job}`);
    for (const path of ['/1', '/2', '/3', '/4', '/6']) assert.equal(await next('b', 404), path);
    assert.equal(await next('b'), '/5');
  });

  it('does not wait while another server is free', async (t) => {
    const { send, end, atB, jobs } = await busyServers(t, { queueMax: 0 });
    end('b');
    await atB.until(/200 OK/);
    await send('/1');
    await asked(() => jobs.length === 3);
    assert.equal(jobs[2]!.route, 'b');
  });

  it('brings its whole body, and gets the stamp of the server that responds', async (t) => {
    const { send, next, end, jobs, atB } = await busyServers(t);
    const body = '0123456789'.repeat(100_000);
    const client = await send('/1', '', body);
    await next('b');
    assert.deepEqual(jobs[2], { url: '/1', route: 'b', body });
    end('b');
    assert.equal(await stampOf(client), await stampOf(atB));
  });

  it('takes turns with requests of sessions, which never move', async (t) => {
    const { send, next, atA } = await busyServers(t);
    await send('/0');
    await next('a');
    const stamp = await stampOf(atA);
    await send('/1');
    await send('/session-1', stamp);
    await send('/session-2', stamp);
    await send('/2');
    await send('/3');
    assert.deepEqual(
      [await next('a'), await next('a'), await next('b'), await next('a'), await next('a')],
      ['/1', '/session-1', '/2', '/session-2', '/3'],
    );
  });

  it('reaches no server after its client has left', async (t) => {
    const { send, next, waiting } = await busyServers(t);
    (await send('/1')).socket.resetAndDestroy();
    await asked(() => waiting() === 0);
    await send('/2');
    assert.equal(await next('b'), '/2');
  });

  it('is bounded by queueMax', async (t) => {
    const { send } = await busyServers(t, { queueMax: 1 });
    await send('/1');
    await send('/2');
    await (await send('/3')).until(/^HTTP\/1.1 503/);
  });

  it('is bounded by queueMs', async (t) => {
    const { send, end, atB, counters } = await busyServers(t, { timeouts: { queueMs: 250 } });
    await (await send('/1')).until(/^HTTP\/1.1 504/);
    end('b');
    await atB.until(/200 OK/);
    assert.equal(counters.get('http_upstream', 'queue-moved'), 0);
  });

  const weighted = (b: number, traits = {}): ClusterView => {
    const view = viewOf(['a', 'b']);
    return {
      ...view,
      instances: new Map(view.instances).set('b', { ...view.instances.get('b')!, ...traits }),
      ring: createRing([
        { name: 'a', weight: 1 },
        { name: 'b', weight: b },
      ]),
    };
  };

  for (const [state, view] of Object.entries({
    'has half the weight': weighted(takerLimits.weightRatioMin),
    'has a higher weight': weighted(100),
    'is light, but the only one left': { ...weighted(0.01), instances: viewOf(['b']).instances },
  }))
    it(`moves to a server that ${state}`, async (t) => {
      const { send, next, cluster } = await busyServers(t);
      await send('/1');
      await send('/2');
      cluster.view = view;
      assert.equal(await next('b'), '/1');
    });

  it('waits although a canary is free', async (t) => {
    const { send, end, next, atB, cluster, waiting } = await busyServers(t);
    cluster.view = weighted(0.01);
    end('b');
    await atB.until(/200 OK/);
    await send('/1');
    assert.equal(waiting(), 1);
    assert.equal(await next('a'), '/1');
  });

  for (const [fate, upstream] of Object.entries({
    'timing out': { timeouts: { queueMs: 5_000 } },
    'being rejected': { queueMax: 0 },
  }))
    it(`goes to a free canary instead of ${fate}`, async (t) => {
      const { send, end, atB, cluster, jobs } = await busyServers(t, upstream);
      cluster.view = weighted(0.01);
      end('b');
      await atB.until(/200 OK/);
      await send('/1');
      await asked(() => jobs.length === 3);
      assert.equal(jobs[2]!.route, 'b');
    });

  const withoutB: Record<string, ClusterView> = {
    drains: clusterView('a', { a: 'ready', b: 'draining' }),
    'has less than half the weight': weighted(takerLimits.weightRatioMin - 0.01),
    'ramps up': weighted(0.9, { isRampingUp: true }),
    'has left the pool': viewOf(['a']),
    'is a standby': {
      ...viewOf(['a', 'b']),
      priorities: ['a', 'b'].map((name) => createRing([{ name, weight: 1 }])),
    },
  };
  for (const [state, view] of Object.entries(withoutB)) {
    it(`does not move to a server that ${state}, which still serves its own queue`, async (t) => {
      const { send, next, cluster } = await busyServers(t);
      await send('/1');
      await send('/2');
      cluster.view = view;
      assert.deepEqual([await next('b'), await next('a')], ['/2', '/1']);
    });
  }

  it('stays with its server if all servers drain', async (t) => {
    const { send, next, cluster } = await busyServers(t);
    await send('/1');
    cluster.view = clusterView('a', { a: 'draining', b: 'draining' });
    assert.equal(await next('a'), '/1');
  });

  it('does not move to a server that keeps failing, until that server succeeds', async (t) => {
    const { send, next, counters } = await busyServers(t);
    for (const path of ['/1', '/2', '/3', '/4']) await send(path);
    assert.equal(sharedQueueLimits.failuresMax, 2);
    assert.deepEqual(
      [await next('b', 500), await next('b', 429), await next('b', 500), await next('b')],
      ['/1', '/2', '/4', '/3'],
    );
    assert.equal(counters.get('http_upstream', 'queue-withheld'), 1);
  });

  it('does not move to a server that keeps failing after 100 Continue', async (t) => {
    const { send, next } = await busyServers(t);
    for (const path of ['/1', '/2', '/3', '/4']) await send(path, 'Expect: 100-continue\r\n', 'x');
    assert.deepEqual(
      [await next('b', 500), await next('b', 500), await next('b', 500)],
      ['/1', '/2', '/4'],
    );
  });
});

describe('The shared queue of HTTP/2 servers', () => {
  /** Occupies the only stream of `a` and `b`. Then `/3` and `/5` wait at `a`, and `/4` and `/6` at `b`. */
  async function fullQueues(t: TestContext) {
    const jobs: { path: unknown; stream: ServerHttp2Stream }[] = [];
    const options = { settings: { maxConcurrentStreams: 1 } };
    const origin = () =>
      startHttp2Origin(
        t,
        (stream, headers) => jobs.push({ path: headers[':path'], stream }),
        options,
      );
    const { port, counters } = await startRig(t, {
      instances: { a: (await origin()).port, b: (await origin()).port },
      upstream: {
        protocol: 'http2',
        connectionsMax: 1,
        queueMax: 2,
        timeouts: { queueMs: 600_000 },
      },
    });
    for (let sent = 1; sent <= 6; sent++) {
      new RawClient(t, port).send(`GET /${sent} HTTP/1.1\r\nHost: x\r\n\r\n`);
      await asked(() => jobs.length + counters.get('http_upstream', 'connections-full') === sent);
    }
    /** Acts on the current stream of `b`, and returns the path of its next request. */
    const next = async (act: (stream: ServerHttp2Stream) => void): Promise<unknown> => {
      const before = jobs.length;
      act(jobs.at(-1)!.stream);
      await asked(() => jobs.length > before);
      return jobs.at(-1)!.path;
    };
    return { counters, next };
  }

  it('does not overflow the queue of a server that reconnects', async (t) => {
    const { next, counters } = await fullQueues(t);
    assert.equal(await next((stream) => stream.session!.goaway()), '/3');
    assert.equal(counters.get('http_upstream', 'queue-full'), 0);
  });

  for (const [name, code, third] of [
    ['UNAVAILABLE', 14, '/6'],
    ['NOT_FOUND', 5, '/5'],
  ] as const) {
    it(`gives ${third} to a server that keeps responding with gRPC's ${name}`, async (t) => {
      const { next } = await fullQueues(t);
      const fail = () =>
        next((stream) => stream.respond({ 'grpc-status': code }, { endStream: true }));
      assert.deepEqual([await fail(), await fail(), await fail()], ['/3', '/4', third]);
    });
  }
});

it('a burst follows the weights while no server is full', async (t) => {
  // The burst must exceed these limits, and fit into a listen queue of 128 connections, as macOS has it.
  lowerLimits(t, softLimits, { initial: 64, connectingMax: 8 });
  const counts = { a: 0, b: 0 };
  const origin = (name: 'a' | 'b') =>
    startOrigin(t, (_, response) => {
      counts[name]++;
      response.end();
    });
  const view = {
    ...viewOf(['a', 'b']),
    ring: createRing([
      { name: 'a', weight: 9 },
      { name: 'b', weight: 1 },
    ]),
  };
  const rig = await startRig(t, {
    instances: { a: await origin('a'), b: await origin('b') },
    view: () => view,
  });
  const clients = Array.from({ length: 100 }, () => new RawClient(t, rig.port));
  // The peer responds to these itself, so all clients are accepted before any server has a connection.
  for (const client of clients)
    client.send('OPTIONS / HTTP/1.1\r\nHost: x\r\nMax-Forwards: 0\r\n\r\n');
  await Promise.all(clients.map((client) => client.until(/200 OK/)));
  for (const client of clients) client.send('GET / HTTP/1.1\r\nHost: x\r\n\r\n');
  await asked(() => counts.a + counts.b === clients.length);
  assert.deepEqual(counts, { a: 90, b: 10 });
});

it('light servers share their requests behind an older request of a heavy one', async (t) => {
  const jobs: { job: string; response: ServerResponse }[] = [];
  const origin = (name: string) =>
    startOrigin(t, ({ url }, response) => void jobs.push({ job: name + url!, response }));
  let view = viewOf(['a', 'b', 'c']);
  const { port, counters } = await startRig(t, {
    instances: { a: await origin('a'), b: await origin('b'), c: await origin('c') },
    view: () => view,
    upstream: { connectionsMax: 1, timeouts: { queueMs: 600_000 } },
  });
  for (let sent = 1; sent <= 6; sent++) {
    new RawClient(t, port).send(`GET /${sent} HTTP/1.1\r\nHost: x\r\n\r\n`);
    await asked(() => jobs.length + counters.get('http_upstream', 'connections-full') === sent);
  }
  const members = view.ring.members.map(({ name }) => ({ name, weight: name === 'a' ? 10 : 1 }));
  view = { ...view, ring: createRing(members) };
  jobs[2]!.response.end();
  await asked(() => jobs.length === 4);
  assert.equal(jobs[3]!.job, 'c/5');
});
