import type { MediaSettings } from './engines.ts';
import { commonFlags, offerFlags } from './flags.ts';
import { bytesOf, listOf, textOf, type Dictionary } from './ng-codec.ts';
import {
  engineTag,
  labelText,
  otherSide,
  type Label,
  type Session,
  type SessionState,
  type Side,
} from './session.ts';

/** An SDP on its way through a session. */
export interface Description {
  readonly type: 'offer' | 'answer';
  readonly callId: string;
  readonly session: Session;
  readonly sdp: string;
  readonly from: Side;
  readonly label: Label;
  readonly cookie: string;
  /** Whether the receiver may have had an earlier SDP. */
  readonly isLater: boolean;
}

/**
 * Builds the command `offer` or `answer`. In both, `from-tag` names the party that has made the offer.
 * @param state the session at its engine, unless the command creates it
 */
export function commandOf(
  description: Description,
  state: SessionState | undefined,
  { interfaces, followSource }: MediaSettings,
  unixMs: number,
): Dictionary {
  const { type, callId, session, from, label, isLater } = description;
  const to = otherSide[from];
  const [senderTag, receiverTag] = [engineTag(session, from), engineTag(session, to)];
  const sdp = isLater ? withLaterVersion(description.sdp, unixMs) : description.sdp;
  const common = { command: type, 'call-id': bytesOf(callId), label: labelText(label) };
  if (type === 'answer')
    return {
      ...common,
      ...commonFlags(followSource),
      'from-tag': receiverTag,
      'to-tag': senderTag,
      sdp: bytesOf(sdp),
    };
  const isUnanswered = state?.labels[to].party === '';
  const flags = offerFlags(
    session[to],
    session.isV6[to],
    state === undefined || isUnanswered ? [] : state.medias[to],
    followSource,
  );
  const hidden = state !== undefined && isLater ? withHiddenDirections(sdp) : sdp;
  return {
    ...common,
    ...flags,
    ...(hidden !== sdp && { flags: [...listOf(flags['flags']), 'original-sendrecv'] }),
    'from-tag': senderTag,
    // An engine that has not learned this tag yet would open a further branch for it.
    'to-tag': isUnanswered ? undefined : receiverTag,
    sdp: bytesOf(session[to] === 'webrtc' ? withStreamIds(hidden) : hidden),
    direction: interfaces && [interfaces[from], interfaces[to]],
  };
}

/** Returns the SDP in the reply to such a command, or an empty string after an error. */
export function sdpIn(reply: Dictionary): string {
  return textOf(reply['sdp']).replaceAll(/^a=x-offered-/gmu, 'a=');
}

/**
 * A rejected offer must leave the session as it was (RFC 3261 section 14.1), but the engine would stop the media as soon as it
 * saw a hold. It therefore learns the direction only from the answer.
 */
function withHiddenDirections(sdp: string): string {
  return sdp.replaceAll(/^a=(?=(?:sendonly|recvonly|inactive)$)/gmu, 'a=x-offered-');
}

/**
 * A browser rejects an offer that changes the `a=mid` of a stream, and a new engine does not know the former ones. Browsers
 * number their streams from 0 and the engine from 1, so the peer numbers them as a browser does.
 */
function withStreamIds(sdp: string): string {
  if (/^a=mid:/mu.test(sdp)) return sdp;
  let index = 0;
  return sdp.replaceAll(
    /^m=.*\r?\n(?:[icbk]=.*\r?\n)*/gmu,
    (head) => `${head}a=mid:${index++}\r\n`,
  );
}

/**
 * An engine counts the versions from the first SDP that it sees. After a move, that version must exceed those of the former
 * engine, or the receiver would ignore the new address (RFC 3264 section 8). The clock supplies a step that grows with each move.
 */
function withLaterVersion(sdp: string, unixMs: number): string {
  const step = BigInt(Math.floor(unixMs / 1_000) % 2 ** 24);
  return sdp.replace(
    /^(o=\S+ \S+ )(\d{1,19}) /mu,
    (_, before: string, version: string) => `${before}${BigInt(version) + step} `,
  );
}
