import type { Clock } from '../../base/clock.ts';
import type { Counters } from '../../base/counters.ts';
import { buildDialogProbe, parseSipMessage, type ProbedDialog } from '../../protocol/sip/index.ts';
import { probeLimits } from './limits.ts';

const probeBranchStart = 'z9hG4bKask';

/** The state of a dialog according to the response to a probe. `unreachable` means that the response says nothing. */
export type ProbeOutcome = 'confirmed' | 'denied' | 'unreachable';

/** 200 is no confirmation, because many user agents accept OPTIONS without looking for its dialog. */
const outcomes: Readonly<Record<number, ProbeOutcome>> = { 481: 'denied', 500: 'confirmed' };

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
  readonly responded: (outcome: ProbeOutcome) => void;
}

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

  /** @param responded called for the final response, or not at all */
  ask(instance: string, dialog: ProbedDialog, responded: Pending['responded']): void {
    const { clock, counters, token, send } = this.#parts;
    const branch = `${probeBranchStart}${token}-${++this.#count}`;
    counters.count('call_probes', 'sent');
    this.#pending.set(branch, { callId: dialog.callId, sentAtMs: clock.now(), responded });
    send(instance, (via) => buildDialogProbe(dialog, `${via};branch=${branch};rport`));
  }

  /** Takes a response of a server if it belongs to a probe, and returns whether it does. */
  takeResponse(bytes: Buffer): boolean {
    if (this.#pending.size === 0 || !bytes.includes(probeBranchStart, 0, 'latin1')) return false;
    const parsed = parseSipMessage(bytes);
    if (!parsed.ok) return false;
    const { topVia, callId, status } = parsed.message;
    const branch = topVia?.branch ?? '';
    const pending = this.#pending.get(branch);
    if (pending?.callId !== callId) return false;
    if (status < 200) return true;
    this.#pending.delete(branch);
    pending.responded(outcomes[status] ?? 'unreachable');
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
}
