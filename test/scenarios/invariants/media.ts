import { endpointOf } from '../../sim/site/sdp.ts';
import { relayedTo, type SimulatedEngine } from '../../sim/site/simulated-engine.ts';
import type { TextMessage } from '../../sim/site/text-message.ts';
import type { Exchange, Journal, Packet } from '../rig/journal.ts';
import type { Invariant } from './invariant.ts';

/* The guarantees of docs/reference/media.md. The chaos test checks them too, and needs the period of each violation. */

type SdpError = 'not-relayed' | 'differs' | 'wrongly-relayed';

export interface MediaViolation {
  readonly kind: 'no-audio' | `${'offer' | 'answer'}-${SdpError}` | 'session-left';
  readonly text: string;
  readonly callId: string;
  readonly fromMs: number;
  readonly toMs: number;
  /** The engine that has or had the session. */
  readonly engine?: string | undefined;
}

/** The longest time from an engine's reply to a peer until the message reaches a party. */
const transitMs = 50;

type Engines = readonly SimulatedEngine[];

export const mediaInvariants: Invariant = ({ journal, engines }) =>
  [...mediaViolations(journal, engines)].map(({ text }) => text);

/** Checks a site whose calls have ended. */
export function* mediaViolations(journal: Journal, engines: Engines): Iterable<MediaViolation> {
  for (const ofCall of Map.groupBy(journal.exchanges, ({ callId }) => callId).values()) {
    for (const invite of ofCall.filter(({ method }) => method === 'INVITE')) {
      const { sent, copies } = invite;
      const isInternal = [sent, ...copies].every((packet) => packet?.party.role === 'server');
      const violations = isInternal
        ? unchanged(invite)
        : [...ownSideOnly(invite, engines), ...audio(invite, ofCall, engines, journal)];
      for (const violation of [...sameCopies(invite), ...violations])
        yield { ...violation, engine: engineOf(invite, engines) };
    }
  }
  for (const { name: engine, sessions } of engines)
    for (const { callId, createdAtMs: fromMs } of sessions)
      yield {
        kind: 'session-left',
        text: `${engine} still has a session of ${callId}`,
        callId,
        fromMs,
        toMs: Infinity,
        engine,
      };
}

/** Returns the copies of an INVITE and of its 200 that the peers have delivered. */
function delivered({ copies, responses }: Exchange): Packet[] {
  return [...copies, ...responses.filter(({ message }) => message.status === 200)];
}

/** Returns the engine in the offer that was answered. */
function engineOf(invite: Exchange, engines: Engines): string | undefined {
  const offer = invite.copies.find(
    ({ party, isLost }) => !isLost && invite.replyOf(party)?.status === 200,
  );
  return engines.find(({ interfaces }) =>
    Object.values(interfaces).some((it) => offer?.message.body.includes(it)),
  )?.name;
}

function about(
  invite: Exchange,
  { party, message, atMs }: Packet,
  error: SdpError,
): MediaViolation {
  const type = message.status === 0 ? 'offer' : 'answer';
  const text = `${party.name} got ${endpointOf(message.body)} in the ${type} of ${invite.toString()}`;
  return {
    kind: `${type}-${error}`,
    text,
    callId: invite.callId,
    fromMs: (invite.sent ?? invite.copies[0]!).atMs,
    toMs: atMs,
  };
}

/** A party gets the same SDP in each copy of a message, whichever peer has forwarded it, until it has rejected the call and so released its ports. */
function* sameCopies(invite: Exchange): Iterable<MediaViolation> {
  const isInTime = ({ party, atMs }: Packet): boolean =>
    !invite.replies.some((it) => it.party === party && it.message.status >= 300 && it.atMs < atMs);
  const byMessage = Map.groupBy(
    delivered(invite).filter(isInTime),
    ({ party, message }) => `${party.name} ${message.status} ${message.tag('to')}`,
  );
  for (const [first, ...later] of byMessage.values()) {
    const other = later.find(({ message }) => message.body !== first!.message.body);
    if (other === undefined) continue;
    const violation = about(invite, other, 'differs');
    yield {
      ...violation,
      text: `${violation.text}, after another SDP with ${endpointOf(first!.message.body)}`,
    };
  }
}

