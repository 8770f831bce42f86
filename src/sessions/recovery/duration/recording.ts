import { moduleFlow } from '../../../proxy/sip-proxy/module-flow.ts';
import { ownCauseOf } from '../../../proxy/sip-proxy/own-response.ts';
import type { PipelineOptions } from '../../../proxy/sip-proxy/ports.ts';
import { callName } from '../../../cluster/calls/call-names.ts';
import type { TrunkDirection } from '../../../cluster/calls/trunk-legs.ts';
import { hashedShardOf } from '../../../cluster/tables/index.ts';
import { dialsEmergency } from '../../../proxy/sip-proxy/emergency-call.ts';
import { mayHaveFarEnd, readFarEnd } from '../../../proxy/sip-proxy/flows/far-end.ts';
import type { SipRequest } from '../../../proxy/sip-proxy/request.ts';
import { isExempt } from '../../../proxy/sip-proxy/trunks/limits/limit-stage.ts';
import { hash64, type SipMessage, type Via } from '../../../protocol/sip/index.ts';
import { contactOf, isAtLimit, standInOf } from '../messages.ts';
import { partyKey, type Side } from '../saved-calls.ts';
import { dialogIn, isTargetRefresh, tagsOf } from '../saving.ts';
import { recoveryLimits } from '../limits.ts';
import { limitsOf } from '../../../proxy/sip-proxy/trunks/limits/settings.ts';
import { timedTrunkOf } from '../../../proxy/sip-proxy/trunks/limits/timed-trunk.ts';
import { mergeTimed, type TimedCall, type TimedTables } from './timed-calls.ts';

/** Records the messages of the calls on trunks with `callDurationMs`. timed-calls.ts has the overview. */
export class Recording {
  readonly #tables: TimedTables;
  readonly #options: PipelineOptions;
  readonly #unixMs: () => number;

  constructor(tables: TimedTables, options: PipelineOptions, unixMs: () => number) {
    this.#tables = tables;
    this.#options = options;
    this.#unixMs = unixMs;
  }

