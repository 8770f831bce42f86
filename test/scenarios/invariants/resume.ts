import type { TextMessage } from '../../sim/site/text-message.ts';
import type { Exchange, Journal } from '../rig/journal.ts';
import { userOf } from '../rig/numbers.ts';
import type { Evidence, Finding } from './invariant.ts';

/* The guarantees of resume points. The chaos test checks them too. A point is compared as `DESTINATION/VALUE` or `none`. */

/** The points at which the call of a server's dialog may go on. */
export interface ValidPoints {
  readonly points: readonly string[];
  /** The latest NOTIFY that a peer has acknowledged in that dialog. */
  readonly acknowledged: Exchange | undefined;
}

/** Returns the point that a NOTIFY sets, and its routing key, which no offer shows. */
export function pointSetBy({ message }: Exchange): { point: string; key: string } {
  const [destination = '', key = '', value] = message.first('x-sailring-resume').split('/');
  return { point: value === undefined ? destination : `${destination}/${value}`, key };
}

export function pointOfferedBy(invite: TextMessage): string {
  const [, value] = invite.first('x-sailring-recovered').split(';resume=');
  return value === undefined ? 'none' : `${userOf(invite.uri)}/${value}`;
}

/**
 * Returns the latest acknowledged point of the dialog that a server had at a certain time, and each later point, whose
 * response may have been lost. A recovered dialog begins with the point at which it was offered.
 */
export function validPoints(
  ofCall: readonly Exchange[],
  server: string,
  atMs: number,
): ValidPoints {
  const earlier = ofCall.filter((it) => it.atMs < atMs);
  const isAnsweredThere = ({ replies }: Exchange): boolean =>
    replies.some(({ party, message }) => party.name === server && message.status === 200);
  const offer = earlier.findLast((it) => it.isRecovery && isAnsweredThere(it));
  const notifies = earlier.filter(
    (it) => it.setsResumePoint && it.sent!.party.name === server && it.atMs >= (offer?.atMs ?? 0),
  );
  const latest = notifies.findLastIndex(
    ({ final }) => final?.message.status === 200 && final.atMs < atMs,
  );
  const first = offer === undefined ? 'none' : pointOfferedBy(offer.message);
  const points = [first, ...notifies.map((it) => pointSetBy(it).point)];
  return { points: points.slice(latest + 1), acknowledged: notifies[latest] };
}

/** A call is offered only at its latest point, because an earlier one may grant more. */
export function* wrongOffers(
  journal: Journal,
): Iterable<ValidPoints & { text: string; server: string; offer: Exchange }> {
  for (const ofCall of Map.groupBy(journal.exchanges, ({ callId }) => callId).values()) {
    for (const offer of ofCall.filter(({ isRecovery }) => isRecovery)) {
      const [server = ''] = offer.message.first('x-sailring-recovered').split(';');
      const valid = validPoints(ofCall, server, offer.atMs);
      const point = pointOfferedBy(offer.message);
      if (valid.points.includes(point)) continue;
      const text = `${offer.callId} of ${server} was offered at ${point} instead of ${valid.points.join(' or ')}`;
      yield { ...valid, text, server, offer };
    }
  }
}

/** No party receives the header, or the NOTIFY that has carried it. */
export function* leakedPoints(journal: Journal): Iterable<Finding> {
  for (const exchange of journal.exchanges) {
    for (const { party, message } of [...exchange.copies, ...exchange.responses]) {
      const hasHeader = message.all('x-sailring-resume').length > 0;
      if (hasHeader || message.first('event') === 'sailring')
        yield [`${party.name} got the resume point in ${exchange.toString()}`, exchange.callId];
    }
  }
}

/** Only servers get the INVITE of a recovery, so no phone rings twice and no carrier charges twice. */
export function* redialledCalls(journal: Journal): Iterable<Finding> {
  for (const { method, message, receivers, callId } of journal.exchanges) {
    if (method !== 'INVITE' || message.standIn === undefined || message.tag('to')) continue;
    for (const { role, name } of receivers)
      if (role !== 'server') yield [`a peer has dialled ${name} again in ${callId}`, callId];
  }
}

export function* resumeInvariants({ journal }: Evidence): Iterable<string> {
  for (const [text] of [...leakedPoints(journal), ...redialledCalls(journal)]) yield text;
  for (const { text } of wrongOffers(journal)) yield text;
}
