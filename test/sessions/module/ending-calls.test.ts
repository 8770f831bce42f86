import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Dialog } from '../../../src/sessions/module/interface.ts';
import { FarEnd, settled, words } from './far-end.ts';

/** A call to a module that has accepted it, and whose copies take their time from then on. */
async function accepted(): Promise<{ end: FarEnd; dialog: Dialog; toTag: string }> {
  const dialogs: Dialog[] = [];
  const end = await FarEnd.with({ sip: (request) => void dialogs.push(request.accept()) });
  const [taken] = await end.send('INVITE');
  const toTag = taken?.toTag ?? '';
  await end.send('ACK', { toTag });
  end.bench.sessions.isSlow = true;
  return { end, dialog: dialogs[0]!, toTag };
}

describe('the end of a call', () => {
  it('is known to its copies before the phone hears that the cluster knows it', async () => {
    const { end, toTag } = await accepted();
    assert.deepEqual(await end.send('BYE', { toTag, cseq: 2 }), []);
    assert.equal(end.ended.length, 1);
    end.bench.sessions.keep();
    assert.deepEqual(words(end.bench.responses()), ['200']);
  });

  it('is known to its copies before the phone hears of it', async () => {
    const { end, dialog } = await accepted();
    void dialog.end();
    await settled();
    assert.deepEqual(end.requests(), []);
    end.bench.sessions.keep();
    end.request('BYE');
  });
});
