import type { SipMessage } from '../../../../protocol/sip/index.ts';
import type { PipelineOptions } from '../../ports.ts';
import type { SipRequest } from '../../request.ts';
import {
  isToCarrier,
  isUnrecorded,
  readDialogTranslations,
  readSenderValues,
} from '../translation/parameters.ts';
import type { Trunk } from '../trunks.ts';
import { withChallenge, type Challenges } from './challenges.ts';

/*
 * Answers a carrier's challenge in place of the server. The answer is a further attempt of the server's transaction, at
 * the same target. The transaction table therefore acknowledges the challenge, retransmits the answer, and directs a
 * CANCEL to it. The server sees the challenge only if the carrier rejects the credentials.
 */

export const challengeStatuses: readonly number[] = [401, 407];

/** Whether the peer answers the challenges to a request. A call that began before the trunk got its credentials has no spare CSeq numbers. */
export function answersChallenges(request: SipRequest, trunk: Trunk | undefined): boolean {
  const { message, translation } = request;
  if (trunk?.credentials === undefined || translation === undefined) return false;
  if (isUnrecorded(request) || message.method === 'BYE') return true;
  return readDialogTranslations(request).some((it) => it.isSpaced && isToCarrier(it, message));
}

/**
 * Whether a response is a challenge that only the ingress peer of its request can answer. If that peer is out of reach, the
 * server would give up its request, even a BYE. A retransmission may bring the challenge to that peer instead
 * (RFC 3261 section 17.2).
 */
export function isChallengeForPeer(response: SipMessage): boolean {
  if (!challengeStatuses.includes(response.status)) return false;
  return (readSenderValues(response)?.sequence ?? '') !== '';
}

/** Returns the challenges that the next attempt answers, or undefined if the response is to be forwarded. */
export function nextChallenges(
  earlier: Challenges | undefined,
  response: SipMessage,
  trunk: Trunk | undefined,
  { counters, accounts }: PipelineOptions,
): Challenges | undefined {
  if (trunk?.credentials === undefined) return undefined;
  const next = withChallenge(earlier ?? [], response, trunk.credentials);
  counters.count('trunk_logins', typeof next === 'string' ? next : 'answered');
  if (typeof next !== 'string') return next;
  accounts?.loginFailed(trunk.name, next);
  return undefined;
}

/** Returns the suffix of our branch for an attempt, because each answer is a new transaction (RFC 3261 section 22.2). */
export function attemptId(id: string, { length }: Challenges): string {
  return `${id.replace(/\.a\d$/u, '')}.a${length}`;
}
