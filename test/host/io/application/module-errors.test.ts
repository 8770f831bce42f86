import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { applicationLimits } from '../../../../src/sessions/module/limits.ts';
import { latestBranch } from '../../../sessions/module/embedded-bench.ts';
import { FarEnd, settled, words } from '../../../sessions/module/far-end.ts';

function fail(): never {
  throw new Error('module failed');
}

describe('an error in a callback of a module', () => {
  it('is logged at a limited rate, and the next line gives the number left out', async () => {
    const { errorLogLinesMax, errorLogWindowMs } = applicationLimits;
    const end = await FarEnd.with({ sip: fail });
    const { logs, counters, time } = end.bench;
    for (let sent = 0; sent < errorLogLinesMax + 3; sent++) {
      assert.deepEqual(words(await end.send('MESSAGE', { callId: `call-${sent}` })), ['500']);
    }
    assert.equal(logs.length, errorLogLinesMax);
    assert.equal(counters.get('application_sip', 'handler-error'), errorLogLinesMax + 3);
    assert.equal(counters.get('module_log_drops', 'rate-limit'), 3);
    time.advance(errorLogWindowMs);
    await end.send('MESSAGE');
    assert.match(logs.at(-1) ?? '', /3 earlier errors were not logged.*module failed/);
  });

  it('is answered 500 even if the thrown value cannot be printed', async () => {
    const end = await FarEnd.with({
      sip: () => {
        throw Object.create(null);
      },
    });
    assert.deepEqual(words(await end.send('MESSAGE')), ['500']);
  });

  it('in credentials() makes the challenge the response', async () => {
    const end = await FarEnd.with({ credentials: fail });
    const call = end.context.call({ uri: 'sip:bob@phones.example.com' });
    await settled();
    const headers = [['WWW-Authenticate', 'Digest realm="r", nonce="n"']] as const;
    await end.answer(end.request('INVITE'), 401, { headers });
    assert.equal((await call).status, 401);
    assert.match(end.bench.logs.join(), /module failed/);
  });

  it('in one CANCEL listener does not keep the called phone ringing', async () => {
    const end = await FarEnd.with({
      async sip(request) {
        request.onCancel(fail);
        await request.connect({ uri: 'sip:bob@phones.example.com' });
      },
    });
    await end.send('INVITE');
    const branch = latestBranch();
    await end.answer(end.request('INVITE'), 180);
    await end.send('CANCEL', { branch });
    end.request('CANCEL');
    assert.match(end.bench.logs.join(), /module failed/);
  });
});
