import { hash } from 'node:crypto';
import type { KeyDigest } from '../../../base/key-digest.ts';
import type { SipMessage } from '../../../protocol/sip/index.ts';
import { hasRoom, type HeldSession } from '../../replication/store.ts';
import { SessionStoreError } from '../../store/store-error.ts';
import type { EmbeddedApplication } from '../interface.ts';
import { applicationLimits } from '../limits.ts';
import type { SessionParts } from '../session-view.ts';
import type { StoredSessions } from '../stored-sessions.ts';
import type { Visit } from '../visit.ts';
import { dialogEndOf, storedEnding, type Ending } from './ending.ts';
import type { DialogRecord, StoredDialog } from './stored-dialog.ts';

/*
 * A dialog is in replicated memory and the values are in a database, so no single write can change both. A receipt joins
 * them at both ends of a call. It is committed with the module's writes, and any instance can ask for it.
 *
 * - The handler of an INVITE commits a receipt with its first write, so that a second run at another instance fails. If it
 *   only reads, it does so before its first 2xx or outgoing INVITE. If it uses no value, it needs no database.
 * - The step that accepts a call commits a receipt before the 2xx is sent. A successor repeats the 2xx only if it finds
 *   that receipt. Without it, the call is rejected, and its `ended` cannot write.
 * - The end of a dialog leaves a debt in replicated memory. `ended` runs until its first writes are committed with a receipt,
 *   or until it has ended without a write. Only then is the debt deleted.
 */

export const debtPrefix = 'e:';

export interface ReceiptsOptions extends Pick<SessionParts, 'store' | 'gates' | 'unixMs'> {
  readonly stored: StoredSessions;
  readonly application: Pick<EmbeddedApplication, 'ended'>;
  readonly failed: (error: unknown) => void;
  /** Returns a dialog of this instance, or else one that has ended with the given record. */
  readonly dialogOf: (key: KeyDigest, id: string, record: DialogRecord) => StoredDialog;
  readonly settle: (key: KeyDigest) => void;
}

interface StoredDebt {
  readonly record: DialogRecord;
  readonly ending: Ending;
  readonly atUnixMs: number;
  readonly partner: readonly [id: string, record: DialogRecord] | undefined;
  readonly lacksReceipt: boolean;
}

interface Debt {
  readonly dialog: StoredDialog;
  readonly ending: Ending;
  readonly atUnixMs: number;
  /** False if the session had no room, so that only this instance knows of the debt. */
  readonly isStored: boolean;
  runs: number;
}

/** Returns the idempotency key of a dialog's `ended`, which is also its receipt. */
export function endIdOf({ id }: StoredDialog): string {
  return hash('sha256', id, 'base64url').slice(0, 22);
}

function answerIdOf(dialog: StoredDialog): string {
  return `${endIdOf(dialog)}.2xx`;
}

export class Receipts {
  readonly #options: ReceiptsOptions;
  /** The unpaid debts, by session key and by dialog id. */
  readonly #debts = new Map<KeyDigest, Map<string, Debt>>();
  /** The debts that wait for the database's reply. */
  readonly #pending = new Set<Debt>();

  constructor(options: ReceiptsOptions) {
    this.#options = options;
  }

  indebted(): Iterable<KeyDigest> {
    return this.#debts.keys();
  }

  hasDebt(key: KeyDigest): boolean {
    return this.#debts.has(key);
  }

