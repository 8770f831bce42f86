let waiting: (() => void)[] = [];
const last: (() => void)[] = [];
let isEnding = false;

function end(): void {
  const all = waiting;
  waiting = [];
  isEnding = true;
  try {
    for (const flush of all) flush();
  } finally {
    isEnding = false;
    for (const flush of last.splice(0)) flush();
  }
}

/**
 * Calls back at the end of this turn of the event loop, after all pending I/O has been handled. Writes to many sockets
 * can then be flushed together, so that each receiving process wakes up once for several messages.
 */
export function atTurnEnd(flush: () => void): void {
  if (waiting.push(flush) === 1) setImmediate(end);
}

/** Like {@link atTurnEnd}, but a call from one of its callbacks needs no further turn of the event loop. */
export function withinTurn(flush: () => void): void {
  if (isEnding) last.push(flush);
  else setImmediate(flush);
}
