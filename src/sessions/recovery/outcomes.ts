import { readTransport, transportIn } from '../../proxy/media/transport.ts';
import { sessionOf, type MediaParts } from './media-session.ts';
import type { Call, Task } from './saved-calls.ts';

/**
 * The results that are counted and shown. A call that is `declined` or `unreachable` is hung up, one that is `cancelled` was
 * still ringing, and one that is `left` does not need its server for audio. See {@link successOf} for `unverified`.
 */
export type Outcome =
  | (typeof basicOutcomes)[number]
  | 'cancelled'
  | 'left'
  | 'unverified'
  | 'bye-rejected';

/** A call that has reached its `callDurationMs` is reported in the same way, but is no lost call. */
export type ShownOutcome = Outcome | 'max-duration';

/** The outcomes that a report has in `repairs`. The others are in `furtherRepairs`. */
export const basicOutcomes = [
  'recovered',
  'hung-up',
  'declined',
  'unreachable',
  'moved',
  'not-moved',
] as const;

const warnings: Partial<Record<Outcome, string>> = {
  declined:
    'a lost call is hung up, because no server has accepted it again; if that is not intended, let your servers admit INVITEs with X-Sailring-Recovered',
  unreachable:
    'a call is hung up, because one of its parties has not accepted the re-INVITE that would have repaired it',
  'not-moved':
    'a call stays at its media engine and may have no audio, because one of its parties has not accepted the re-INVITE with the new one',
  unverified:
    'a call with SRTP goes on, but may be silent in one direction, because its keys and rollover counters are lost; only a media engine that survives keeps them',
  'bye-rejected':
    'the party of a lost call has rejected its BYE, so a carrier may go on charging for the call',
};

/** Returns the warning for an outcome, if it needs one. */
export function warningOf(outcome: Outcome, status?: number): string | undefined {
  const isChallenged = outcome !== 'declined' && (status === 401 || status === 407);
  const advice = isChallenged
    ? '; it wants a password, so check the "credentials" of its trunk'
    : '';
  return warnings[outcome]?.concat(advice);
}

/**
 * Returns the outcome of a repair that both sides have accepted. With SRTP, a new receiver lacks the sender's rollover
 * counter (RFC 3711 section 3.3.1), and some phones ignore a new key. Nothing in the signalling shows either.
 */
export function successOf(call: Call, cause: Task['cause'], parts: MediaParts): Outcome {
  const [atParty, atServer] = [usesSdes(call.partySdp), usesSdes(call.serverSdp)];
  if (cause === 'engine') return atParty || atServer ? 'unverified' : 'moved';
  const isAnchored = sessionOf(call, parts) !== undefined;
  return atServer && (atParty || isAnchored) ? 'unverified' : 'recovered';
}

function usesSdes(sdp = ''): boolean {
  return readTransport(transportIn(sdp) ?? '').keys === 'sdes';
}
