import { acceptsNewSessions } from '../../cluster/view/index.ts';
import type { Stamp } from '../../cluster/routing/stamp.ts';
import type { Locator } from './locator.ts';
import type { PipelineOptions } from './ports.ts';
import type { SipRequest } from './request.ts';
import type { Verdict } from './stage.ts';

const moved: Verdict = {
  kind: 'answer',
  answer: { status: 481, reason: 'Subscription Does Not Exist', cause: 'subscription-moved' },
};

/**
 * Rejects the refresh of a subscription whose routing key has moved to another instance. Its stamp would keep a busy lamp
 * for ever at a server that no longer sees the user's calls. After 481 the phone can subscribe anew (RFC 6665 section 4.1.2.2).
 */
export function rejectMovedSubscription(
  request: SipRequest,
  { bekey, beroute }: Stamp,
  locator: Locator,
  { config, view }: PipelineOptions,
): Verdict | undefined {
  if (!isRefreshOf(config.sip.resubscribeEvents, request)) return undefined;
  // A server that is unavailable for a moment keeps its subscriptions, because its users return to it.
  if (!acceptsNewSessions(view(), beroute)) return undefined;
  const { keyDigest, instance = beroute } = locator.byRules(request) ?? {};
  return keyDigest === bekey && instance !== beroute ? moved : undefined;
}

function isRefreshOf(events: readonly string[] | undefined, { message }: SipRequest): boolean {
  if (events === undefined || message.method !== 'SUBSCRIBE') return false;
  if (message.toTag === undefined || message.header('expires') === '0') return false;
  const [event = ''] = (message.header('event') ?? '').split(';');
  return events.includes(event.trim());
}
