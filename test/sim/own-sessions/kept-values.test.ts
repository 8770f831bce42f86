import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { discardBody, HeaderBlock } from '../../../src/protocol/http/index.ts';
import { sessionLimits } from '../../../src/sessions/replication/limits.ts';
import { buildResponse, parseSipMessage } from '../../../src/protocol/sip/index.ts';
import type { Hosted, SimulatedPeer } from '../../../src/testing/peer.ts';
import { SimulatedCluster } from '../../../src/testing/simulated-cluster.ts';
import { WebEntry } from '../../../src/testing/web-entry.ts';
import { lowerLimits } from '../../support/lower-limits.ts';
import { Clients, copyStamps, roomRules, type Jar } from './site.ts';

/** A sidecar server that stores what a request's `X-Keep` says, and reports the values that the request has brought. */
function host(peer: SimulatedPeer<{ web: WebEntry }>): Hosted<{ web: WebEntry }> {
  const web = new WebEntry(peer.core);
  const later = (action: () => void): void =>
    void peer.environment.clock.after(1, () => peer.run(action));
  const fieldsFor = (header: (name: string) => string | undefined) =>
    Object.entries({
      'X-Instance': peer.name,
      'X-Told': header('proxy-keep'),
      'Proxy-Keep': header('x-keep'),
      'Set-Cookie': header('x-set'),
    }).filter((field): field is [string, string] => field[1] !== undefined);
  return {
    application: { web },
    probe: () => 200,
    stop: () => web.close(),
    take: (bytes) => {
      const parsed = parseSipMessage(bytes);
      assert.ok(parsed.ok);
      const { message } = parsed;
      const headers = fieldsFor((name) => message.header(name));
      later(() =>
        peer.core.outlet.sipResponse(buildResponse(message, { status: 200, toTag: 's', headers })),
      );
      return true;
    },
    http: ({ headers }, _envelope, response) => {
      const fields = HeaderBlock.of(fieldsFor((name) => headers.get(name)));
      later(() => {
        response.head({ status: 200, reason: '', headers: fields, framing: { kind: 'none' } });
        response.end([]);
      });
      return discardBody;
    },
  };
}

function start(proxyKeep = true, kind = 'converged') {
  const application = {
    kind: 'upstream',
    sip: { host: '127.0.0.1', port: 5080 },
    http: { host: '127.0.0.1', port: 3000 },
    proxyKeep,
  };
  const config = () => ({ application, http: { contextRoots: [{ path: '/', kind }] } });
  const cluster = new SimulatedCluster(
    { seed: 1, sprayer: 'per-packet', peers: 3, rules: roomRules, config },
    host,
  );
  return { cluster, clients: new Clients(cluster) };
}

const login = (name: string): string => `X-Keep: ${name}=MQ\r\nX-Set: sid=${name}\r\n`;
const language = 'X-Set: language=en\r\n';