  /** Lists the keys of the sessions whose move should wait for a debt that is about to be paid. */
  *handlers(): Generator<KeyDigest> {
    for (const { dialog } of this.#pending) yield dialog.session.key;
  }

  // --- The start of a call

  /**
   * Must be called before the handler of an initial INVITE runs. The branch tells a retransmission from a new attempt. A test
   * tool may use a branch again later, so the receipts name this period and the next, and only a run soon afterwards meets one.
   */
  invited(visit: Visit, { callId, fromTag, topVia }: SipMessage): void {
    const period = Math.floor(this.#options.unixMs() / applicationLimits.repeatedInviteMs);
    visit.addReceipt = visit.admitsWrite = (): boolean => {
      const { key, copy } = visit;
      visit.addReceipt = visit.admitsWrite = undefined;
      // A handler that has read a lost state fails anyway, and its receipt would fail the other run too.
      if (copy === undefined || visit.hasConflict(key)) return true;
      const id = hash('sha256', [callId, fromTag, topVia?.branch].join('\n'), 'base64url');
      copy.commit().receipts.push(...[period, period + 1].map((it) => `${id.slice(0, 22)}.${it}`));
      visit.see(key, copy.next);
      return true;
    };
  }

  /** Adds a receipt to the writes of the visit that has accepted a dialog, unless they are committed already. */
  accepted(dialog: StoredDialog, visit: Visit): void {
    const { key, copy } = visit;
    const { isCommit = false, outcome } = visit.seenOf(key) ?? {};
    dialog.lacksReceipt = visit.loss !== undefined || (isCommit && outcome !== 'kept');
    const isLost = visit.loss !== undefined || outcome === 'conflict';
    if (!dialog.lacksReceipt || isLost || copy === undefined) return;
    copy.commit().receipts.push(answerIdOf(dialog));
    visit.see(key, copy.next);
  }

  /** Finds out whether a former primary has committed the step that accepted a dialog, and keeps it from doing so later. */
  verifyAnswer(dialog: StoredDialog, done: () => void): void {
    const { stored, gates } = this.#options;
    const visit = gates.visit(dialog.session.key);
    const receipt = answerIdOf(dialog);
    const again = (): void =>
      stored.whenUp(applicationLimits.rerunMs, () => this.verifyAnswer(dialog, done));
    if (dialog.isOver || !dialog.lacksReceipt) return;
    stored.whenChecked(visit, [receipt], (found) => {
      if (found === undefined) return again();
      visit.copy!.commit().wait((outcome) => {
        if (outcome !== 'kept') return again();
        dialog.lacksReceipt &&= !found.includes(receipt);
        dialog.isVoid = dialog.lacksReceipt;
        done();
      });
    });
  }

  // --- The end of a call

  /** Must be called in the step that removes a dialog from its session. */
  owe(dialog: StoredDialog, ending: Ending, atUnixMs: number, held: HeldSession | undefined): void {
    const { lastPartner, lacksReceipt } = dialog;
    // A large SDP must not keep the debt from being stored.
    const recordOf = ({ record }: StoredDialog): DialogRecord => ({
      ...record,
      remoteSdp: undefined,
    });
    const partner = lastPartner && ([lastPartner.id, recordOf(lastPartner)] as const);
    const debt: StoredDebt = {
      record: recordOf(dialog),
      ending: storedEnding(ending),
      atUnixMs,
      partner,
      lacksReceipt,
    };
    const store = (it: StoredDebt): boolean =>
      held !== undefined &&
      hasRoom(() => held.set(debtPrefix + dialog.id, JSON.stringify(it), 'dialog'));
    const isStored = store(debt) || store({ ...debt, partner: undefined });
    this.#add({ dialog, ending, atUnixMs, isStored, runs: 0 });
  }

  /** Takes over the debts that a session has got from another instance. */
  adopt(held: HeldSession): void {
    const { dialogOf } = this.#options;
    for (const entry of [...held.namesWith(debtPrefix)]) {
      const [id, text] = [entry.slice(debtPrefix.length), held.get(entry)];
      if (text === undefined || this.#debts.get(held.key)?.has(id) === true) continue;
      const { record, ending, atUnixMs, partner, lacksReceipt } = JSON.parse(text) as StoredDebt;
      const dialog = dialogOf(held.key, id, record);
      dialog.lastPartner = partner && dialogOf(held.key, ...partner);
      dialog.lacksReceipt = lacksReceipt;
      this.#add({ dialog, ending, atUnixMs, isStored: true, runs: 0 });
    }
  }

  #add(debt: Debt): void {
    const { id, session } = debt.dialog;
    const debts = this.#debts.get(session.key) ?? new Map<string, Debt>();
    // After a merge, a dialog can end here although another primary has already left its debt.
    if (debts.has(id)) return;
    this.#debts.set(session.key, debts.set(id, debt));
    this.#collect(debt);
  }

  #remove({ dialog }: Debt): void {
    const { key } = dialog.session;
    const debts = this.#debts.get(key);
    debts?.delete(dialog.id);
    if (debts?.size === 0) this.#debts.delete(key);
    this.#options.store.findUnlessLeft(key)?.set(debtPrefix + dialog.id, undefined);
    this.#options.settle(key);
  }

  #collect(debt: Debt): void {
    const { stored, gates } = this.#options;
    const { dialog, isStored } = debt;
    const { key } = dialog.session;
    if (
      isStored &&
      this.#options.store.findUnlessLeft(key)?.get(debtPrefix + dialog.id) === undefined
    )
      return this.#remove(debt);
    const visit = gates.visit(key);
    visit.subject = dialog;
    const receipts = [endIdOf(dialog), ...(dialog.lacksReceipt ? [answerIdOf(dialog)] : [])];
    this.#pending.add(debt);
    stored.whenChecked(visit, receipts, (found) => {
      this.#pending.delete(debt);
      if (found?.includes(receipts[0]!) === true) this.#remove(debt);
      // While the database is down, only the first run is worth trying, because the handler may need no value.
      else if (found === undefined && debt.runs > 0) this.#collectLater(debt);
      else void gates.run(visit, () => this.#run(debt, visit, found));
    });
  }

  #collectLater(debt: Debt): void {
    const { rerunMs, alarmRetryMsMax } = applicationLimits;
    const delayMs = Math.min((rerunMs / 32) * 2 ** debt.runs, alarmRetryMsMax);
    this.#options.stored.whenUp(delayMs, () => this.#collect(debt));
  }

