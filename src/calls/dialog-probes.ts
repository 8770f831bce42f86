import type { Clock } from '../base/clock.ts';
import type { Counters } from '../base/counters.ts';
import { buildDialogProbe, parseSipMessage, type ProbedDialog } from '../sip/index.ts';
import { probeLimits } from './limits.ts';

/** The state of a dialog according to the response to a probe. */
export type ProbeOutcome = 'confirmed' | 'denied' | 'unreachable';

/** A proxy sends these itself if it has not reached the party that knows the dialog (RFC 3261 section 16, RFC 5626). */
const unreachableStatuses: readonly number[] = [
  403, 404, 408, 430, 477, 478, 480, 483, 502, 503, 504,
];

export function outcomeOf(status: number): ProbeOutcome {
  if (status === 481) return 'denied';
  return unreachableStatuses.includes(status) ? 'unreachable' : 'confirmed';
}

export interface DialogProbesParts {
  readonly clock: Clock;
  readonly counters: Counters;
  /** Differs between the processes of a cluster, and after a restart. */
  readonly token: string;
  /** Sends a server the request that `build` returns for the protocol and sent-by of this peer's Via. */
  readonly send: (instance: string, build: (viaStart: string) => Buffer) => void;
}

interface Pending {
  readonly callId: string;
  readonly sentAtMs: number;
  readonly responded: (status: number) => void;
}

const branchStart = 'z9hG4bKask';

/**
 * Sends dialog probes (`sip/dialog-probe.ts`) and matches their responses. A probe is sent only once, because the caller
 * repeats its question anyway, and retransmissions would not be paced.
 */
export class DialogProbes {
  readonly #parts: DialogProbesParts;
  /** The probes without a final response by their branch, the oldest first. */
  readonly #pending = new Map<string, Pending>();
  #count = 0;

  constructor(parts: DialogProbesParts) {
    this.#parts = parts;
  }

  /** @param responded called with the final status, or not at all */
  ask(instance: string, dialog: ProbedDialog, responded: Pending['responded']): void {
    // A stray ACK is ignored, except that PJSIP stores its number and then rejects the INFO. Asterisk without
    // `res_pjsip_empty_info` would otherwise accept the INFO, never respond, and keep the dialog for ever.
    if (dialog.isCaller) this.#send(instance, 'ACK', dialog, 70);
    this.#await(this.#send(instance, 'INFO', dialog, 70), dialog, responded);
  }

  /** Asks about a dialog that resembles a real one but does not exist. A proxy must respond to that itself. */
  askAboutInvented(instance: string, model: ProbedDialog, responded: Pending['responded']): void {
    const callId = `invented-${this.#parts.token}-${this.#count}`;
    const dialog = { ...model, callId, toTag: 'invented', fromTag: 'invented', routes: '' };
    const maxForwards = model.routes === '' ? 70 : 0;
    this.#await(this.#send(instance, 'INFO', dialog, maxForwards), dialog, responded);
  }

  /** Takes a response of a server if it belongs to a probe, and returns whether it does. */
  takeResponse(bytes: Buffer): boolean {
    if (this.#pending.size === 0 || !bytes.includes(branchStart, 0, 'latin1')) return false;
    const parsed = parseSipMessage(bytes);
    if (!parsed.ok) return false;
    const { topVia, callId, status } = parsed.message;
    const branch = topVia?.branch ?? '';
    const pending = this.#pending.get(branch);
    if (pending?.callId !== callId) return false;
    if (status < 200) return true;
    this.#pending.delete(branch);
    pending.responded(status);
    return true;
  }

  /** Forgets the probes that can no longer get a response. */
  expire(): void {
    const { clock, counters } = this.#parts;
    for (const [branch, { sentAtMs }] of this.#pending) {
      if (clock.now() - sentAtMs < probeLimits.responseMs) return;
      this.#pending.delete(branch);
      counters.count('call_probes', 'unanswered');
    }
  }

  /** Returns the branch of the request. */
  #send(
    instance: string,
    method: 'INFO' | 'ACK',
    dialog: ProbedDialog,
    maxForwards: number,
  ): string {
    const { counters, token, send } = this.#parts;
    const branch = `${branchStart}${token}-${++this.#count}`;
    counters.count('call_probes', 'sent');
    send(instance, (via) =>
      buildDialogProbe(method, dialog, `${via};branch=${branch};rport`, maxForwards),
    );
    return branch;
  }

  #await(branch: string, { callId }: ProbedDialog, responded: Pending['responded']): void {
    this.#pending.set(branch, { callId, sentAtMs: this.#parts.clock.now(), responded });
  }
}
