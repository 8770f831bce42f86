import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import type {
  CreateApplication,
  EmbeddedApplication,
  Session,
} from '../../src/sessions/module/interface.ts';
import { simulate } from '../../src/testing/index.ts';

const bob = 'sip:bob@phones.example.com';

/** Calls Bob in place of whoever calls. */
const connecting: EmbeddedApplication = {
  async sip(request) {
    if (request.method === 'INVITE') await request.connect({ uri: bob });
  },
};
const toBob: CreateApplication = () => connecting;

describe('phones of a simulated cluster', () => {
  it('call each other by way of the module, and hang up', async () => {
    const cluster = await simulate(toBob);
    const called = cluster.phone(bob);
    const call = cluster.phone('sip:ann@example.com').call('sip:bob@example.com');
    await cluster.run(2_000);
    assert.equal(call.state, 'established');
    assert.equal(called.calls.at(-1)?.state, 'established');
    assert.equal(await call.hangUp(), 200);
    await cluster.run(100);
    assert.equal(called.calls.at(-1)?.state, 'ended');
  });

  it('ring, answer and refuse as they are told', async () => {
    const cluster = await simulate(toBob);
    const called = cluster.phone(bob);
    const ann = cluster.phone('sip:ann@example.com');
    called.whenCalled = 'ring';
    const taken = ann.call('sip:bob@example.com');
    await cluster.run(5_000);
    assert.equal(taken.state, 'ringing');
    called.calls.at(-1)?.answer();
    await cluster.run(100);
    assert.equal(taken.state, 'established');
    assert.equal(await called.calls.at(-1)?.hangUp(), 200);
    await cluster.run(100);
    assert.equal(taken.state, 'ended');

    const givenUp = ann.call('sip:bob@example.com');
    await cluster.run(1_000);
    assert.equal(await givenUp.hangUp(), 200);
    await cluster.run(100);
    assert.deepEqual([givenUp.state, called.calls.at(-1)?.state], ['refused', 'ended']);

    called.whenCalled = 603;
    const refused = ann.call('sip:bob@example.com');
    await cluster.run(1_000);
    assert.equal(refused.state, 'refused');
  });

  it('send and get requests outside calls', async () => {
    const cluster = await simulate((context) => ({
      async sip(request) {
        const { user, body } = request;
        const uri = `sip:${user}@phones.example.com`;
        request.respond({ status: (await context.send({ method: 'MESSAGE', uri, body })).status });
      },
    }));
    const ann = cluster.phone('sip:ann@example.com');
    const poke = { method: 'MESSAGE', uri: 'sip:bob@example.com', body: 'Poke' };
    assert.equal((await ann.send(poke)).status, 500);
    const called = cluster.phone(bob);
    assert.equal((await ann.send(poke)).status, 200);
    const [request] = called.requests;
    assert.deepEqual([request?.method, String(request?.body)], ['MESSAGE', 'Poke']);
    assert.equal((await ann.send({ ...poke, uri: 'sip:carol@example.com' })).status, 404);
  });
});

describe('what befalls a simulated cluster', () => {
  const limitMs = 60_000;

  /** Ends each call after a minute, whichever instance has it by then. */
  const limited: CreateApplication = () => {
    const limit = (session: Session): void => {
      const leftMs = Number(session.get('endsAtMs')) - Date.now();
      setTimeout(() => session.dialogs.forEach((dialog) => void dialog.end()), leftMs);
    };
    return {
      async sip(request) {
        if (request.method !== 'INVITE') return;
        await request.connect({ uri: bob });
        request.session.set('endsAtMs', Date.now() + limitMs);
        limit(request.session);
      },
      resumed: limit,
    };
  };

  it('kills an instance, and another one goes on with its calls', async () => {
    const cluster = await simulate(limited, { peers: 4, seed: 7 });
    const called = cluster.phone(bob);
    const call = cluster.phone('sip:ann@example.com').call('sip:bob@example.com');
    await cluster.run(10_000);
    const dead = cluster.holderOf(call);
    cluster.kill(dead);
    await cluster.run(10_000);
    assert.notEqual(cluster.holderOf(call), dead);
    assert.equal(await cluster.start(dead), dead);
    assert.equal(cluster.instances.length, 4);
    assert.equal(call.state, 'established');
    await cluster.run(limitMs);
    assert.deepEqual([call.state, called.calls[0]?.state], ['ended', 'ended']);
  });

  it('has an instance stand still, which then has nothing to say any more', async () => {
    const cluster = await simulate(limited, { seed: 3 });
    cluster.phone(bob);
    const call = cluster.phone('sip:ann@example.com').call('sip:bob@example.com');
    await cluster.run(10_000);
    const still = cluster.holderOf(call);
    cluster.standStill(still, 20_000);
    await cluster.run(30_000);
    assert.notEqual(cluster.holderOf(call), still);
    assert.equal(cluster.instances.length, 3);
    await cluster.run(limitMs);
    assert.equal(call.state, 'ended');
  });

  it('lets an instance leave, and another one come', async () => {
    let stopped = 0;
    const cluster = await simulate(() => ({
      ...connecting,
      stop: () => {
        stopped++;
      },
    }));
    cluster.phone(bob);
    const call = cluster.phone('sip:ann@example.com').call('sip:bob@example.com');
    await cluster.run(2_000);
    cluster.leave(cluster.holderOf(call));
    const name = await cluster.start();
    assert.deepEqual([name, stopped, cluster.instances.length], ['p4', 1, 3]);
    assert.equal(await call.hangUp(), 200);
  });
});

