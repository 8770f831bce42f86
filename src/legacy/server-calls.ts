import { callCountLimits, dialogLimits } from '../calls/limits.ts';
import { transactionLimits } from '../sip/limits.ts';
import { own } from '../base/bounded-cache.ts';
import type { CallEvent } from '../cluster/messages/index.ts';

type CallState = 'early' | 'answered' | 'rejected' | 'ended';

interface Call {
  readonly instance: string;
  readonly invite: string;
  /**
   * The state of the call. Rejected and ended calls stay in the table for a while, because several peers may still send
   * duplicate events for them.
   */
  readonly state: CallState;
  readonly sinceMs: number;
}

const lifetimesMs: Readonly<Record<CallState, number>> = {
  early: dialogLimits.earlyMs,
  answered: dialogLimits.confirmedMs,
  rejected: transactionLimits.timeoutMs,
  ended: transactionLimits.timeoutMs,
};

/**
 * The calls of remote servers that this peer tracks. One peer may see the INVITE of a call and another its BYE, so all
 * peers report their events to the tracking peer. Events arrive in any order, and some arrive twice.
 */
export class ServerCalls {
  readonly #calls = new Map<string, Call>();
  readonly #sizes = new Map<string, number>();
  #walk: MapIterator<[string, Call]> | undefined;

  /** The number of running calls of each remote server. A count of 0 stays until {@link forgetEmpty} is called. */
  get sizes(): ReadonlyMap<string, number> {
    return this.#sizes;
  }

  *running(): Generator<readonly [instance: string, event: CallEvent]> {
    for (const [name, call] of this.#calls)
      if (isRunning(call)) yield [call.instance, eventOfCall(name, call)];
  }

  /** Removes the servers without calls from {@link sizes}. */
  forgetEmpty(): void {
    for (const [instance, size] of this.#sizes) if (size === 0) this.#sizes.delete(instance);
  }

  /**
   * Updates the table of calls with a call event. Returns false if the event is for a new call and the table is full.
   */
  take({ type, call, invite }: CallEvent, instance: string, nowMs: number): boolean {
    const known = this.#calls.get(call);
    const state = stateAfter(type, invite, instance, known);
    if (state === undefined) return true;
    if (known === undefined && this.#calls.size >= callCountLimits.callsMax) return false;
    this.#count(known, -1);
    // The call stays identified by its initial INVITE, even if the 2xx is for a later INVITE.
    const begun = state === 'answered' && known !== undefined ? known.invite : own(invite);
    const next = { instance: own(instance), invite: begun, state, sinceMs: nowMs };
    this.#calls.set(known === undefined ? own(call) : call, next);
    this.#count(next, 1);
    return true;
  }

  /**
   * Scans the next batch of calls. It removes expired calls and the calls that another peer now tracks.
   *
   * @param handOver Sends a call to its tracking peer, and returns false if that is this peer.
   */
  sweep(nowMs: number, handOver: (event: CallEvent, instance: string) => boolean): void {
    this.#walk ??= this.#calls.entries();
    for (let scanned = 0; scanned < callCountLimits.batchCalls; scanned++) {
      const { value, done } = this.#walk.next();
      if (done === true) {
        this.#walk = undefined;
        return;
      }
      const [name, call] = value;
      const isOver = nowMs - call.sinceMs >= lifetimesMs[call.state];
      if (!isOver && !(isRunning(call) && handOver(eventOfCall(name, call), call.instance)))
        continue;
      this.#calls.delete(name);
      this.#count(call, -1);
    }
  }

  #count(call: Call | undefined, by: 1 | -1): void {
    if (call === undefined || !isRunning(call)) return;
    this.#sizes.set(call.instance, (this.#sizes.get(call.instance) ?? 0) + by);
  }
}

/** Returns the state of a call after an event, or undefined if the event changes nothing. */
function stateAfter(
  type: CallEvent['type'],
  invite: string,
  instance: string,
  known: Call | undefined,
): CallState | undefined {
  if (known === undefined) return type === 'began' ? 'early' : type;
  if (known.state === 'ended') return undefined;
  const isSame = known.invite === invite;
  switch (type) {
    case 'began':
      // An INVITE that one server did not accept may fail over to another server.
      return known.instance === instance && (isRunning(known) || isSame) ? undefined : 'early';
    case 'rejected':
      // The rejection of one fork or of a re-INVITE does not end the call.
      return known.state === 'early' && isSame ? 'rejected' : undefined;
    default:
      return type;
  }
}

function isRunning({ state }: Call): boolean {
  return state === 'early' || state === 'answered';
}

function eventOfCall(call: string, { state, invite }: Call): CallEvent {
  return { type: state === 'answered' ? 'answered' : 'began', call, invite };
}