  /** Takes each attempt to send a request to a server or to a trunk. */
  request(request: SipRequest, sender: Side, trunk = ''): void {
    const { message, isStandIn, movedTo } = request;
    // The BYE for the former server of a recovered call does not end the call.
    if (isStandIn && (sender === 'party' || message.method !== 'BYE')) return;
    if (message.toTag !== undefined) return this.inDialog(message, sender, trunk, movedTo);
    const timed =
      trunk === '' && sender === 'server' ? timedTrunkOf(request, this.#options)?.name : trunk;
    if (timed && message.method === 'INVITE')
      this.#invite(request, timed, sender === 'party' ? 'incoming' : 'outgoing');
  }

  #invite(request: SipRequest, trunk: string, direction: TrunkDirection): void {
    const { message } = request;
    const limitMs = this.limitOf(trunk, direction);
    if (limitMs === undefined) return;
    // An incoming call to 112 may be meant for an extension, but to end a real emergency call would be far worse.
    if (dialsEmergency(request) || isExempt(request, direction, this.#options)) return;
    const invite = { trunk, direction, limitMs, contact: contactOf(message) ?? '' } as const;
    this.#tables.invites.set(shardOf(message), inviteKeyOf(message, message.topVia, trunk), invite);
  }

  inDialog(request: SipMessage, sender: Side, trunk = '', flow?: string): void {
    const { method, cseqNumber } = request;
    if (method === 'ACK' || method === 'CANCEL') return;
    if ((trunk === '' && !mayHaveFarEnd(request)) || isAtLimit(request)) return;
    const tags = [tagsOf(request, sender).party, ''];
    const trunks = request.headers('route').map((it) => this.#trunkIn(it, request, tags));
    if (![trunk, ...trunks].some((it) => this.#isTimed(it))) return;
    // A carrier that misses a server's BYE goes on charging, so only its response counts. The peers repeat their own BYE.
    const hasLeft =
      method === 'BYE' && (sender === 'party' || standInOf(request.topVia) !== undefined);
    this.#save(request, sender, {
      [`${sender}Sequence`]: [cseqNumber, 0, cseqNumber],
      ...(hasLeft && { [`${sender}Left`]: [cseqNumber, 0, true] }),
      ...(flow !== undefined && { flow: [0, Math.round(this.#unixMs()), flow] }),
    });
  }

  /** Takes a verified response that still has our Via. */
  response(instance: string, response: SipMessage, sender: Side): void {
    const { status, cseqMethod, cseqNumber, secondVia } = response;
    if (cseqMethod !== 'INVITE' || status < 200 || status >= 300 || !mayHaveFarEnd(response))
      return;
    const dialog = dialogIn(response, sender);
    const tags = [tagsOf(response, sender).party, ...(sender === 'party' ? [''] : [])];
    const trunks = dialog.routes.map((it) => this.#trunkIn(it, response, tags));
    const at = trunks.findIndex((it) => it !== undefined);
    if (!this.#isTimed(trunks[at])) return;
    if (Object.values(dialog).join().length > recoveryLimits.headerBytesMax)
      return this.#options.counters.count('sip_call_duration', 'too-large');
    const answer = {
      ...{ ...dialog, instance, inviteKey: inviteKeyOf(response, secondVia, trunks[at]!) },
      ...{ routes: dialog.routes.slice(at), innerRoutes: dialog.routes.slice(0, at).reverse() },
    };
    const direction = sender === 'server' ? 'incoming' : 'outgoing';
    this.#save(response, sender, { [direction]: [-cseqNumber, 0, answer] });
  }

  /** Takes the response to a BYE. A 481 ends the dialog too (RFC 3261 section 15.1.1). */
  responded(response: SipMessage, via: Via, flow: string, isForServer: boolean): void {
    const { status, cseqMethod, cseqNumber } = response;
    if (status < (isForServer ? 200 : 300) || cseqMethod !== 'BYE') return;
    // A client could copy the host of a peer's own BYE, but not its flow.
    const isOwn = flow === moduleFlow && standInOf(via) !== undefined;
    if (isOwn || ownCauseOf(response) !== undefined) return;
    // The response does not show its trunk. A fact for an unknown dialog has no effect.
    const hasEnded = status < 300 || status === 481;
    if (hasEnded && isForServer)
      this.#save(response, 'party', { serverLeft: [cseqNumber, 1, true] });
    // A caller must not lift the limit with a BYE that it has made invalid.
    if (!hasEnded && status !== 408)
      this.#save(response, 'server', { partyLeft: [cseqNumber, 1, false] });
  }

  limitOf(trunk: string | undefined, direction: TrunkDirection): number | undefined {
    const { trunks } = this.#options;
    return limitsOf(trunks?.named(trunk), direction).callDurationMs;
  }

  #isTimed(trunk: string | undefined): boolean {
    return (this.limitOf(trunk, 'incoming') ?? this.limitOf(trunk, 'outgoing')) !== undefined;
  }

  #trunkIn(route: string, { callId }: SipMessage, tags: readonly string[]): string | undefined {
    const { stamper } = this.#options;
    const [farEnd] = tags.flatMap((tag) => readFarEnd(route, { callId, tag }, stamper) ?? []);
    return farEnd?.trunk ?? farEnd?.border;
  }

  #save(message: SipMessage, sender: Side, facts: TimedCall): void {
    const { party, server } = tagsOf(message, sender);
    const contact = isTargetRefresh(message) ? contactOf(message) : undefined;
    const target = contact
      ? { [`${sender}Contact`]: [0, Math.round(this.#unixMs()), contact] }
      : {};
    const key = `${partyKey(message, party)}0-${hash64(server)}`;
    this.#tables.dialogs.merge(shardOf(message), key, mergeTimed(target, facts));
  }
}

function shardOf({ callId }: SipMessage): string {
  return hashedShardOf(callName(callId));
}

/** The branch keeps an emergency call apart from other INVITEs with its Call-ID. */
function inviteKeyOf(
  { callId, cseqNumber }: SipMessage,
  via: Via | undefined,
  trunk: string,
): string {
  return callName(callId) + hash64(`${via?.branch} ${cseqNumber} ${trunk}`);
}
