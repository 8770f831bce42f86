import { noDigest, type KeyDigest } from '../../base/key-digest.ts';
import { ruleKeyOf } from '../../cluster/affinity/keys-in-use.ts';
import { keyNameOf, type KeyName } from '../../cluster/routing/key-text.ts';
import type { Located } from '../../cluster/routing/locate.ts';
import { callDigest } from '../../cluster/routing/routing-key.ts';
import { digestWithTag, isDigestOfCall, tagOfDigest } from '../../protocol/ring/index.ts';
import { followsAnother } from './classify.ts';
import type { PipelineOptions } from './ports.ts';
import type { SipRequest } from './request.ts';
import { RuleSubject } from './rule-subject.ts';

export interface OpenedSession {
  readonly keyDigest: KeyDigest;
  readonly keyName?: KeyName | undefined;
}

/**
 * Returns the digest and the name of the session that a request opens at a module.
 *
 * The digest may come from the directory, a challenge or a failover, none of which keeps the text of a routing key. The
 * rules are therefore evaluated again, and their result counts only if it has that digest. The digest of a Call-ID may
 * also date from a view without a module. It then gets its mark here, because only that mark keeps its session out of
 * the database.
 */
export function sessionAtModule(
  request: SipRequest,
  located: Located,
  { keys, view, counters }: PipelineOptions,
): OpenedSession {
  const { keyDigest } = located;
  if (isDigestOfCall(keyDigest) || !mayOpenSession(request)) return { keyDigest };
  const decided = request.decided?.key;
  const key =
    decided === undefined
      ? keys().rules?.sipKey(new RuleSubject(request))
      : keys().spellingOf(decided);
  if (
    typeof key === 'string' &&
    digestWithTag(keys().digest(key), tagOfDigest(keyDigest)) === keyDigest
  )
    return { keyDigest, keyName: keyNameOf(key, keyDigest, counters) };
  const isOfCall = ruleKeyOf(located, request.message) === noDigest;
  return { keyDigest: isOfCall ? callDigest(keyDigest, view()) : keyDigest };
}

/** A CANCEL or ACK belongs to the session of its INVITE, and a request with the stamp of its dialog to that of the dialog. */
function mayOpenSession({ message, recognised }: SipRequest): boolean {
  return !followsAnother(message) && !(recognised.isStampOfDialog && message.toTag !== undefined);
}
