import assert from 'node:assert/strict';
import type { Audio } from '../../src/audio/index.ts';
import { createConference } from '../../src/demo/conference.ts';
import type { SipMessage } from '../../src/protocol/sip/index.ts';
import type { SipRequestParts } from '../sessions/module/embedded-bench.ts';
import { FarEnd } from '../sessions/module/far-end.ts';

/** The demo behind the real host, with phones on the other side, on one virtual clock. */
export async function conference(): Promise<FarEnd> {
  let ids = 0;
  const end: FarEnd = new FarEnd((context) => {
    end.context = context;
    // These tests have no audio thread, so every caller joins without sound.
    const audio = { canAnswer: () => false, call: context.call.bind(context) } as unknown as Audio;
    return createConference(context, audio, {
      now: () => end.bench.time.now(),
      schedule: (delayMs, callback) =>
        end.bench.time.schedule(end.bench.time.now() + delayMs, callback),
      newId: () => `${String(++ids).padStart(8, '0')}-0000-4000-8000-000000000000`,
    });
  });
  await end.bench.host.start();
  return end;
}

/** Calls, is answered and acknowledges. @returns the answer */
export async function call(end: FarEnd, parts: SipRequestParts = {}): Promise<SipMessage> {
  const [, answer] = [...(await end.send('INVITE', parts)), ...(await end.advance(100))];
  assert.equal(answer?.status, 200);
  await end.send('ACK', { ...parts, toTag: answer.toTag });
  return answer;
}

/** Who takes part in a conference, as its page tells programs. */
export async function callIds(end: FarEnd, keyDigest?: string): Promise<string[]> {
  const headers = [['Accept', 'application/json']] as const;
  const { text } = await end.bench.fetch(
    '/conference?ConferenceName=42',
    headers,
    'GET',
    keyDigest,
  );
  const { participants } = JSON.parse(text) as { participants: { callId: string }[] };
  return participants.map(({ callId }) => callId);
}