  async #run(debt: Debt, visit: Visit, found: readonly string[] | undefined): Promise<void> {
    const { application, gates, failed } = this.#options;
    const { dialog, ending, atUnixMs } = debt;
    debt.runs++;
    visit.admitsWrite = this.#admission(dialog, visit, found);
    try {
      const end = dialogEndOf(ending, endIdOf(dialog), atUnixMs);
      const result: unknown = application.ended?.(dialog, end);
      if (result instanceof Promise) await result;
    } catch (error) {
      if (!(error instanceof SessionStoreError)) failed(error);
    }
    this.#pending.add(debt);
    gates.whenConfirmed((outcome) => {
      this.#pending.delete(debt);
      visit.end();
      if (outcome === 'kept' && visit.refusal === undefined) this.#remove(debt);
      else this.#collectLater(debt);
    });
  }

  /** Lets the first write of `ended` carry the receipt, provided that the copy is still the one that was seen to lack it. */
  #admission(
    dialog: StoredDialog,
    visit: Visit,
    found: readonly string[] | undefined,
  ): () => boolean {
    const copy = visit.copy!;
    const { generation } = copy;
    const isVoid = dialog.lacksReceipt && found?.includes(answerIdOf(dialog)) !== true;
    return () => {
      if (found === undefined || copy.generation !== generation)
        throw this.#options.gates.refuse(found === undefined ? 'down' : 'conflict', visit);
      copy.commit().receipts.push(endIdOf(dialog));
      // An ignored write needs its commit too, as a fence against a former primary that still tries to commit the accepting step.
      visit.see(copy.key, copy.next);
      visit.admitsWrite = isVoid ? (): boolean => false : undefined;
      return !isVoid;
    };
  }
}
