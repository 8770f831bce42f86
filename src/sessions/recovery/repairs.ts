import { noDigest } from '../../base/key-digest.ts';
import type { Log } from '../../base/log.ts';
import { dialogOf } from '../../cluster/calls/call-names.ts';
import type { CallTracker } from '../../cluster/calls/call-tracker.ts';
import { legOf, stages } from '../../cluster/calls/legs.ts';
import { RecentNames } from '../../cluster/calls/recent-names.ts';
import type { Presence } from '../../cluster/presence/index.ts';
import { sdpOf } from '../../proxy/media/sdp-body.ts';
import { locateStamped } from '../../cluster/routing/locate.ts';
import { addressOf } from '../../proxy/sip-proxy/addressed.ts';
import { hash64, readRouteUri, tagOf, type SipMessage } from '../../protocol/sip/index.ts';
import { transactionLimits } from '../../protocol/sip/limits.ts';
import { DirectMedia } from './direct-media.ts';
import { formerSdpOf, releaseFormer, returnToFormer } from './former-engine.ts';
import { recoveryLimits } from './limits.ts';
import { sessionOf, type MediaParts } from './media-session.ts';
import { contactOf, otherSide, savedSdp, timerOf } from './messages.ts';
import { canBeOffered, inherited, readAnswer } from './new-leg.ts';
import { successOf, warningOf, type Outcome, type ShownOutcome } from './outcomes.ts';
import { inheritedPoint } from './resume-points.ts';
import { isOutgoing, keyOf, readKey, type Call, type Side, type Task } from './saved-calls.ts';
import type { Responded, StandIn } from './stand-in.ts';
import {
  afterOwnRequest,
  originAfter,
  restartedAt,
  withOrigin,
  type Translation,
} from './translations.ts';

/**
 * The evidence that a call is lost: its server has `crashed` or restarted, the server's host is `silent`, or the server
 * runs and has `ended` the call with a BYE that no peer has received. If the ports of a sidecar server and of its peer are
 * both `closed` to the other hosts, a firewall may be rejecting their packets.
 */
export type Loss = 'crashed' | 'closed' | 'silent' | 'ended';

/** One try of one step of a repair. */
export interface Attempt {
  readonly isFirst: boolean;
  readonly isLast: boolean;
  /** The time since this peer first tried the step. */
  readonly elapsedMs: number;
  /** Whether this peer is still the only one that repairs the call, and the evidence still holds. */
  mayAct(): boolean;
  /** Must be called once. After `retry`, the same step is tried again. */
  end(result: 'done' | 'retry'): void;
}

interface SentOffer {
  readonly sequence: number;
  readonly offeredAtMs: number;
}

export interface RepairParts extends MediaParts {
  readonly standIn: StandIn;
  readonly tracker: Pick<CallTracker, 'of'>;
  readonly presence: Pick<Presence, 'hiddenPeers'>;
  readonly log: Log<'info' | 'warn'>;
  /** For `recovered`, it runs when a server has answered, because only that peer knows both instances. */
  readonly onOutcome: (
    call: Call,
    outcome: ShownOutcome,
    status?: number,
    newInstance?: string,
  ) => void;
  readonly onMoved: (call: Call) => void;
  readonly onCancelled: (instance: string) => void;
}

/** The responses after which a request may succeed later, such as those for a party that has yet to reconnect. */
const passingStatuses: readonly number[] = [408, 430, 480, 482, 491, 500, 503, 504];
/** Those of them that a peer or proxy sends in place of a party that it cannot reach. */
const unreachedStatuses: readonly number[] = [408, 430, 480, 503, 504];

/** The steps that repair one call. Each saves its result, so that the next step can run at any peer. */
export class Repairs {
  readonly directMedia: DirectMedia;
  readonly #parts: RepairParts;
  #restarted: RecentNames | undefined;

  constructor(parts: RepairParts) {
    this.directMedia = new DirectMedia(parts);
    this.#parts = parts;
  }

