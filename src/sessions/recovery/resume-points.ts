import type { KeyDigest } from '../../base/key-digest.ts';
import type { Log } from '../../base/log.ts';
import { own } from '../../base/own-text.ts';
import { digestInPool, digestOfCall } from '../../protocol/ring/index.ts';
import { digestOf } from '../../cluster/routing/routing-key.ts';
import type { SipEvents } from '../../proxy/sip-proxy/events.ts';
import { isResumeNotify, resumeHeader } from '../../proxy/sip-proxy/rewrite/trusted-headers.ts';
import type { SipStage, Verdict } from '../../proxy/sip-proxy/stage.ts';
import { hash64, type SipMessage } from '../../protocol/sip/index.ts';
import { recoveryLimits } from './limits.ts';
import type { RecoveryParts } from './parts.ts';
import {
  keyOf,
  partyKey,
  type Call,
  type Resumption,
  type ResumePoint,
  type SavedCall,
} from './saved-calls.ts';

/* A server says where one of its calls goes on after its death, in a NOTIFY that ends at the first peer. */

/** `DESTINATION/KEY/VALUE`. The destination becomes the user of a URI, and the value a token (RFC 3261 section 25.1). */
const pointPattern = /^((?:[\w.!~*'+-]|%[\dA-Fa-f]{2})+)(?:\/([^/]*)(?:\/([\w.!%*+`'~-]*))?)?$/u;

const accepted: Verdict = {
  kind: 'answer',
  answer: { status: 200, reason: 'OK', cause: 'resume-point' },
};

const invalid: Verdict = {
  kind: 'answer',
  answer: { status: 400, reason: 'Invalid Resume Point', cause: 'bad-resume-point' },
};

const invalidMessage = `a server has sent an invalid ${resumeHeader}, so its call will not be recovered; write "none" or DESTINATION/KEY/VALUE in at most ${recoveryLimits.resumeBytesMax} bytes, and percent-encode special characters; a point in the body counts only once all peers are upgraded`;

/** Reads the value of the header. */
export function readResumePoint(text: string): Resumption['point'] {
  if (text.toLowerCase() === 'none') return 'none';
  if (Buffer.byteLength(text) > recoveryLimits.resumeBytesMax) return 'invalid';
  const [, destination, key = '', value = ''] = pointPattern.exec(own(text)) ?? [];
  if (destination === undefined) return 'invalid';
  try {
    return { destination, value, ...(key !== '' && { digest: digestOf(decodeURIComponent(key)) }) };
  } catch {
    return 'invalid';
  }
}

/** Reads the point from the header, or else from the body, because FreeSWITCH cannot add a header to a NOTIFY. */
function pointIn(notify: SipMessage): Resumption['point'] {
  const body = notify.body.toString().trim();
  const [text = body, ...others] = notify.headers(resumeHeader);
  // A party may get its server to add headers to a NOTIFY, but not to omit its own.
  const isAmbiguous = others.length > 0 || notify.headers('event').length > 1;
  return isAmbiguous ? 'invalid' : readResumePoint(text);
}

/** Responds to the requests that set a resume point. It runs even without `lostCalls`, so that no client gets one. */
export function resumeStage(parts: RecoveryParts, events: SipEvents, log: Log<'warn'>): SipStage {
  return {
    name: 'resume-points',
    request: (request) => {
      const { message, sender } = request;
      if (sender === undefined || !isResumeNotify(message)) return request;
      // The request ends before the stage that reports it to the access log and the trace.
      events.received(request);
      const point = pointIn(message);
      save(sender, message, point, parts);
      if (point !== 'invalid') return accepted;
      log.warn({ instance: sender, callId: message.callId }, invalidMessage);
      return invalid;
    },
  };
}

/** Writes only to the sender's own shard, so that no server can redirect the call of another. */
function save(
  instance: string,
  request: SipMessage,
  point: Resumption['point'],
  { calls, translations, view, modeOf }: RecoveryParts,
): void {
  if (modeOf(view().instances.get(instance)?.pool) !== 'recover') return;
  const { fromTag: serverTag = '', toTag, cseqNumber } = request;
  const party = partyKey(request, toTag);
  const known = translations.get(party);
  const generation = known?.generation ?? 0;
  // A server may set a point as it answers a recovered call, before this peer has the new translation.
  const generations = known?.serverTag === serverTag ? [generation] : [generation, generation + 1];
  const resume = [cseqNumber, 0, { tag: hash64(serverTag), point }] as const;
  for (const each of generations)
    calls.merge(instance, keyOf(party, { generation: each, serverTag }), { resume });
}

/** Returns a call's resume point. That of another dialog with the same party may hide its own, and so counts as invalid. */
export function resumePointOf({ resume, answer, hasUriHeaders }: Call): Resumption['point'] {
  if (resume === undefined) return 'none';
  return resume.tag === hash64(answer.serverTag) && !hasUriHeaders ? resume.point : 'invalid';
}

/** Returns the fact that keeps a resume point until the new server sets one. */
export function inheritedPoint({ resume }: Call, serverTag: string): SavedCall {
  return resume === undefined ? {} : { resume: [-1, 0, { ...resume, tag: hash64(serverTag) }] };
}

/** Returns the routing key by which a lost call finds its next server. */
export function nextDigestOf(call: Call): KeyDigest {
  const { invite, answer } = call;
  const point = resumePointOf(call);
  if (isPoint(point) && point.digest !== undefined) return digestInPool(point.digest, answer.pool);
  return invite?.digest ?? digestInPool(digestOfCall(digestOf(answer.callId)), answer.pool);
}

export function isPoint(point: Resumption['point']): point is ResumePoint {
  return typeof point !== 'string';
}
