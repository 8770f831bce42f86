/*
 * Unlike the optimisations in this folder, these functions are used on untested versions of Node too. Node has no public
 * API for the purpose, and without the call a reader that stalls would block the process. If a release removes
 * `setBlocking`, `hasNonBlockingMode` returns false and the caller writes through the thread pool.
 */

/** Standard output or standard error. Node gives it a handle if it is a pipe, a socket or a terminal. */
export interface StandardStream {
  readonly fd: number;
  readonly _handle?: { setBlocking?(isBlocking: boolean): unknown } | null;
}

export function hasNonBlockingMode(stream: StandardStream): boolean {
  return stream._handle?.setBlocking !== undefined;
}

/** Sets O_NONBLOCK on the stream's file descriptor. */
export function setNonBlocking(stream: StandardStream): void {
  stream._handle?.setBlocking?.(false);
}
