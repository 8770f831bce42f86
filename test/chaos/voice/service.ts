import type { AudioCall, VoiceApplication } from '../../../src/audio/index.ts';
import { samplesPerMs } from '../../../src/audio/sound/frame.ts';
import { currentProcess, type SimulatedProcess } from '../../../src/testing/simulated-process.ts';

/** Each sound is a constant level, so that one sample of a packet identifies it. */
export const levels = { pin: 2_000, amount: 4_000, music: 8_000, speech: 16_000 } as const;
export const soundOf = (name: keyof typeof levels, lengthMs = 1_000): Int16Array =>
  new Int16Array(lengthMs * samplesPerMs).fill(levels[name]);

export const speechUrl = 'wss://speech.example.com/calls';
export const deskOf = (role: string): string => `sip:${role}-desk@192.0.2.2`;

/** A voice service with one dialogue for each role of a caller. All instances of a cluster share this object. */
export class VoiceService {
  /** The complete entries that `gather` has returned. */
  readonly entries = new Set<string>();
  /** The effect of a step, and the entries whose step has returned. */
  readonly booked = new Set<string>();
  readonly confirmed = new Set<string>();
  /** The process of each run of `talk` that has not returned. */
  readonly runs = new Map<AudioCall, SimulatedProcess>();

  create(): VoiceApplication {
    const process = currentProcess()!;
    return {
      talk: async (call) => {
        this.runs.set(call, process);
        const role = /sip:(\w+)@/u.exec(call.dialog.remoteUri)![1]!;
        await this.dialogues[role]!(call).finally(() => this.runs.delete(call));
      },
    };
  }

  readonly dialogues: Record<string, (call: AudioCall) => Promise<void>> = {
    rtp: (call) => this.#menu(call),
    info: (call) => this.#menu(call),
    speaker: (call) => call.conference(),
    async muted(call) {
      // After a move, the step does not run again.
      await call.step('mute', () => (call.isMuted = true));
      await call.conference();
    },
    async stream(call) {
      await call.stream(speechUrl);
    },
    blind: (call) => transferOften(call, 'blind'),
    warm: (call) => transferOften(call, 'warm', (person) => person.play(soundOf('music'))),
  };

  async #menu(call: AudioCall): Promise<void> {
    let lastKey = '';
    call.onKey((key) => void (lastKey = key));
    for (;;) {
      const pin = await call.gather('pin', { prompt: soundOf('pin'), digits: 4, timeoutMs: 3_000 });
      if (pin.length === 4) this.entries.add(pin);
      await call.step('book', () => void this.booked.add(pin));
      this.confirmed.add(pin);
      lastKey = '';
      const prompt = soundOf('amount');
      const amount = await call.gather('amount', { prompt, until: '#', timeoutMs: 3_000 });
      if (lastKey === '#' && amount !== '') this.entries.add(`${amount}#`);
    }
  }
}

async function transferOften(
  call: AudioCall,
  role: string,
  introduce?: (person: AudioCall) => unknown,
): Promise<void> {
  const music = soundOf('music');
  for (;;) {
    await call.transfer({
      uri: deskOf(role),
      music,
      keep: 'caller',
      ...(introduce && { introduce }),
    });
    await call.play(soundOf('music', 500));
  }
}
