import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import type { SiteProcess } from './namespace-site.ts';
import type { PhoneSite } from './softphone.ts';

const pollIntervalMs = 50;

/** Runs programs on loopback in a temporary folder, and shows their output if a wait times out. */
export class LoopbackSite implements PhoneSite {
  readonly folder = mkdtempSync(join(tmpdir(), 'sailring-site-'));
  readonly #programs: SiteProcess[] = [];

  constructor(t: TestContext) {
    t.after(() => {
      for (const { child } of this.#programs) child.kill('SIGKILL');
      rmSync(this.folder, { recursive: true, force: true, maxRetries: 3 });
    });
  }

  /** Returns the output of programs that were not started with `start`. */
  log(): string {
    return '';
  }

  /** Starts a program that ends with the test. */
  start(_machine: string, program: string, args: readonly string[]): SiteProcess {
    const child = spawn(program, args, { cwd: this.folder });
    let output = '';
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (chunk: Buffer) => (output += chunk.toString()));
    }
    const started = { child, output: () => output };
    this.#programs.push(started);
    return started;
  }

  async until(
    what: string,
    holds: () => boolean | Promise<boolean>,
    timeoutMs = 60_000,
  ): Promise<void> {
    const endMs = performance.now() + timeoutMs;
    while (!(await holds())) {
      if (performance.now() > endMs) {
        const outputs = [this.log(), ...this.#programs.map((program) => program.output())];
        assert.fail(
          `timed out until ${what}\n${outputs.map((text) => text.slice(-2_500)).join('\n---\n')}`,
        );
      }
      await pause(pollIntervalMs);
    }
  }
}
