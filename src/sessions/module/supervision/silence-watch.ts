import { sipTimers } from '../../../protocol/sip/limits.ts';

export interface SilenceTools {
  /** Starts a one-shot timer and returns a function that cancels it. */
  readonly after: (delayMs: number, callback: () => void) => () => void;
  readonly now: () => number;
  /** Returns the time since which the proxy has waited for the last target of an INVITE, if it has its transaction. */
  readonly lastTargetSinceMs: (invite: Buffer) => number | undefined;
}

/**
 * Calls `silent` once an INVITE's last target has had `responseMs` to respond, and returns a function that stops the
 * watch. The proxy first tries each gateway of a trunk and each address of a name, and the watch never cuts that short.
 */
export function watchSilence(
  invite: Buffer,
  responseMs: number,
  tools: SilenceTools,
  silent: () => void,
): () => void {
  const { after, now, lastTargetSinceMs } = tools;
  let stop: () => void;
  const wait = (delayMs: number): void => {
    const dueAtMs = now() + delayMs;
    stop = after(delayMs, () => {
      // After a stall of this process, the response may be waiting in the socket.
      if (now() - dueAtMs > sipTimers.t1Ms) return wait(sipTimers.t1Ms);
      const leftMs = (lastTargetSinceMs(invite) ?? -Infinity) + responseMs - now();
      if (leftMs >= 1) wait(leftMs);
      else silent();
    });
  };
  wait(responseMs);
  return () => stop();
}