  /** Offers a lost call to another server, or else decides to hang it up. */
  lost(call: Call, loss: Loss, attempt: Attempt): void {
    const { modeOf, standIn, clock } = this.#parts;
    const isRecoverable = loss !== 'ended' && modeOf(call.answer.pool) === 'recover';
    if (!isRecoverable || !canBeOffered(call) || this.#isLostTooOften(call)) {
      this.#giveUp(call, 'hung-up', loss);
      return attempt.end('done');
    }
    // Each attempt needs another number, even at another peer, or the server would merge them (RFC 3261 section 8.2.2.2).
    const first = 1 + (Math.floor(clock.unixMs() / 100) % (recoveryLimits.sequenceGap / 2));
    const isWanted = (): boolean => this.#unchanged(call) !== undefined && attempt.mayAct();
    const offeredAtMs = clock.now();
    standIn.offerAgain(call, { sequence: first, isWanted }, (response, sequence) => {
      const latest = this.#unchanged(call);
      const mayAct = latest !== undefined && attempt.mayAct();
      const isAnswered = response !== undefined && response.status < 300;
      if (isAnswered && mayAct && this.#takeOver(latest, response, { sequence, offeredAtMs }, loss))
        return attempt.end('done');
      if (isAnswered) standIn.endUnwanted(response);
      if (!mayAct || (!attempt.isLast && isPassing(response))) return attempt.end('retry');
      this.#giveUp(latest, 'declined', loss, response);
      attempt.end('done');
    });
  }

  /** Makes the offer that a call's task asks for. */
  offer(call: Call, task: Task, attempt: Attempt): void {
    const { calls, translations, standIn, clock } = this.#parts;
    const sender = senderOf(task.step);
    const translation = this.#translationOf(call);
    // The entries of a recovery may arrive in any order.
    if (translation === undefined) return attempt.end('retry');
    const numbering = numberingFor(call, task, translation);
    const moved = call.flow === undefined ? {} : { flow: call.flow };
    translations.set(readKey(call.key).party, { ...translation, ...moved, [sender]: numbering });
    // A former owner may have died before the 2xx, whose sender would end the call without an ACK (RFC 3261 section 13.3.1.4).
    if (attempt.isFirst && task.sequence !== undefined)
      standIn.acknowledge(call, sender, task.sequence);
    // If the engine has lost the session since the previous offer, this one opens ports that the other side does not know.
    const isDelayed =
      (task.isLate ?? task.sequence) !== undefined || calls.ageMs(call) > recoveryLimits.retryMs;
    const engine = sessionOf(call, this.#parts)?.engine;
    const hasNewPorts = task.step === 0 || (isDelayed && engine !== undefined);
    calls.update(call.instance, call.key, { task: { ...task, sequence: numbering.own } });
    const isWanted = (): boolean =>
      this.#unchanged(call)?.task?.sequence === numbering.own && attempt.mayAct();
    const responded: Responded = (response, _sequence, relayedSdp) => {
      const latest = this.#unchanged(call);
      if (latest === undefined) return attempt.end('done');
      if (!isWanted()) return attempt.end('retry');
      if (response === undefined || response.status >= 300)
        return this.#failed(latest, task, response, attempt);
      const sdp = sdpOf(response);
      this.#refreshTarget(latest, task, response);
      if (attempt.isFirst && !engine && sdp !== undefined && lacksCandidates(sdp)) {
        const repeated = { ...task, sequence: numbering.own, firstAnswer: savedSdp(sdp) };
        calls.update(call.instance, call.key, { task: repeated });
        return attempt.end('retry');
      }
      const hasMoved = sessionOf(latest, this.#parts)?.engine !== engine;
      this.#saveRelayed(latest, task, relayedSdp);
      this.#accepted(latest, task, sdp, hasNewPorts || hasMoved);
      if (hasMoved) this.#restartOnce(latest, task);
      attempt.end('done');
    };
    const offer = { sequence: numbering.own, isWanted };
    if (task.isReturn)
      standIn.reinviteWith(formerSdpOf(call, clock.unixMs()), call, offer, responded);
    else standIn.reinvite(call, sender, offer, responded);
  }

  /** Ends a call that was ringing when its server died. */
  cancel(instance: string, key: string, ending: string): void {
    const { unanswered, standIn, counters, onCancelled } = this.#parts;
    unanswered.lose(instance, key);
    standIn.endUnanswered(instance, ending);
    counters.count('lost_calls', 'cancelled');
    onCancelled(instance);
  }

  /** Returns a call for a further attempt, with the connection on which its party has registered meanwhile. */
  withNewFlow(call: Call): Call {
    const flow = this.#parts.standIn.newFlowOf(call);
    if (flow === undefined) return call;
    this.#parts.calls.update(call.instance, call.key, { flow });
    return { ...call, flow };
  }

  /** Sends one of the BYEs that a call's end still needs. */
  sendBye(call: Call, receiver: Side, attempt: Attempt): void {
    const { calls, translations, standIn } = this.#parts;
    const { instance, key, isIncoming, answer, byeCount = 0 } = call;
    calls.update(instance, key, { byeCount: byeCount + 1 });
    // A callee repeats its 2xx until it gets the ACK, which the server may not have sent (RFC 3261 section 13.3.1.4).
    if (receiver === 'party' && !isIncoming && this.#isNew(call))
      standIn.acknowledge(call, 'server', answer.sequence);
    standIn.hangUp(call, otherSide[receiver], (response) => {
      if (receiver === 'party') translations.end(readKey(key).party);
      // A carrier charges until it gets its BYE, which is therefore repeated for much longer.
      const mayRepeat =
        receiver === 'party' ? attempt.elapsedMs < recoveryLimits.returnMs : !attempt.isLast;
      if (mayRepeat && isPassing(response)) return attempt.end('retry');
      if (receiver === 'party' && isRefusal(response)) this.#report(call, 'bye-rejected', response);
      const byes = (calls.get(instance, key)?.byes ?? []).filter((side) => side !== receiver);
      if (byes.length > 0) calls.update(instance, key, { byes });
      else calls.end(instance, key);
      attempt.end('done');
    });
  }

  /** Reports a call that has reached its `callDurationMs`, and so is not lost. */
  reachedLimit(call: Call): void {
    this.#parts.counters.count('sip_call_duration', 'ended');
    this.#parts.onOutcome(call, 'max-duration');
  }

  /** Frees the channel of a call that the peers end, and keeps it from being repaired. */
  forget(call: Call): void {
    const { calls, translations } = this.#parts;
    const { party } = readKey(call.key);
    this.#stopCounting(call);
    calls.end(call.instance, call.key);
    if (translations.get(party)?.serverTag === call.answer.serverTag) translations.end(party);
  }

  /** Whether a request for a call's server would go there. Otherwise it is rejected, or fails over to a replica or proxy. */
  isRouted({ instance }: Call): boolean {
    return locateStamped({ bekey: noDigest, beroute: instance }, this.#parts.view()) !== undefined;
  }

  /** Whether another server has the call now. That happens if two sides of a partition have both recovered it. */
  isReplaced({ key, answer }: Call): boolean {
    const { party, generation } = readKey(key);
    const translation = this.#parts.translations.get(party);
    if (translation === undefined || translation.generation < generation) return false;
    return translation.generation > generation || translation.serverTag !== answer.serverTag;
  }

  /** Ends a leg that {@link isReplaced}. The party may have got its SDP last, and so gets that of the other leg again. */
  giveWay({ instance, key }: Call, attempt: Attempt): void {
    const { calls, translations } = this.#parts;
    const { party, generation } = readKey(key);
    const winner = translations.get(party)!;
    const task = { cause: 'server', step: recoveryLimits.offersMax - 1 } as const;
    if (winner.generation === generation)
      calls.update(winner.stamp.beroute, keyOf(party, winner), { task });
    calls.update(instance, key, { byes: ['server'] });
    attempt.end('done');
  }

  /** The call itself may crash its servers, or they may wrongly deny it. */
  #isLostTooOften(call: Call): boolean {
    if (this.#recentRecoveriesOf(call) < recoveryLimits.recoveriesMax) return false;
    this.#parts.counters.count('recovery_limits', 'recoveries');
    return true;
  }

  #recentRecoveriesOf({ answer: { unixMs, recoveries = 0 } }: Call): number {
    return this.#parts.clock.unixMs() - unixMs < recoveryLimits.stableMs ? recoveries : 0;
  }

  /** Returns the latest state of a call, unless it has ended meanwhile. */
  #unchanged({ instance, key }: Call): Call | undefined {
    const call = this.#parts.calls.get(instance, key);
    return call === undefined || call.byes !== undefined || this.isReplaced(call)
      ? undefined
      : call;
  }

  #translationOf({ instance, key, answer }: Call): Translation | undefined {
    const { party, generation } = readKey(key);
    const known = this.#parts.translations.get(party);
    if (known !== undefined || generation > 0)
      return known?.generation === generation ? known : undefined;
    const { serverTag, routes } = answer;
    const stamp = { bekey: readRouteUri(routes[0]!)?.bekey ?? noDigest, beroute: instance };
    return { generation, stamp, shownTag: serverTag, serverTag, formerTags: [] };
  }

  /** Hands a call over to the server that has answered it again. Returns false if the 2xx cannot serve for that. */
  #takeOver(call: Call, response: SipMessage, offer: SentOffer, loss: Loss): boolean {
    const { sequence, offeredAtMs } = offer;
    const { calls, translations, clock, opaqueNames } = this.#parts;
    const [before, accepted] = [this.#translationOf(call), readAnswer(response, call, opaqueNames)];
    if (before === undefined || accepted === undefined) return false;
    const { stamp, routes, serverTag, contact, sdp } = accepted;
    const origin = originAfter(call.serverSdp, sdp);
    const generation = before.generation + 1;
    const { party } = readKey(call.key);
    translations.set(party, {
      ...{ generation, stamp, shownTag: before.shownTag, serverTag },
      formerTags: [...before.formerTags.slice(-3), before.serverTag],
      ...{ contact, ...origin, party: restartedAt(sequence) },
      server: restartedAt(afterOwnRequest(before.server, call.serverSequence).own),
    });
    const { unixMs, firstUnixMs = unixMs } = call.answer;
    const recoveries = this.#recentRecoveriesOf(call) + 1;
    const times = { unixMs: Math.round(clock.unixMs()), firstUnixMs, recoveries };
    const key = keyOf(party, { generation, serverTag });
    const isLate = clock.now() - offeredAtMs > recoveryLimits.engineRestartMs;
    const direction = isOutgoing(call) && ({ wasOutgoing: true } as const);
    if (call.resume !== undefined) calls.merge(stamp.beroute, key, inheritedPoint(call, serverTag));
    calls.update(stamp.beroute, key, {
      ...inherited(call),
      answerSent: { ...call.answer, ...times, ...direction, serverTag, routes },
      serverContact: contact,
      ...(sdp !== undefined && { serverSdp: savedSdp(withOrigin(sdp, origin)) }),
      timer: timerOf(response, 'server'),
      task: { cause: 'server', step: 1, ...(isLate && { isLate }) },
    });
    this.#parts.onOutcome(call, successOf(call, 'server', this.#parts), undefined, stamp.beroute);
    this.#stopCounting(call);
    if (isOutgoing(call)) this.#countOnTrunk(call, stamp.beroute, serverTag);
    if (mayReturn(loss)) calls.update(call.instance, call.key, { byes: ['server'] });
    else calls.end(call.instance, call.key);
    return true;
  }

  /** The Contact of a 2xx to a re-INVITE replaces the remote target (RFC 3261 section 12.2.1.2). */
  #refreshTarget({ instance, key }: Call, { step }: Task, response: SipMessage): void {
    const [responder, contact] = [otherSide[senderOf(step)], contactOf(response)];
    if (contact !== undefined)
      this.#parts.calls.update(instance, key, { [`${responder}Contact`]: contact });
  }

  /** The engine's version of the party's answer has the ports to which the server sends now. */
  #saveRelayed(call: Call, { step }: Task, sdp = ''): void {
    if (step === 1 && sessionOf(call, this.#parts) !== undefined)
      this.#parts.calls.update(call.instance, call.key, { relayedSdp: savedSdp(sdp) });
  }

  /** An answer that differs from its sender's former SDP must reach the other side too. */
  #accepted(
    call: Call,
    { cause, step, isReturn }: Task,
    written: string | undefined,
    hasNewPorts: boolean,
  ): void {
    const responder = otherSide[senderOf(step)];
    const translation = responder === 'server' ? this.#translationOf(call) : undefined;
    const sdp = written && savedSdp(withOrigin(written, translation ?? {}));
    const hasChanged =
      Boolean(sdp) && withoutOrigin(sdp) !== withoutOrigin(call[`${responder}Sdp`]);
    const goesOn = !isReturn && (hasNewPorts || hasChanged) && step + 1 < recoveryLimits.offersMax;
    this.#parts.calls.update(call.instance, call.key, {
      ...(sdp !== undefined && { [`${responder}Sdp`]: sdp }),
      task: goesOn ? { cause, step: step + 1 } : null,
    });
    if (step === 1) this.#succeeded(call, cause);
  }

  #succeeded(call: Call, cause: Task['cause']): void {
    const outcome = successOf(call, cause, this.#parts);
    if (cause === 'server') return this.#count(call, outcome);
    releaseFormer(call, this.#parts);
    this.#report(call, outcome);
    this.#parts.onMoved(call);
  }

  #failed(call: Call, task: Task, response: SipMessage | undefined, attempt: Attempt): void {
    // The server is at the new engine already, so a call that still worked would be silent for a further timeout.
    const isSplit = task.cause === 'engine' && task.step === 1 && Boolean(call.leaving);
    const isLast = attempt.isLast || (isSplit && (response?.status ?? 408) === 408);
    const isRepeated = !isLast && this.#mayPass(call, task, response);
    if (!isRepeated) this.#rejected(call, task, response);
    else if (response?.status === 481) this.#restartMove(call, task);
    attempt.end(isRepeated ? 'retry' : 'done');
  }

  /** In a live call, a 481 may come from a caller that still awaits the 2xx, or from another server after a failover. */
  #mayPass(call: Call, task: Task, response: SipMessage | undefined): boolean {
    if (response?.status !== 481) return isPassing(response);
    if (joinsNewServer(task)) return this.#hasServerAsParty(call);
    return this.#isNew(call) || !this.isRouted(call);
  }

  /** Such a party may have died too, and knows the call again once its own leg has been recovered. */
  #hasServerAsParty({ partyContact = '' }: Call): boolean {
    const { applications, departed } = this.#parts.view();
    const uri = readRouteUri(partyContact);
    return [applications, departed].some((servers) => uri && servers.has(addressOf(uri)));
  }

  /** The server needs new ports if the next engine has failed too, or if the 481 of a caller that awaits the first 2xx has released them. */
  #restartMove(call: Call, { cause }: Task): void {
    if (cause === 'engine')
      this.#parts.calls.update(call.instance, call.key, { task: { cause, step: 0 } });
  }

  /** A move restarts only once, because engines that fail in turn would keep it going for ever. */
  #restartOnce(call: Call, task: Task): void {
    const nowMs = this.#parts.clock.now();
    if (task.step === 0) return;
    const restarted = (this.#restarted ??= new RecentNames(
      recoveryLimits.callsMax,
      recoveryLimits.moveAgainMs,
    ));
    if (!restarted.has(nowMs, call.key)) this.#restartMove(call, task);
    restarted.add(nowMs, call.key);
  }

  /** Whether the first 2xx of a call may still be retransmitted. */
  #isNew({ answer }: Call): boolean {
    return this.#parts.clock.unixMs() - answer.unixMs < transactionLimits.timeoutMs;
  }

  #rejected(call: Call, task: Task, response: SipMessage | undefined): void {
    if (joinsNewServer(task) && task.firstAnswer !== undefined && this.#keepsDialog(response))
      return this.#accepted(call, task, task.firstAnswer, false);
    if (joinsNewServer(task)) return this.#drop(call, 'unreachable', true, response);
    const isOver = response?.status === 481 && !this.#mayPass(call, task, response);
    const next = isOver ? null : returnToFormer(call, task, this.#parts);
    this.#parts.calls.update(call.instance, call.key, {
      task: next,
      ...(call.leaving && !next && { leaving: null }),
    });
    if (isOver) this.#stopCounting(call);
    if (task.step <= 1) this.#report(call, 'not-moved', response);
  }

  /**
   * A rejected re-INVITE leaves its session as it was, unless the party is gone (RFC 3261 section 14.1). A party that
   * cannot be reached may only be connected to a peer beyond a partition.
   */
  #keepsDialog(response: SipMessage | undefined): boolean {
    const status = response?.status ?? 408;
    if (!unreachedStatuses.includes(status)) return status !== 481;
    return this.#parts.presence.hiddenPeers().length > 0;
  }

  #giveUp(call: Call, outcome: Outcome, loss: Loss, response?: SipMessage): void {
    const partners = loss === 'ended' ? [] : this.directMedia.partnersOf(call);
    const goesOn = this.directMedia.goesOn({ ...call, partners });
    if (goesOn) this.#parts.calls.update(call.instance, call.key, { partners });
    this.#drop(call, goesOn ? 'left' : outcome, mayReturn(loss), response);
  }

  #countOnTrunk(call: Call, instance: string, serverTag: string): void {
    const trunk = this.#parts.standIn.trunkOf(call);
    if (trunk === undefined) return;
    const leg = legOf('o', hash64(serverTag), stages.trying) + trunk;
    this.#parts.tracker.of(instance).addTrunkLeg(readKey(call.key).name, leg, true);
  }

  #drop(call: Call, outcome: Outcome, mayServerHaveIt: boolean, response?: SipMessage): void {
    const byes: Side[] = mayServerHaveIt ? ['party', 'server'] : ['party'];
    this.#parts.calls.update(call.instance, call.key, { byes });
    this.#stopCounting(call);
    this.#report(call, outcome, response);
  }

  #stopCounting({ instance, key, answer }: Call): void {
    const dialog = dialogOf({ fromTag: tagOf(answer.remote), toTag: answer.serverTag });
    this.#parts.tracker.of(instance).ended(readKey(key).name, dialog);
  }

  #report(call: Call, outcome: Outcome, response?: SipMessage): void {
    this.#parts.onOutcome(call, outcome, response?.status);
    this.#count(call, outcome, response?.status);
  }

  #count({ instance, answer }: Call, outcome: Outcome, status?: number): void {
    const { counters, log } = this.#parts;
    counters.count('lost_calls', outcome);
    const message = warningOf(outcome, status);
    if (message !== undefined) log.warn({ instance, callId: answer.callId, status }, message);
  }
}

