import type { Counters } from '../../base/counters.ts';
import type { SipMessage } from '../../protocol/sip/index.ts';
import { globalShard, type SharedTable, type SharedTables } from '../tables/index.ts';
import { callOf } from './call-names.ts';
import { at, type Call } from './call-state.ts';
import type { Dialogs, Direction } from './dialogs.ts';
import { dialogLimits, probeLimits } from './limits.ts';
import { occupiedChannels, splitChannel } from './trunk-legs.ts';

/** FreePBX replaces the product name of Asterisk with its own. */
const asteriskName = /^(?:Asterisk|FPBX)/i;
/** The start of each branch that Asterisk's PJSIP stack generates. */
const pjsipBranch = 'z9hG4bKPj';

/** The key of a trunk's entry begins with the kind of CSeq number that its callees have sent. */
const [zero, aboveZero] = ['zero ', 'above-zero '];

/**
 * Learns from the traffic where a dialog probe does no harm, for sites that do not set `health.probeCalls`.
 *
 * Only Asterisk is known to tolerate probes. A proxy forwards the Server and User-Agent headers of others, so only the
 * messages that the server itself has created count.
 *
 * In an outgoing call, the probe may be the first request that Asterisk receives. It then uses up the CSeq number 0, and
 * Asterisk would reject a callee's request with that number. Such a call is therefore asked about only if the callees
 * of its trunk are known to begin above 0.
 */
export class ProbeSafety {
  /** Whether each instance is an Asterisk, by its name, and the kinds of CSeq numbers of each trunk. */
  readonly #facts: SharedTable<boolean>;

  constructor(tables: SharedTables, counters: Counters) {
    this.#facts = tables.define<boolean>({
      name: 'probe-safety',
      entriesMax: dialogLimits.historyMax,
      onEvicted: () => counters.count('shared_tables', 'history-full'),
      lifeMs: () => probeLimits.factMs,
    });
  }

  isAsterisk(instance: string): boolean {
    return this.#facts.get(globalShard, instance) === true;
  }

  /** Whether the callee of an outgoing call is not going to send a request with the CSeq number 0. */
  sparesCallee(call: Call): boolean {
    const has = (key: string): boolean => this.#facts.get(globalShard, key) === true;
    const trunks = outgoingTrunksOf(call);
    return trunks.length > 0 && trunks.every((it) => has(aboveZero + it) && !has(zero + it));
  }

  /** Must be called before `dialogs` observes the message, because a BYE removes its call. */
  observe(dialogs: Dialogs, message: SipMessage, direction: Direction): void {
    const { instance } = dialogs;
    if (direction === 'from') {
      // A stateful proxy does not forward a 100 (RFC 3261 section 16.7).
      if (message.status === 100) this.#record(instance, namesAsterisk(message));
      else if (isPjsipInvite(message) && namesAsterisk(message)) this.#record(instance, true);
    } else if (message.isRequest && this.isAsterisk(instance) && message.toTag !== undefined) {
      const call = dialogs.get(callOf(message));
      if (call === undefined || message.method === 'ACK') return;
      for (const trunk of outgoingTrunksOf(call))
        this.#record((message.cseqNumber === 0 ? zero : aboveZero) + trunk, true);
    }
  }

  /** Every peer receives each write, so an entry changes at a limited rate, and other servers get none. */
  #record(key: string, isTrue: boolean): void {
    const known = this.#facts.get(globalShard, key);
    const waitMs = known === isTrue ? dialogLimits.historyRenewalMs : probeLimits.factChangeMs;
    if (known === undefined ? isTrue : this.#facts.ageMs(globalShard, key) >= waitMs)
      this.#facts.set(globalShard, key, isTrue);
  }
}

function namesAsterisk(message: SipMessage): boolean {
  return asteriskName.test(message.header('server') ?? message.header('user-agent') ?? '');
}

function isPjsipInvite(message: SipMessage): boolean {
  const isInvite = message.isRequest && message.method === 'INVITE';
  return isInvite && message.topVia?.branch?.startsWith(pjsipBranch) === true;
}

function outgoingTrunksOf(call: Call): string[] {
  return occupiedChannels(call[at.trunkLegs] ?? [], false)
    .map(splitChannel)
    .flatMap(([trunk, direction]) => (direction === 'outgoing' ? trunk : []));
}
