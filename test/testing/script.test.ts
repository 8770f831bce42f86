import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { callFlows } from '../../src/host/admin/ladder.ts';
import type { RoutingScript } from '../../src/index.ts';
import { callNamed } from '../../src/observability/diagnostics/trace/index.ts';
import type { CreateApplication } from '../../src/sessions/module/interface.ts';
import { simulate } from '../../src/testing/index.ts';
import { ModuleCluster } from '../../src/testing/module-cluster.ts';

const toBob: CreateApplication = () => ({
  async sip(request) {
    if (request.method !== 'INVITE' || request.toTag !== undefined) return;
    const account = request.header('X-Account') ?? '';
    await request.connect({ uri: 'sip:bob@phones.test', headers: [['X-Seen', account]] });
  },
});

async function dial(script: RoutingScript, number = '42') {
  const settings = { trace: true, rules: { script: '/missing/route.ts' } };
  const cluster = await simulate(toBob, { script, settings });
  assert.ok(cluster instanceof ModuleCluster);
  const { running } = cluster.simulation;
  const bob = cluster.phone('sip:bob@phones.test');
  const call = cluster.phone('sip:ann@phones.test').call(`sip:${number}@example.com`);
  await cluster.run(1_000);
  const traced = running.map(({ name, core }) => ({
    peer: name,
    ...core.trace!.hops({ calls: [callNamed(call.callId)] }),
  }));
  return { cluster, bob, call, trace: JSON.stringify(callFlows(traced)) };
}

describe('simulate with a routing script', () => {
  const accounts = new Map([['42', 'acme']]);
  const script: RoutingScript = {
    async sip({ server, callee }) {
      if (server !== undefined) return undefined;
      const account = await Promise.resolve(accounts.get(callee));
      return account ? { headers: { 'X-Account': account }, key: account } : { status: 403 };
    },
  };

  it('routes by a fake database', async () => {
    const { bob, call, cluster } = await dial(script);
    assert.equal(bob.calls[0]?.invite?.header('X-Seen'), 'acme');
    assert.equal(cluster.holderOf(call), cluster.holderOf('acme'));
    const rejected = await dial(script, '43');
    assert.deepEqual([rejected.call.status, rejected.bob.calls.length], [403, 0]);
  });

  it("names a module's session by the script's routing key", async () => {
    const names: unknown[] = [];
    const module: CreateApplication = () => ({
      sip: ({ session }) => void names.push(session.name),
    });
    const cluster = await simulate(module, { script });
    cluster.phone('sip:ann@phones.test').call('sip:42@example.com');
    await cluster.run(300);
    assert.deepEqual(names, ['acme']);
  });

  it('logs why the script has failed', async (t) => {
    t.mock.method(console, 'error', () => undefined);
    const { call, cluster } = await dial({ sip: () => ({ staus: 403 }) });
    assert.equal(call.status, 500);
    assert.match(cluster.logs[0].message, /routing script has failed.*staus/u);
  });

  it('rejects settings whose script is not passed, and a misspelt function', async () => {
    const settings = 'rules: { script: route.ts }';
    await assert.rejects(simulate(toBob, { settings }), /pass it as the option script/u);
    await assert.rejects(simulate(toBob, { script: 'route.ts' }), /must be an object/u);
    await assert.rejects(
      simulate(toBob, { script: { sipp: () => undefined } }),
      /did you mean sip\?/u,
    );
  });
});

describe('the trace of a request that a routing script has decided', () => {
  it('has the pool, the Request-URI and the names of the headers', async () => {
    const decision = {
      uri: 'sip:+42:secret@acme.test;token=secret',
      pool: 'default',
      key: 'secret',
      headers: { 'X-Account': 'secret', 'X-Other': null },
    };
    const { trace } = await dial({ sip: ({ server }) => (server ? undefined : decision) });
    const text =
      'script: pool default, routing key, URI sip:+42@acme.test, headers X-Account X-Other';
    assert.ok(trace.includes(text), trace);
    assert.doesNotMatch(trace, /secret/u);
  });

  it('has the status of a response, and says if it was too large to be sent', async () => {
    const redirect = (count: number): RoutingScript => ({
      sip: () => ({
        status: 302,
        headers: { Contact: Array(count).fill('<sip:ann@example.com>') },
      }),
    });
    const sent = await dial(redirect(1));
    assert.equal(sent.call.status, 302);
    assert.match(
      sent.trace,
      /this peer responded 302: script; script: status 302, headers Contact; ."Moved Temporarily/u,
    );
    const withheld = await dial(redirect(60));
    assert.notEqual(withheld.call.status, 302);
    assert.match(withheld.trace, /did not send its 302 \(script\), because it would amplify/u);
    assert.doesNotMatch(withheld.trace, /responded 302/u);
  });
});
