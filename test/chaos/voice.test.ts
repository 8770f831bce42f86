import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { Call } from '../../src/audio/call/call.ts';
import { Channel } from '../../src/audio/call/channel.ts';
import { Course } from '../../src/audio/call/steps.ts';
import { Keypad } from '../../src/audio/engine/keypad.ts';
import { MediaStream } from '../../src/audio/engine/media-stream.ts';
import { RtpSession } from '../../src/audio/engine/rtp-session.ts';
import { StoredDialog } from '../../src/sessions/module/dialogs/stored-dialog.ts';
import { bySuite } from '../support/suite.ts';
import { seedsOf } from './play.ts';
import { voiceHistory, type VoiceHistory } from './voice/histories.ts';
import { playVoice } from './voice/play.ts';

/** In this seed, the primary that loses the merge has answered the party's last offer. */
const lastAnswerSeed = 199;

describe('a voice service keeps its audio and its dialogues', () => {
  for (const seed of [...seedsOf(bySuite({ full: 5, release: 60 })), lastAnswerSeed]) {
    const history = voiceHistory(seed);
    it(`seed ${seed}: ${history.faults.map(({ kind }) => kind).join(', ')}`, async () => {
      const { violations, faults, figures } = await playVoice(history);
      const command = `SAILRING_CHAOS_FIRST=${seed} SAILRING_CHAOS_SEEDS=1 node test/chaos/voice/tally.ts`;
      assert.deepEqual(violations, [], [command, ...faults, ...violations].join('\n'));
      assert.ok(figures['answered']! > 0, 'the history has answered no call');
    });
  }
});

describe('the voice series finds', { skip: 'SAILRING_CHAOS_SEEDS' in process.env }, () => {
  type Plant = (mock: TestContext['mock']) => void;
  const nothing = (): void => undefined;
  const press = Reflect.get(Keypad.prototype, 'press');
  const run = Reflect.get(Course.prototype, 'step');
  const planted: [name: string, role: string, plant: Plant, kinds: string[]][] = [
    [
      'a silent call',
      'speaker',
      (mock) => mock.method(RtpSession.prototype, 'speak', nothing),
      ['no-audio'],
    ],
    [
      'a former sender that goes on',
      'speaker',
      (mock) => mock.method(Channel.prototype, 'close', nothing),
      ['no-audio', 'port-left', 'dialogue-left'],
    ],
    [
      'a stream that stays open',
      'stream',
      (mock) => mock.method(MediaStream.prototype, 'stop', nothing),
      ['stream-left'],
    ],
    [
      'a mute that does not work',
      'speaker muted',
      (mock) => mock.getter(RtpSession.prototype, 'isAudible', () => true),
      ['muted-heard'],
    ],
    [
      'a key that counts twice',
      'rtp',
      (mock) =>
        mock.method(
          Keypad.prototype,
          'press',
          function (this: Keypad, ...key: Parameters<typeof press>) {
            for (const _ of [1, 2]) press.apply(this, key);
          },
        ),
      ['wrong-entry'],
    ],
    [
      'a step that is skipped',
      'rtp',
      (mock) =>
        mock.method(
          Course.prototype,
          'step',
          function (this: Course, ...step: Parameters<typeof run>) {
            return step[0] === 'book' ? Promise.resolve() : run.apply(this, step);
          },
        ),
      ['step-skipped'],
    ],
    [
      'a dialogue that throws',
      'speaker',
      (mock) =>
        mock.method(Call.prototype, 'conference', () => Promise.reject(new Error('planted'))),
      ['error-logged', 'hung-up'],
    ],
    [
      'a person who is not hung up',
      'warm',
      (mock) => {
        mock.method(StoredDialog.prototype, 'postponeMove', () => new DisposableStack());
        mock.method(StoredDialog.prototype, 'end', () => Promise.resolve());
      },
      ['call-left'],
    ],
  ];
  for (const [name, roles, plant, kinds] of planted)
    it(name, async (t) => {
      t.mock.method(console, 'error', nothing);
      plant(t.mock);
      const history: VoiceHistory = {
        options: { seed: 1, peers: 2 },
        roles: roles.split(' '),
        faults: [
          {
            kind: 'drain',
            moment: roles === 'warm' ? 'introduction' : 'invite',
            afterMs: 0,
            durationMs: 0,
          },
        ],
      };
      const { violations } = await playVoice(history);
      const found = violations.map((line) => line.split(':')[0]);
      assert.deepEqual(
        kinds.filter((kind) => !found.includes(kind)),
        [],
        violations.join('\n'),
      );
    });
});