describe('web requests to a simulated cluster', () => {
  const rules = `<user-centric-rules>
  <sip-rules><request-uri><match>^sips?:([0-9]+)@</match></request-uri></sip-rules>
  <http-rules>
    <request-uri parameter="room" return="parameter.room"><exist/></request-uri>
  </http-rules>
</user-centric-rules>`;

  it('take the journey of the project, body and all', async () => {
    const cluster = await simulate(() => ({
      async http({ method, target, body }) {
        const chunks: Uint8Array[] = [];
        for await (const chunk of body) chunks.push(chunk);
        return { status: 201, body: `${method} ${target} ${Buffer.concat(chunks).toString()}` };
      },
    }));
    const page = await cluster.fetch('/a?b=c', { method: 'POST', body: 'd' });
    assert.equal(page.status, 201);
    assert.equal(await page.text(), 'POST /a?b=c d');
  });

  it('keep their session by cookies, if the browser keeps those', async () => {
    const cluster = await simulate(() => ({
      http({ session }) {
        const visits = Number(session.get('visits') ?? 0) + 1;
        session.set('visits', visits);
        return { status: 200, body: String(visits) };
      },
    }));
    const browser = cluster.browser();
    const visits: string[] = [];
    for (let visit = 0; visit < 4; visit++) visits.push(await (await browser.fetch('/')).text());
    assert.deepEqual(visits, ['1', '2', '3', '4']);
    assert.equal(await (await cluster.fetch('/')).text(), '1');
  });

  it('meet calls in one session, by rules', async () => {
    const cluster = await simulate(
      () => ({
        ...connecting,
        http: ({ session }) => ({ status: 200, body: String(session.dialogs.length) }),
      }),
      { rules },
    );
    cluster.phone(bob);
    cluster.phone('sip:ann@example.com').call('sip:42@example.com');
    await cluster.run(2_000);
    assert.equal(await (await cluster.fetch('/?room=42')).text(), '2');
    assert.equal(await (await cluster.fetch('/?room=43')).text(), '0');
  });

  it('break with the instance that serves them', async () => {
    const cluster = await simulate(() => ({ http: () => sleep(5_000, { status: 204 }) }));
    const page = cluster.fetch('/', { method: 'POST' });
    await cluster.run(1_000);
    for (const instance of cluster.instances) cluster.kill(instance);
    await assert.rejects(page, /No response to POST \//);
  });
});

describe('the time of a simulated cluster', () => {
  it('is that of the timers and dates of its modules, and of nobody else', async () => {
    const beganMs = Date.now();
    const told: string[] = [];
    const cluster = await simulate(
      ({ instance }) => {
        const startedMs = Date.now();
        setInterval(() => told.push(`${instance} ${Date.now() - startedMs}`), 1_000);
        return {};
      },
      { peers: 1 },
    );
    await cluster.run(3_500);
    assert.deepEqual(told, ['p1 1000', 'p1 2000', 'p1 3000']);
    assert.ok(Math.abs(Date.now() - beganMs) < 1_000_000_000);
    await sleep(1);
  });

  it('waits for files that a module reads', async () => {
    const cluster = await simulate(() => ({
      http: async () => ({ status: 200, body: await readFile(import.meta.filename) }),
    }));
    const text = await (await cluster.fetch('/')).text();
    assert.equal(text, await readFile(import.meta.filename, 'utf8'));
  });

  it('ends with what a timer of the module throws', async () => {
    const cluster = await simulate(() => {
      setTimeout(() => {
        throw new Error('too late');
      }, 1_000);
      return {};
    });
    await cluster.run(999);
    await assert.rejects(cluster.run(2), /too late/);
  });
});

describe('a cluster that cannot be simulated', () => {
  it('has rules with faults, or a module that does not start', async () => {
    await assert.rejects(simulate(toBob, { rules: '<rules/>' }), /rules/);
    const broken = (): never => {
      throw new Error('no licence');
    };
    await assert.rejects(simulate(broken), /no licence/);
  });
});