describe('the values that a server stores with proxyKeep', () => {
  it("follow a login's sticky cookie after a failover, and reach nobody else", async () => {
    const firstPage = fc.constantFrom(
      '/',
      '/rooms/board',
      '/me?jsessionid=board',
      '/me;jsessionid=ann',
    );
    const visitors = fc.array(firstPage, { minLength: 2, maxLength: 4 });
    const property = fc.property(
      visitors,
      fc.constantFrom('web', 'converged'),
      async (targets, kind) => {
        const { clients } = start(true, kind);
        await clients.http(new Map(), '/rooms/board', 'X-Keep: board=MQ\r\n');
        const jars = targets.map((): Jar => new Map());
        const homes: unknown[] = [];
        for (const [at, jar] of jars.entries()) await clients.http(jar, targets[at]!, language);
        for (const [at, jar] of jars.entries())
          homes.push(
            (await clients.http(jar, '/login', login(`user${at}`))).fields.get('x-instance'),
          );
        await clients.crash(homes[0] as string);
        for (const [at, jar] of jars.entries()) {
          const told = (await clients.http(jar, '/me')).fields.get('x-told');
          assert.equal(told, homes[at] === homes[0] ? `user${at}=MQ` : undefined);
        }
      },
    );
    await fc.assert(property, { numRuns: 15 });
  });

  it('of a login that is the first request follow it, although another has the same cookie', async () => {
    const { clients } = start(true, 'web');
    const jars = Array.from({ length: 6 }, (): Jar => new Map());
    const homes: unknown[] = [];
    for (const [at, jar] of jars.entries()) {
      const { fields } = await clients.http(
        jar,
        '/',
        `X-Keep: user${at}=MQ\r\nX-Set: sid=guest\r\n`,
      );
      homes.push(fields.get('x-instance'));
    }
    await clients.crash('p1');
    for (const [at, jar] of jars.entries()) {
      const told = (await clients.http(jar, '/me')).fields.get('x-told');
      assert.equal(told, homes[at] === 'p1' ? `user${at}=MQ` : undefined);
    }
    assert.ok(homes.includes('p1'));
  });

  it('of a room reach its own requests, but neither its stamp nor a Call-ID', async () => {
    const { clients } = start();
    const [ann, bob]: Jar[] = [new Map(), new Map()];
    const { fields } = await clients.http(ann!, '/rooms/board', `X-Keep: board=MQ\r\n${language}`);
    await clients.sip({ method: 'MESSAGE', callId: 'board', headers: ['X-Keep: call=MQ'] });
    await clients.crash(fields.get('x-instance')!);
    copyStamps(ann!, bob!);
    assert.equal((await clients.http(bob!, '/me')).fields.get('x-told'), undefined);
    assert.equal(
      (await clients.sip({ method: 'MESSAGE', callId: 'board' })).header('x-told'),
      'call=MQ',
    );
    assert.equal((await clients.http(ann!, '/rooms/board')).fields.get('x-told'), 'board=MQ');
  });

  it('of a returning visitor outlast a crawler, which keeps out no later login', async (t) => {
    lowerLimits(t, sessionLimits, { sessionsMax: 8, newCookieMs: 0 });
    const { cluster, clients } = start(true, 'web');
    const [ann, bob]: Jar[] = [new Map(), new Map()];
    const { fields } = await clients.http(ann!, '/login', login('ann'));
    await clients.http(ann!, '/me');
    for (let page = 0; page < 30; page++) await clients.http(new Map(), '/', login(`page${page}`));
    await clients.http(bob!, '/login', login('bob'));
    assert.ok(cluster.running.every(({ counters }) => counters.get('sessions', 'unclaimed') > 0));
    assert.ok(cluster.running.every(({ counters }) => counters.get('sessions', 'full') === 0));
    await clients.crash(fields.get('x-instance')!);
    assert.equal((await clients.http(ann!, '/me')).fields.get('x-told'), 'ann=MQ');
  });

  it('of a call are stored at a full instance, unlike those of another request', async (t) => {
    lowerLimits(t, sessionLimits, { sessionsMax: 8, newCookieMs: 0 });
    const { cluster, clients } = start();
    const held = (): number =>
      cluster.running.reduce((sum, { core }) => sum + core.sessions!.store.status.held, 0);
    const headers = ['X-Keep: value=MQ'];
    for (let at = 0; at < 40; at++)
      await clients.sip({ method: 'MESSAGE', callId: `m${at}`, headers });
    const before = held();
    assert.ok(before < 24);
    await clients.sip({ method: 'INVITE', callId: 'call', headers });
    assert.equal(held(), before + 1);
  });

  it('follow a released sticky cookie that names no visitor', async () => {
    const { clients } = start();
    const jar: Jar = new Map([
      ['sid', 'ann'],
      ['BEKEY', 'lIgGsjlDa4OjXeoO3UnwUg.X.k1.m1SU3OJOTxH1BDx5-HyyUg'],
      ['BEROUTE', 'p1.k1.r6Gm1tlInGJsDGyjNKW9ag'],
    ]);
    const { fields } = await clients.http(jar, '/me', 'X-Keep: ann=MQ\r\n');
    await clients.http(jar, '/me', 'X-Keep: later=MQ\r\nX-Set: sid=ann; Max-Age=60\r\n');
    assert.match(jar.get('BEKEY')!, /^lIgGsjlDa4OjXeoO3UnwUg\.[^~]/u);
    await clients.crash(fields.get('x-instance')!);
    assert.equal((await clients.http(jar, '/me')).fields.get('x-told'), 'ann=MQ, later=MQ');
  });
});
