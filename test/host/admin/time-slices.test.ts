import assert from 'node:assert/strict';
import { it } from 'node:test';
import { mapInSteps } from '../../../src/base/steps.ts';
import { adminLimits } from '../../../src/host/admin/limits.ts';
import { TimeSlices } from '../../../src/host/admin/time-slices.ts';

/** Each step takes 1 ms, and appends its letter to the text of the current turn. */
function loop() {
  const turns = [''];
  const deferred: (() => void)[] = [];
  const slices = new TimeSlices({
    now: () => turns.join('').length,
    defer: (resume) => deferred.push(resume),
  });
  const step = (letter: string): string => {
    if (letter === '!') throw new Error('failed');
    turns.push(turns.pop()! + letter);
    return letter;
  };
  return {
    run: (letters: string) => slices.run(mapInSteps(letters, step)),
    finish: (): string[] => {
      while (deferred.length > 0) {
        turns.push('');
        for (const resume of deferred.splice(0)) resume();
      }
      return turns.filter((turn) => turn !== '');
    },
  };
}

it('all jobs share one slice in each turn, and a short job overtakes a long one', async () => {
  const { run, finish } = loop();
  const jobs = [run('a'.repeat(20)), ...Array.from({ length: 10 }, () => run('b'))];
  const turns = finish();
  assert.equal(Math.max(...turns.map(({ length }) => length)), adminLimits.sliceMs);
  assert.match(turns.join(''), /b{10}a{10}/u);
  assert.equal((await Promise.all(jobs)).flat().join(''), 'a'.repeat(20) + 'b'.repeat(10));
});

it('a job that follows another one within a turn waits for the next turn', async () => {
  const { run, finish } = loop();
  await run('a');
  void run('b');
  assert.deepEqual(finish(), ['a', 'b']);
});

it('a job that throws does not stop the others', async () => {
  const { run, finish } = loop();
  const [failing, other] = [run('aaa!a'), run('bbb')];
  finish();
  await assert.rejects(failing, /failed/u);
  assert.deepEqual(await other, ['b', 'b', 'b']);
});
