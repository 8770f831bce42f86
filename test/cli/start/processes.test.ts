import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { Processes, type OneProcess } from '../../../src/cli/start/processes.ts';
import { lifeLimits } from '../../../src/host/core/limits.ts';
import { processLimits } from '../../../src/host/config/limits.ts';

/** A process that comes up and ends as the test says. */
class False implements OneProcess {
  readonly name: string;
  readonly pid: number;
  readonly #up = Promise.withResolvers<string>();
  readonly #end = Promise.withResolvers<string>();

  constructor(name: string, pid: number, isGood: boolean) {
    this.name = name;
    this.pid = pid;
    if (isGood) this.#up.resolve('{}');
    else this.end('exited with code 1');
  }

  get ready(): Promise<string> {
    return this.#up.promise;
  }

  get ended(): Promise<string> {
    return this.#end.promise;
  }

  end(how: string): void {
    this.#up.reject(new Error(`${this.name} did not start: it ${how}`));
    this.#end.resolve(how);
  }

  drain(): void {
    this.end('exited with code 0');
  }

  reload(): void {
    assert.fail('nobody reads a file here');
  }
}

interface Given {
  readonly processes: Processes;
  readonly begun: False[];
  readonly told: string[];
  /** New processes do not come up. */
  isBroken: boolean;
}

function given(t: TestContext): Given {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const begun: False[] = [];
  const told: string[] = [];
  const begins = ['a', 'a.2', 'a.3'].map((name) => () => {
    const process = new False(name, begun.length + 1, !all.isBroken);
    begun.push(process);
    return process;
  });
  const processes = new Processes(begins, (message) => told.push(message));
  const all: Given = { processes, begun, told, isBroken: false };
  return all;
}

/** Lets all that was promised come. */
async function settled(): Promise<void> {
  await new Promise((resolve) => setImmediate(resolve));
}

describe('the processes of a peer', () => {
  it('stay as they are when the first new one does not come up in a rolling restart', async (t) => {
    const all = given(t);
    await all.processes.start();
    all.isBroken = true;
    const restarted: string[] = [];
    await assert.rejects(
      all.processes.restart((name) => restarted.push(name)),
      /a did not start: it exited with code 1/u,
    );
    assert.deepEqual(restarted, []);
    assert.deepEqual(
      all.begun.map(({ name }) => name),
      ['a', 'a.2', 'a.3', 'a'],
    );
    all.isBroken = false;
    t.mock.timers.tick(0);
    await settled();
    assert.equal(all.begun.length, 5, 'it is tried again');
  });

  it('are started anew at once, then after longer and longer', async (t) => {
    const all = given(t);
    await all.processes.start();
    all.isBroken = true;
    all.begun[1]!.end('was killed by SIGKILL');
    await settled();
    t.mock.timers.tick(0);
    await settled();
    assert.deepEqual(all.told, [
      'a.2 (pid 2) was killed by SIGKILL; restarting it',
      `a.2 (pid 4) exited with code 1; restarting it in ${processLimits.restartMs / 1000} s`,
    ]);
    t.mock.timers.tick(processLimits.restartMs - 1);
    await settled();
    assert.equal(all.begun.length, 4);
  });

  it('are restarted once each, even one that waits to be started anew', async (t) => {
    const all = given(t);
    await all.processes.start();
    all.begun[0]!.end('was killed by SIGKILL');
    await settled();
    const restarted: string[] = [];
    const over = all.processes.restart((name) => restarted.push(name));
    for (const names of [['a'], ['a', 'a.2']]) {
      await settled();
      t.mock.timers.tick(lifeLimits.gossipDelayMs - 1);
      await settled();
      assert.deepEqual(restarted, names, 'all have to hear first that it is back');
      t.mock.timers.tick(1);
    }
    await over;
    t.mock.timers.tick(processLimits.restartMaxMs);
    await settled();
    assert.deepEqual(restarted, ['a', 'a.2', 'a.3']);
    assert.equal(all.begun.length, 6);
  });
});
