/**
 * An appointment line. A caller keys in a day and an hour and says why, or is put through to the desk.
 * DESK is the SIP URI of the desk, and SPEECH the WebSocket of a speech service.
 */
import { withAudio, type AudioCall } from 'sailring/audio';
import { book, isTime, serveDay } from './calendar.ts';
import { transcribe } from './speech.ts';

const { DESK = 'sip:desk@127.0.0.1:5094', SPEECH = 'ws://127.0.0.1:8080/speech' } = process.env;
const attemptsMax = 3;

const prompt = (name: string): URL => new URL(`prompts/${name}.wav`, import.meta.url);

/** The line works without a reason, so an outage of the speech service does not prevent a booking. */
async function askForReason(call: AudioCall, report: (error: unknown) => void): Promise<string> {
  let reason = '';
  const onMessage = ({ event, text }: Record<string, unknown>): void => {
    if (event === 'transcript') reason = String(text).slice(0, 500);
  };
  await call.play(prompt('reason'));
  try {
    await call.stream(SPEECH, { onMessage, signal: AbortSignal.timeout(30_000) });
  } catch (error) {
    if ((error as Error).name === 'AbortError') throw error;
    report(error);
  }
  return reason;
}

async function putThrough(call: AudioCall): Promise<void> {
  await call.transfer({
    uri: DESK,
    ringMs: 25_000,
    introduce: async (desk) =>
      (await desk.gather('accept', { prompt: prompt('caller'), digits: 1 })) === '1',
  });
  // After a successful transfer, the dialogue never gets here.
  await call.play(prompt('unavailable'));
}

export const createApplication = withAudio((context) => ({
  // After a crash or a deployment, this runs again at another peer, and the finished steps return at once.
  async talk(call) {
    const choice = await call.gather('menu', { prompt: prompt('menu'), digits: 1 });
    if (choice !== '1') return putThrough(call);
    const report = (error: unknown): void => context.report(error);
    const reason = await call.step('reason', () => askForReason(call, report));
    for (let attempt = 0; attempt < attemptsMax; attempt++) {
      const time = await call.gather('time', { prompt: prompt('time'), digits: 4 });
      const outcome = await call.step('booking', () =>
        isTime(time) ? book(context, call.dialog, time, reason) : ('invalid' as const),
      );
      if (outcome === 'failed') break;
      await call.play(prompt(outcome));
      if (outcome === 'booked') return;
    }
    await putThrough(call);
  },

  fetch(request, { session, isInternal, upgrade }) {
    if (isInternal) return serveDay(request, session);
    const isSpeech = new URL(request.url).pathname === '/speech';
    return isSpeech ? upgrade(transcribe) : new Response(null, { status: 404 });
  },
}));
