import { BoundedCache } from '../../../../base/bounded-cache.ts';
import type { ScriptQuery } from '../../../../cluster/messages/index.ts';
import { fallbackKey } from '../../../../cluster/routing/routing-key.ts';
import { peersOf, type ClusterView } from '../../../../cluster/view/index.ts';
import type { Assignment, SipMessage } from '../../../../protocol/sip/index.ts';
import { transactionLimits } from '../../../../protocol/sip/limits.ts';
import type { Searcher } from '../../../../proxy/sip-proxy/directory/search.ts';
import type { PipelineOptions } from '../../../../proxy/sip-proxy/ports.ts';
import { scriptLimits } from '../limits.ts';
import { entryOf, isLasting, onWire, type Entry } from './entry.ts';

/*
 * Makes the script run once for each transaction, although the copies of a request over UDP enter at several peers.
 *
 * Before it runs the script, the ingress peer claims the transaction at the first holder of its directory entry. The
 * holder keeps the first claim. The winner then sends its ruling to the holder, which gives it to later claimants.
 * A slow holder must not stop new calls. A peer whose claim has no response therefore runs the script, and then queries all
 * peers for a rival before it uses the result.
 *
 * A CANCEL, or the ACK of a failure, may enter at any peer, and needs the ruling of its INVITE. It queries all peers.
 */

/** A run of the script at this peer. */
export interface LocalRun {
  /** False if the holder has not confirmed the claim, so that another peer may run the script too. */
  readonly isClaimed: boolean;
  /** Ends the run with 487. */
  cancel: () => void;
}

type Purpose = Extract<ScriptQuery, { kind: 'find-ruling' }>['purpose'];

export class Rulings {
  /** The runs at this peer, by the name of their transaction. */
  readonly running = new Map<string, LocalRun>();
  readonly #recent = new BoundedCache<Entry>(scriptLimits.recentMin);
  /** The entries that a CANCEL needs. They have their own table, so that a flood of rejected requests does not evict them. */
  readonly #ringing = new BoundedCache<Entry>(scriptLimits.ringingMin);
  readonly #cancelled = new BoundedCache<true>(scriptLimits.cancelsMin);
  readonly #options: PipelineOptions;
  readonly #searcher: Pick<Searcher, 'search'>;
  readonly #runMsMax: () => number;

  constructor(
    options: PipelineOptions,
    searcher: Pick<Searcher, 'search'>,
    runMsMax: () => number,
  ) {
    this.#options = options;
    this.#searcher = searcher;
    this.#runMsMax = runMsMax;
  }

  /** The ring that selects the holders. */
  get ring(): ClusterView['ring'] {
    const { peers, ring } = this.#options.view();
    return peers ?? ring;
  }

  /** Returns an entry of any age, as a CANCEL or an ACK may use it. */
  get(name: string): Entry | undefined {
    return this.#recent.peek(name) ?? this.#ringing.peek(name);
  }

  /** Returns the entry that applies to a further copy of a request. A claim ends with its time, or with the link to its peer. */
  current(name: string): Entry | undefined {
    const entry = this.get(name);
    if (entry === undefined) return undefined;
    const ageMs = this.#options.now() - entry.sinceMs;
    if (entry.detail !== undefined) return ageMs < transactionLimits.timeoutMs ? entry : undefined;
    const isInTime = ageMs < this.#runMsMax() + scriptLimits.claimGraceMs;
    return isInTime && this.#isReached(entry.peer) ? entry : undefined;
  }

  /** Whether an INVITE may still wait at another peer. That peer must then see a CANCEL first, or it would overtake the INVITE. */
  mayStillWait({ peer, sinceMs }: Entry): boolean {
    const isYoung = this.#options.now() - sinceMs < scriptLimits.deliveryMs;
    return peer !== this.#self && isYoung && this.#isReached(peer);
  }

  isCancelled(name: string): boolean {
    return this.#cancelled.peek(name) === true;
  }

  /** Remembers a CANCEL, because it may have overtaken its INVITE. */
  cancelSeen(name: string): void {
    this.#cancelled.setComputed(name, true);
  }

