import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import type {
  ApplicationContext,
  EmbeddedSipRequest,
} from '../../../src/sessions/module/interface.ts';
import { RunningRequests } from '../../../src/sessions/replication/running-requests.ts';
import { account, add, storedSite } from './stored-site.ts';

const uri = 'sip:bob@192.0.2.2';

type Effect = (request: EmbeddedSipRequest, context: ApplicationContext) => unknown;

const effects: Record<string, Effect> = {
  accept: (request) => request.accept(),
  respond: (request) => {
    request.respond({ status: 200, headers: [['Contact', `<${account}>`]] });
  },
  connect: (request) => request.connect({ uri }),
  'context.call': async (request, context) => {
    await context.call({ uri });
    request.respond({ status: 486 });
  },
};

/** Starts a module that charges each call of a caller when it ends. */
async function site(onInvite: Effect, seed = 1) {
  const started = await storedSite(
    (context) => ({
      sip: async (it) => {
        if (it.toTag === undefined) await onInvite(it, context);
      },
      ended: ({ session, isCaller }) => {
        if (isCaller) add(session, 'charges');
      },
      resumed: () => undefined,
    }),
    { seed },
  );
  const { cluster, act } = started;
  await act((session) => add(session, 'credit'));
  const [ann, bob] = [cluster.phone('sip:ann@192.0.2.1'), cluster.phone(uri)];
  return { ...started, ann, bob };
}

/** Pauses the primary in the handler of a call, and counts the answers, the outgoing calls and the charges. */
async function pausedCall(effect: Effect, seed: number) {
  let runs = 0;
  const it = await site(async (request, context) => {
    if (++runs === 1) {
      it.cluster.standStill(context.instance, 10_000);
      await sleep(seed % 2 === 0 ? 50 : 12_000);
    }
    request.session.get('credit');
    return effect(request, context);
  }, seed);
  const call = it.ann.call(account);
  await it.cluster.run(20_000);
  if (call.state === 'established') await call.hangUp();
  await it.cluster.run(200_000);
  const answers = new Set(
    call.responses.filter(({ status }) => status === 200).map((each) => each.header('To')),
  );
  const counts = [answers.size, it.bob.calls.length, it.stored('charges') ?? 0];
  return { runs, counts, status: call.responses.at(-1)?.status };
}

describe('The handler of an INVITE', () => {
  for (const [name, effect] of Object.entries(effects)) {
    it(`that only reads has one ${name}, although a paused primary and its successor both run it`, async (t) => {
      // The witness has not got the report of the first run.
      t.mock.method(RunningRequests.prototype, 'interruptedAt', () => undefined);
      let mostRuns = 0;
      for (let seed = 1; seed <= 4; seed++) {
        const { runs, counts } = await pausedCall(effect, seed);
        assert.equal(Math.max(...counts), 1, `seed ${seed} has ${counts.join()}`);
        mostRuns = Math.max(mostRuns, runs);
      }
      assert.equal(mostRuns, 2, 'no seed has run the INVITE twice');
    });

    it(`that only reads has no ${name} after the successor of its paused primary has rejected it`, async () => {
      const { runs, counts, status } = await pausedCall(effect, 1);
      assert.deepEqual([runs, status, counts], [1, 500, [0, 0, 0]]);
    });

    it(`commits nothing for ${name} unless it has used a stored value`, async () => {
      const it = await site((request, context) => {
        if (request.user !== 'acc') add(request.session, 'of the Call-ID');
        return effect(request, context);
      });
      const commits = it.count('commit');
      for (const target of [account, 'sip:112@sailring.test']) it.ann.call(target);
      await it.cluster.run(1_000);
      assert.equal(it.count('commit'), commits);
    });
  }

  it('commits nothing if it reads and rejects the call', async () => {
    const it = await site((request) => {
      request.respond({ status: request.session.get('credit') === 1 ? 402 : 500 });
    });
    const commits = it.count('commit');
    const call = it.ann.call(account);
    await it.cluster.run(1_000);
    assert.deepEqual([call.status, it.count('commit')], [402, commits]);
  });
});
