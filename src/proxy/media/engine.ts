import type { NgFailure, NgResult } from './ng-client.ts';
import type { Dictionary } from './ng-codec.ts';

/** A place for the session of a call: an rtpengine (real-engine.ts), or its twin (twin-engine.ts). */
export interface Engine {
  /** The name under which a call records that its session is here. */
  readonly name: string;
  readonly address: string;
  /** The rtpengine that has the sessions. */
  readonly real: Engine;
  /** The other place at the same rtpengine. The twin of a twin is the real engine. */
  readonly twin: Engine;
  /** An engine is down after a failed ping or offer, and up again after the next ping that it answers in time. */
  readonly state: 'unknown' | 'up' | 'down';
  /**
   * Whether the engine is down, and its port has been closed or its host is silent too. Any other engine that is down may
   * only be paused or out of reach, and may still have its calls.
   */
  readonly isDead: boolean;
  /** The time of the first failure in the latest series. If the engine has paused, it was paused then. */
  readonly failingSinceMs: number;
  /** Undefined until a trial call has succeeded. */
  readonly canBundle: boolean | undefined;
  /** Whether small replies arrive and large ones do not, as on a network that drops IP fragments. */
  readonly losesFragments: boolean;
  /** Whether the engine has stopped answering pings only recently, and nothing shows that it is dead. */
  readonly mayBePaused: boolean;
  /** @param cookie set if the engine must execute the command only once, whichever peers send it */
  send(
    command: Dictionary,
    timeoutMs: number,
    done: (result: NgResult) => void,
    cookie?: string,
  ): void;
  /** Brings the next trial call forward. It shows whether an error concerns one call or all. */
  suspect(): void;
  /** Marks the engine as down. */
  failed(failure: NgFailure): void;
}
