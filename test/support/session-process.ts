import { fork, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import type { TestContext } from 'node:test';
import { fileURLToPath } from 'node:url';
import type { LinkPeer } from '../../src/host/io/link/index.ts';
import type { ReplicatedStore } from '../../src/sessions/replication/index.ts';

/** What a {@link SessionProcess} is told. */
export type SessionOrder =
  | { readonly peers: readonly LinkPeer[] }
  | { readonly key: string; readonly set: readonly (readonly [name: string, text: string])[] }
  /** Asks for the entries of a session, which it takes up when their holder is gone. */
  | { readonly key: string }
  | { readonly status: true };

/** What it tells. */
export interface SessionReport {
  readonly port?: number;
  readonly up?: string;
  readonly down?: string;
  readonly error?: string;
  readonly status?: ReplicatedStore['status'];
  readonly entries?: readonly (readonly [name: string, text: string])[];
}

const main = fileURLToPath(new URL('session-process-main.ts', import.meta.url));

/** An instance with sessions in a process of its own. */
export class SessionProcess {
  readonly name: string;
  readonly #child: ChildProcess;
  readonly #reports: SessionReport[] = [];

  constructor(name: string, t: TestContext) {
    this.name = name;
    this.#child = fork(main, [name]);
    this.#child.on('message', (report: SessionReport) => this.#reports.push(report));
    t.after(() => this.#child.kill('SIGKILL'));
  }

  tell(order: SessionOrder): void {
    this.#child.send(order);
  }

  /** The first report that tells this, now or later; each is given once. */
  async hear<Name extends keyof SessionReport>(
    name: Name,
  ): Promise<NonNullable<SessionReport[Name]>> {
    for (;;) {
      const at = this.#reports.findIndex((report) => report[name] !== undefined);
      if (at >= 0) return this.#reports.splice(at, 1)[0]![name]!;
      await once(this.#child, 'message');
    }
  }

  async kill(): Promise<void> {
    const gone = once(this.#child, 'exit');
    this.#child.kill('SIGKILL');
    await gone;
  }
}
