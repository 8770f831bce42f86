import { access, constants, stat, statfs } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { Notice } from '../../observability/status/notice.ts';
import { writeFailureLimits } from './limits.ts';

/** The errors whose end {@link isWritable} can see. Any other error lasts until a write succeeds. */
const checkedCauses: Readonly<Record<string, string>> = {
  ENOSPC: 'no space left',
  EACCES: 'permission denied',
  ENOENT: 'its folder does not exist',
  EROFS: 'the file system is read-only',
};

type WriteError = Pick<NodeJS.ErrnoException, 'code' | 'message'>;

/**
 * Remembers that a file cannot be written, for `sailring status`. The next write may be hours away, so the file system
 * is checked periodically until the cause has gone.
 */
export class WriteFailure {
  readonly #path: string;
  readonly #onWritable: () => void;
  #error: WriteError | undefined;
  #timer: NodeJS.Timeout | undefined;

  /** @param onWritable called when a write should succeed again; by default the failure is then cleared */
  constructor(path: string, onWritable: () => void = () => this.clear()) {
    this.#path = path;
    this.#onWritable = onWritable;
  }

  set(error: WriteError): void {
    this.#error = error;
    if (checkedCauses[error.code ?? ''] === undefined) return;
    this.#timer ??= setTimeout(() => void this.#check(), writeFailureLimits.checkMs).unref();
  }

  /** @param only clears the failure only if this is its error */
  clear(only: WriteError | undefined = this.#error): void {
    if (only !== this.#error) return;
    clearTimeout(this.#timer);
    this.#error = this.#timer = undefined;
  }

  /** @param loss a sentence that says what is lost while the failure lasts */
  notices(loss: string, name: string = this.#path): Notice[] {
    if (this.#error === undefined) return [];
    const { code = '', message } = this.#error;
    const text = `cannot write ${name}: ${checkedCauses[code] ?? message}`;
    const advice = `${loss} Check the free space and the permissions there, or the program that reads it.`;
    return [{ severity: 'warning', kind: 'disk', text, advice }];
  }

  async #check(): Promise<void> {
    const hasRecovered = await isWritable(this.#path).catch(() => false);
    clearTimeout(this.#timer);
    this.#timer = undefined;
    if (this.#error === undefined) return;
    if (hasRecovered) this.#onWritable();
    else this.set(this.#error);
  }
}

/** Checks a file, or its folder if it is missing, without writing anything. Rejects if access is denied. */
async function isWritable(path: string): Promise<boolean> {
  const found = await stat(path).catch(() => undefined);
  // The free space of its file system says nothing about a device or a pipe.
  if (found?.isFile() === false && !found.isDirectory()) return false;
  const existing = found === undefined ? dirname(path) : path;
  // systemd opens a log file as root, and the peer writes to the inherited descriptor without having the permission.
  if (!path.startsWith('/dev/fd/')) await access(existing, constants.W_OK);
  const { bavail, files, ffree } = await statfs(existing);
  // A file system that allocates inodes on demand reports none.
  return bavail > 0 && (files === 0 || ffree > 0);
}