/** A call between two servers is not anchored. */
function* unchanged(invite: Exchange): Iterable<MediaViolation> {
  const written = [invite.sent!, ...invite.replies].map(({ message }) => message.body);
  for (const packet of delivered(invite))
    if (!written.includes(packet.message.body)) yield about(invite, packet, 'wrongly-relayed');
}

/** An SDP has only the address of an engine's interface on its receiver's side. */
function* ownSideOnly(invite: Exchange, engines: Engines): Iterable<MediaViolation> {
  for (const packet of delivered(invite)) {
    const allowed = engines.map(
      ({ interfaces }) => interfaces[packet.party.role === 'server' ? 'private' : 'public'],
    );
    const addresses = packet.message.body.match(/(?<=IN IP4 )\S+/gu);
    if (addresses?.every((address) => allowed.includes(address)) !== true)
      yield about(invite, packet, 'not-relayed');
  }
}

/** From an answer until the next offer or the BYE, the SDP that each party holds leads to the other party. */
function* audio(
  invite: Exchange,
  ofCall: readonly Exchange[],
  engines: Engines,
  { deadEngines, callLosses }: Journal,
): Iterable<MediaViolation> {
  const { sent, copies, replies, final, callId } = invite;
  if (sent === undefined || final?.message.status !== 200 || final.party !== sent.party) return;
  const recovered = ofCall
    .flatMap((it) => (it.isRecovery ? it.replies : []))
    .flatMap(({ message }) => (message.status === 200 ? dialogOf(message) : []));
  // The dialog of a new server continues the party's dialog.
  const isInDialog = (message: TextMessage): boolean =>
    dialogOf(message) === dialogOf(final.message) ||
    (sent.message.tag('to') !== undefined &&
      [message, final.message].some((it) => recovered.includes(dialogOf(it))));
  const answer = replies.find(({ message }) => message.status === 200 && isInDialog(message))!;
  const offer = copies.find(({ party, isLost }) => party === answer.party && !isLost)!;
  const endMs = Math.min(
    // The scenario that has killed an engine checks the audio that replaces its sessions.
    ...[...deadEngines].flatMap(([name, atMs]) =>
      name === engineOf(invite, engines) ? atMs - 1 : [],
    ),
    // The peers may release the session of a lost call long before their BYE gets through.
    ...callLosses.flatMap(({ instance, atMs, callId: lost = callId }) =>
      lost === callId &&
      atMs > sent.atMs &&
      [sent, answer].some(({ party }) => party.name === instance)
        ? atMs
        : [],
    ),
    ...ofCall.flatMap(({ method, message, sent: written, atMs }) => {
      const isNext = method === 'BYE' || (method === 'INVITE' && atMs > sent.atMs);
      // A peer's own request has passed the engine when a party gets it.
      if (message.standIn !== undefined) return isNext ? atMs - transitMs : [];
      return isNext && written !== undefined && isInDialog(message) ? atMs : [];
    }),
  );
  if (endMs <= final.atMs) return;
  for (const [held, written] of [
    [offer, sent],
    [final, answer],
  ] as const) {
    const toMs = [final.atMs, endMs]
      .filter(Number.isFinite)
      .find(
        (atMs) => relayedTo(engines, held.message.body, atMs) !== endpointOf(written.message.body),
      );
    if (toMs === undefined) continue;
    const text = `at ${Math.round(toMs)} ms, the media of ${held.party.name} does not reach ${written.party.name} after ${invite.toString()}`;
    yield { kind: 'no-audio', text, callId, fromMs: sent.atMs, toMs };
  }
}

function dialogOf(message: TextMessage): string {
  return [message.tag('from'), message.tag('to')].toSorted().join();
}
