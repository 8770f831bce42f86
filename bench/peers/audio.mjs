// This module plays a file to each call, or streams it to a service. The dialled user decides.
import { withAudio } from '../../src/audio/index.ts';

const blockedMs = 80;
let blockingCalls = 0;

setInterval(() => {
  const endMs = performance.now() + blockedMs;
  if (blockingCalls > 0) while (performance.now() < endMs);
}, 1_000).unref();

export const createApplication = withAudio((_context, audio) => ({
  async sip(request) {
    if (request.method === 'INVITE') await audio.answer(request, { data: request.user });
  },
  async talk(call) {
    if (call.data === 'file') return call.play(process.env.BENCH_SOUND, { loop: true });
    const weight = call.data === 'blocked' ? 1 : 0;
    blockingCalls += weight;
    await call.stream(process.env.BENCH_SERVICE).finally(() => (blockingCalls -= weight));
  },
}));