  hasRival(name: string): boolean {
    return (this.current(name)?.peer ?? this.#self) !== this.#self;
  }

  /** @param done gets the entry that stands, or undefined if the holder has not responded */
  claim(name: string, message: SipMessage, done: (entry: Entry | undefined) => void): void {
    const [holder = this.#self] = this.#holdersOf(message);
    if (holder === this.#self) return done(this.grant(name, holder));
    const query = { kind: 'claim-script', name, peer: this.#self } as const;
    this.#options.ports.query([holder], query, (found) => done(found && this.learn(name, found)));
  }

  /** Grants a transaction to its first claimant, and returns the entry that stands. */
  grant(name: string, peer: string): Entry {
    const known = this.current(name);
    if (known === undefined) return this.#set(name, { peer, sinceMs: this.#options.now() });
    // The response to a query is discarded if it is late, whereas a notification still stops the second run.
    if (known.peer !== peer && peer !== this.#self)
      this.#options.ports.notify(peer, { kind: 'script-ruling', name, entry: onWire(known) });
    return known;
  }

  /**
   * Stores this peer's ruling, and sends it to one other peer, so that it survives the loss of either. After a claim
   * without a response, all peers get it.
   *
   * @param detail see {@link Entry.detail}
   */
  publish(name: string, message: SipMessage, detail: string, to: 'none' | 'holder' | 'all'): void {
    const entry = this.#set(name, {
      peer: this.#self,
      sinceMs: this.#options.now(),
      detail,
    });
    if (to === 'none') return;
    const note = { kind: 'script-ruling', name, entry: onWire(entry) } as const;
    const isOther = (peer: string): boolean => peer !== this.#self && this.#isReached(peer);
    const other = this.#holdersOf(message).find(isOther) ?? this.#others.find(isOther);
    if (other === undefined) return;
    const { ports } = this.#options;
    if (to === 'holder') return ports.notify(other, note, true);
    for (const peer of this.#others) ports.notify(peer, note);
    // The claim may have failed on a broken link, behind which a rival still runs the script.
    const query = { kind: 'find-ruling', name, purpose: 'relay', peer: this.#self } as const;
    ports.query([other], query, () => undefined);
  }

  /**
   * Queries all other peers about a transaction; see {@link answer}.
   * @param address the source that is charged for the queries
   * @param done also learns whether all linked peers have responded
   */
  find(
    name: string,
    purpose: Purpose,
    address: string,
    done: (entry: Entry | undefined, isCertain: boolean) => void,
  ): void {
    this.#searcher.search(
      this.#others,
      { kind: 'find-ruling', name, purpose, peer: this.#self },
      (found, silent = []) => done(found && this.learn(name, found), silent.length === 0),
      address,
    );
  }

  /** Returns a ruling to another peer. A `rival`, whose claim had no response, also learns of a run that precedes its own. With `relay`, all other peers get the ruling. */
  answer(name: string, purpose: Purpose, peer: string): Assignment | undefined {
    if (purpose === 'rival') return this.#answerRival(name, peer);
    if (purpose === 'cancel') {
      this.cancelSeen(name);
      this.running.get(name)?.cancel();
    }
    const entry = this.get(name);
    if (entry?.detail === undefined) return undefined;
    if (purpose === 'relay') {
      for (const other of this.#others.filter((it) => it !== peer))
        this.#options.ports.notify(other, { kind: 'script-ruling', name, entry: onWire(entry) });
    }
    return purpose === 'cancel' && this.mayStillWait(entry) ? undefined : onWire(entry);
  }

  /** Stores what another peer has reported. The first ruling stands, and a bare claim matters only to a run without one. */
  learn(name: string, reported: Assignment): Entry {
    const entry = entryOf(reported, this.#options.now());
    const isNeeded = entry.detail !== undefined || this.running.get(name)?.isClaimed === false;
    const known = this.current(name);
    if (!isNeeded || known?.detail !== undefined) return entry;
    // This peer has granted the transaction again, because it had lost its link to the first claimant.
    if (known !== undefined && known.peer !== entry.peer && known.peer !== this.#self)
      this.#options.ports.notify(known.peer, { kind: 'script-ruling', name, entry: reported });
    return this.#set(name, entry);
  }

  #answerRival(name: string, peer: string): Assignment | undefined {
    const entry = this.current(name);
    if (entry?.detail !== undefined) return onWire(entry);
    const run = this.running.get(name);
    const isAhead =
      run !== undefined && !this.hasRival(name) && (run.isClaimed || this.#self < peer);
    return isAhead ? onWire({ peer: this.#self, sinceMs: 0 }) : undefined;
  }

  #set(name: string, entry: Entry): Entry {
    this.#recent.setComputed(name, entry);
    if (isLasting(name, entry)) this.#ringing.setComputed(name, entry);
    return entry;
  }

  get #self(): string {
    return this.#options.names.self;
  }

  get #others(): string[] {
    return peersOf(this.#options.view()).filter((it) => it !== this.#self);
  }

  #isReached(peer: string): boolean {
    return peer === this.#self || this.#options.presence.ofLink(peer) !== 'down';
  }

  #holdersOf(message: SipMessage): readonly string[] {
    const { config, keys } = this.#options;
    const digest = keys().fallbackDigest(fallbackKey(message, config.sip.fallbackKey));
    return this.ring.successors(digest, transactionLimits.entryHolders);
  }
}