/** Whether a server may still have the calls that it has lost, so that it needs a BYE for each if it returns. */
function mayReturn(loss: Loss): boolean {
  return loss === 'silent' || loss === 'closed';
}

function senderOf(step: number): Side {
  return step % 2 === 0 ? 'party' : 'server';
}

/**
 * A new server may have sent a re-INVITE that this peer does not know yet. A new offset would give its ACK another number,
 * so the first offer takes the number that the takeover has reserved.
 */
function numberingFor(
  call: Call,
  task: Task,
  translation: Translation,
): ReturnType<typeof afterOwnRequest> {
  const sender = senderOf(task.step);
  const isFirst = joinsNewServer(task) && (task.sequence ?? call.serverSequence) === undefined;
  const reserved = isFirst ? translation.server : undefined;
  return reserved ?? afterOwnRequest(translation[sender], call[`${sender}Sequence`]);
}

export function isPassing(response: SipMessage | undefined): boolean {
  return passingStatuses.includes(response?.status ?? 408);
}

/** Whether an offer is the one that connects the party to a new server. Every other offer is made in a live call. */
function joinsNewServer({ cause, step }: Task): boolean {
  return cause === 'server' && step === 1;
}

/** Whether the response to a BYE shows that its receiver still has the call. */
export function isRefusal(response: SipMessage | undefined): boolean {
  return [401, 403, 407].includes(response?.status ?? 0);
}

/** JsSIP answers an ICE restart before it has gathered candidates. A server needs them, and a second offer brings them. */
function lacksCandidates(sdp: string): boolean {
  return /^a=ice-ufrag:/mu.test(sdp) && !/^a=candidate:/mu.test(sdp);
}

function withoutOrigin(sdp = ''): string {
  return sdp.replace(/^o=.*/mu, '');
}
