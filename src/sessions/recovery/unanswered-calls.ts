import type { Counters } from '../../base/counters.ts';
import type { SharedTable, SharedTables } from '../../cluster/tables/index.ts';
import type { Stamper } from '../../cluster/routing/stamp.ts';
import { hasDialogStamp } from '../../proxy/sip-proxy/recognise.ts';
import {
  buildResponse,
  hash64,
  HeaderId,
  isChallenge,
  readRouteUri,
  type SipMessage,
} from '../../protocol/sip/index.ts';
import { transactionLimits } from '../../protocol/sip/limits.ts';
import { recoveryLimits } from './limits.ts';
import { isOfStandIn, lossReason, standInHosts } from './messages.ts';
import type { Call } from './saved-calls.ts';

const stages = { ringing: 0, lost: 1, over: 2 } as const;

/** `ending` is the CANCEL or the final response with which the server would end the call, in Latin-1. */
export type UnansweredCall = readonly [stage: number, ending: string];

/** The time for which a call stays in each stage. A callee whose 2xx has crossed the CANCEL repeats it until its timeout. */
const lifeMs = [recoveryLimits.ringingMs, transactionLimits.timeoutMs, 0];

/** The headers that a CANCEL repeats from its INVITE (RFC 3261 section 9.1). */
const repeatedHeaders: readonly number[] = [
  HeaderId.route,
  HeaderId.from,
  HeaderId.to,
  HeaderId.callId,
];

/**
 * The calls that ring at a server, or that it has placed and not yet acknowledged, in the shard of its instance. After a
 * provisional response neither side has a timeout (RFC 3261 section 17.1.1.2), so they would ring on after the server's death.
 */
export class UnansweredCalls {
  readonly #table: SharedTable<UnansweredCall>;
  readonly #counters: Counters;
  readonly #stamper: Stamper;

  constructor(tables: Pick<SharedTables, 'define'>, counters: Counters, stamper: Stamper) {
    this.#counters = counters;
    this.#stamper = stamper;
    this.#table = tables.define<UnansweredCall>({
      name: 'unanswered-calls',
      entriesMax: recoveryLimits.callsMax,
      onEvicted: () => counters.count('recovery_limits', 'calls-full'),
      lifeMs: ([stage]) => lifeMs[stage] ?? 0,
      merge: (known, other) => (other.join() > known.join() ? other : known),
    });
  }

  /** Sees each message that a server sends. */
  sentBy(instance: string, message: SipMessage): void {
    const { method, cseqMethod, status } = message;
    if (method === 'ACK')
      return this.#table.merge(instance, keyOf(message), [stages.over, ''], false);
    if (cseqMethod !== 'INVITE' || isChallenge(status)) return;
    if (status >= 200) return this.#table.merge(instance, keyOf(message), [stages.over, '']);
    const ending = message.isRequest ? cancelOf(message) : this.#rejectionAfter(message);
    if (ending === undefined) return;
    if (ending.length > recoveryLimits.dialogBytesMax)
      return this.#counters.count('recovery_limits', 'dialog');
    this.#table.merge(instance, keyOf(message), [stages.ringing, ending], false);
  }

  /** Lists the calls that have been ringing for more than the given time. */
  *ringingAt(instance: string, ageMsMin = -1): Generator<[key: string, ending: string], undefined> {
    for (const [key, [stage, ending]] of this.#table.entriesOf(instance))
      if (stage === stages.ringing && this.#table.ageMs(instance, key) > ageMsMin)
        yield [key, ending];
  }

  has(instance: string): boolean {
    return this.ringingAt(instance).next().done !== true;
  }

  lose(instance: string, key: string): void {
    this.#table.merge(instance, key, [stages.lost, '']);
  }

  /** Whether a callee has answered a call whose server had died. */
  isLost({ instance, answer, isIncoming }: Call): boolean {
    if (isIncoming || this.#table.sizeOf(instance) === 0) return false;
    const callId = Buffer.from(answer.callId).toString('latin1');
    const invite = { callId, fromTag: answer.serverTag, cseqNumber: answer.sequence };
    return this.#table.get(instance, keyOf({ ...invite, isRequest: true }))?.[0] === stages.lost;
  }

  /** Returns undefined for the response of a proxy that record-routes, because its callee may still answer. */
  #rejectionAfter(provisional: SipMessage): string | undefined {
    const { status, callId } = provisional;
    const first = readRouteUri(provisional.header('record-route') ?? '');
    if (status === 100 || !hasDialogStamp(first, callId, this.#stamper)) return undefined;
    return isOfStandIn(provisional) ? undefined : rejectionOf(provisional);
  }
}

/** Returns the 500 that follows a provisional response. It keeps the To tag of that response, if there is one. */
export function rejectionOf(provisional: SipMessage): string {
  const parts = { status: 500, reason: 'Server Lost', toTag: 'lost', headers: [lossReason] };
  return buildResponse(provisional, parts).toString('latin1');
}

/** A server that calls itself has two entries for one INVITE. */
function keyOf(
  message: Pick<SipMessage, 'callId' | 'fromTag' | 'cseqNumber' | 'isRequest'>,
): string {
  return hash64(message.callId, ` ${message.fromTag} ${message.cseqNumber} ${message.isRequest}`);
}

/** Returns undefined for a re-INVITE, and for an INVITE that a proxy forwards. Our branch does not depend on the host in the Via. */
export function cancelOf(invite: SipMessage): string | undefined {
  const { text, toTag, topVia, secondVia, cseqNumber } = invite;
  if (toTag !== undefined || topVia?.branch === undefined || secondVia !== undefined)
    return undefined;
  const repeated: string[] = [];
  for (let line = 0; line < invite.lineCount; line++) {
    if (repeatedHeaders.includes(invite.idOfLine(line)))
      repeated.push(text.slice(invite.lineStart(line), invite.valueEnd(line)));
  }
  return [
    `CANCEL ${text.slice(invite.uriStart, invite.uriEnd)} SIP/2.0`,
    `Via: SIP/2.0/UDP ${standInHosts.server};branch=${topVia.branch}`,
    'Max-Forwards: 70',
    ...repeated,
    `CSeq: ${cseqNumber} CANCEL`,
    lossReason.join(': '),
    'Content-Length: 0\r\n\r\n',
  ].join('\r\n');
}
