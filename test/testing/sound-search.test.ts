import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { tone } from '../../src/audio/index.ts';
import { g711 } from '../../src/audio/sound/g711.ts';
import { Correlator } from '../../src/testing/audio/correlator.ts';
import { Recording } from '../../src/testing/audio/recording.ts';
import { SoundSearch } from '../../src/testing/audio/sound-search.ts';
import { seededRandom } from '../../src/testing/seeded-random.ts';

/** Imitates a word of 300 ms and its pause. All words have a similar pitch, as those of one voice do. */
function word(seed: number): Int16Array {
  const random = seededRandom(seed);
  const [pitchHz, glide] = [115 + 10 * random(), random() - 0.5];
  const weights = Array.from({ length: 12 }, () => 1_500 * random());
  return new Int16Array(3_200).map((_, at) => {
    const angle = (2 * Math.PI * pitchHz * at * (1 + (glide * at) / 24_000)) / 8_000;
    const voice = weights.reduce((sum, weight, n) => sum + weight * Math.sin((n + 1) * angle), 0);
    return at < 2_400 ? voice * Math.sin((Math.PI * at) / 2_400) : 0;
  });
}

const joined = (...parts: Int16Array[]) => Int16Array.from(parts.flatMap((part) => [...part]));
const mixed = (...parts: Int16Array[]) =>
  parts[0]!.map((_, at) => parts.reduce((sum, part) => sum + (part[at] ?? 0), 0));
const sentence = (...seeds: number[]) => joined(...seeds.map(word));

function has(sent: Int16Array, sound: Int16Array): boolean {
  const heard = g711.PCMA.decode(g711.PCMA.encode(joined(new Int16Array(777), sent)));
  return new SoundSearch(sound, 0).endIn(heard) !== undefined;
}

describe('the search for a sound', () => {
  const [prompt, beep] = [sentence(1, 2, 3, 4), tone(440, 500)];
  const cases: [string, boolean, Int16Array, Int16Array][] = [
    ['a prompt', true, prompt, prompt],
    ['a quieter prompt', true, prompt.map((sample) => sample / 4), prompt],
    ['a prompt under a tone', true, mixed(prompt, tone(620, 2_000)), prompt],
    ['a tone that has lost a packet', true, beep.slice().fill(0, 1_000, 1_160), beep],
    ['a tone among others', true, mixed(tone(350, 500), beep, tone(480, 500)), beep],
    ['a part of a long tone', true, tone(440, 2_000), beep],
    ['a tone without its pause', true, beep, tone(440, 500, 4_000)],
    ['a prompt with one other word', false, sentence(1, 2, 5, 4), prompt],
    ['a prompt that lacks its last word', false, joined(sentence(1, 2, 3), tone(0, 900)), prompt],
    ['a word in a sentence without it', false, prompt, word(5)],
    ['a tone of nearly the same pitch', false, tone(450, 2_000), beep],
    ['a tone in a mix of others', false, mixed(tone(350, 900), tone(480, 900)), beep],
    ['a tone that is too short', false, tone(440, 400, 500), beep],
    ['a faint tone in a loud other one', false, tone(480, 900), tone(440, 100).map((it) => it / 8)],
    ['a tone in silence', false, tone(0, 900), beep],
  ];
  for (const [name, isFound, sent, sound] of cases)
    it(`${isFound ? 'finds' : 'does not find'} ${name}`, () => {
      assert.equal(has(sent, sound), isFound);
    });

  it('finds the same end whether the audio comes at once or in packets', () => {
    const heard = sentence(7, 8, 1, 2, 3, 4, 9);
    const search = new SoundSearch(prompt, 0);
    let [end, length] = [undefined as number | undefined, 0];
    while (end === undefined && length < heard.length)
      end = search.endIn(heard.subarray(0, (length += 160)));
    assert.equal(end, new SoundSearch(prompt, 0).endIn(heard));
    assert.ok(end! <= length && end! > length - 160);
  });

  it('rejects a silent sound', () => {
    assert.throws(() => new SoundSearch(new Int16Array(800), 0), /is silent/);
  });

  it('computes the same products as a direct sum', () => {
    const [pattern, signal] = [word(1).subarray(900, 1_000), word(2)];
    const correlator = new Correlator(pattern);
    const products = correlator.products(signal);
    for (let offset = 0; offset < correlator.offsetCount; offset++) {
      const sum = pattern.reduce((total, sample, at) => total + sample * signal[offset + at]!, 0);
      assert.ok(Math.abs(products[offset]! - sum) < 0.01, `offset ${offset}`);
    }
  });
});

describe('the recording of a phone', () => {
  const frame = (value: number) => new Int16Array(160).fill(value);

  it('places packets by their timestamps, and new senders by their arrival', () => {
    const recording = new Recording();
    recording.add(1, 2 ** 32 - 160, frame(1), 1_000);
    recording.add(1, 160, frame(3), 1_040);
    recording.add(1, 0, frame(2), 1_045);
    recording.add(2, 5, frame(10), 1_040);
    recording.add(1, 9_000_000, frame(4), 1_080);
    const frames = recording.until(1_120).filter((_, at) => at % 160 === 0);
    assert.deepEqual([...frames], [1, 2, 13, 0, 4, 0]);
  });
});
