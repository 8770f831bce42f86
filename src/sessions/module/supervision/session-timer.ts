import {
  canonicalName,
  hash64,
  headerParameter,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import type { Field } from '../messages/content.ts';
import { applicationLimits } from '../limits.ts';
import { hasTag, supports, withoutTag, withTag } from '../messages/option-tags.ts';

/*
 * Negotiates session timers (RFC 4028). Each leg of a bridge has its own timer, so one party may use timers although the
 * other does not support them. `call-supervisor.ts` sends the refreshes and ends the calls.
 */

/** The session timer of a dialog. It is replicated with the dialog. */
export interface SessionTimer {
  readonly seconds: number;
  readonly refresher: 'local' | 'remote';
  /** The time of the last refresh, in Unix ms. */
  readonly atMs: number;
  /** Whether the remote party supports UPDATE, which refreshes a session without SDP. */
  readonly allowsUpdate: boolean;
  /** Our current SDP, which a refresh by re-INVITE repeats. */
  readonly localSdp?: string | undefined;
  /** The {@link mediaHashOf} of the remote party's current SDP. */
  readonly remoteMedia?: string | undefined;
}

/** A successful INVITE or UPDATE, as far as it concerns the timer. */
interface Exchange {
  /** The remote party's request or response. */
  readonly received: SipMessage;
  readonly sentBody: Uint8Array | undefined;
  readonly before: SessionTimer | undefined;
  readonly unixMs: number;
}

interface Interval {
  readonly seconds: number;
  readonly refresher: string | undefined;
}

const { sessionSecondsMin } = applicationLimits;

export function isRefreshMethod(method: string): boolean {
  return method === 'INVITE' || method === 'UPDATE';
}

function intervalOf(value = ''): Interval | undefined {
  const seconds = Number.parseInt(value, 10);
  if (!(seconds > 0 && seconds < 2 ** 32)) return undefined;
  const named = headerParameter(value, 'refresher')?.toLowerCase();
  return { seconds, refresher: ['uac', 'uas'].find((side) => side === named) };
}

function intervalIn(fields: readonly Field[]): Interval | undefined {
  return intervalOf(fields.find(([name]) => canonicalName(name) === 'session-expires')?.[1]);
}

function minimumOf(message: SipMessage): number {
  return intervalOf(message.header('Min-SE'))?.seconds ?? 0;
}

function without(fields: readonly Field[], ...names: string[]): Field[] {
  return fields.filter(([name]) => !names.includes(canonicalName(name)));
}

function sdpOf(body: Uint8Array | undefined): string | undefined {
  const text = Buffer.from(body ?? []).toString();
  return text.startsWith('v=0') ? text : undefined;
}

/** Hashes SDP without its origin line, because many phones increment the version even if nothing has changed. */
export function mediaHashOf(body: Uint8Array): string | undefined {
  const sdp = sdpOf(body);
  return sdp && hash64(sdp.replace(/^o=.*/m, ''));
}

function timerOf(
  seconds: number,
  isLocal: boolean,
  { received, sentBody, before, unixMs }: Exchange,
): SessionTimer {
  return {
    seconds,
    refresher: isLocal ? 'local' : 'remote',
    atMs: unixMs,
    allowsUpdate:
      before?.allowsUpdate === true ||
      received.cseqMethod === 'UPDATE' ||
      received.headers('Allow').includes('UPDATE'),
    localSdp: sdpOf(sentBody) ?? before?.localSdp,
    remoteMedia: mediaHashOf(received.body) ?? before?.remoteMedia,
  };
}

/** Returns whether a request must get 422. A sender without timers would not understand that (RFC 4028 section 9). */
export function isIntervalTooSmall(request: SipMessage): boolean {
  if (!isRefreshMethod(request.method)) return false;
  const { seconds = Infinity } = intervalOf(request.header('Session-Expires')) ?? {};
  return seconds < sessionSecondsMin && supports(request, 'timer');
}

/**
 * Chooses the timer for our 2xx (RFC 4028 section 9). The peer starts a timer only if a party has asked for one.
 *
 * @param fields the headers of the 2xx, in which the module or the other leg may propose an interval
 * @param prefersLocal whether the peer refreshes if the choice is its own
 */
export function timerAsServer(
  exchange: Exchange,
  fields: readonly Field[],
  prefersLocal: boolean,
): SessionTimer | undefined {
  const { received: request } = exchange;
  const asked = intervalOf(request.header('Session-Expires'));
  const isSupported = supports(request, 'timer');
  const proposed = isSupported || prefersLocal ? intervalIn(fields) : undefined;
  const intervals = [asked, proposed].filter((each) => each !== undefined);
  if (intervals.length === 0) return undefined;
  const shortest = Math.min(...intervals.map(({ seconds }) => seconds));
  const named = intervals.find(({ refresher }) => refresher !== undefined)?.refresher;
  const isLocal = !isSupported || (named === undefined ? prefersLocal : named === 'uas');
  return timerOf(Math.max(shortest, minimumOf(request), sessionSecondsMin), isLocal, exchange);
}

/** Replaces the timer headers of our 2xx. */
export function responseFieldsWith(
  timer: SessionTimer | undefined,
  fields: readonly Field[],
  request: SipMessage,
): readonly Field[] {
  const others = withoutTag(without(fields, 'session-expires', 'min-se'), 'Require', 'timer');
  if (timer === undefined) return others;
  const isLocal = timer.refresher === 'local';
  const all: Field[] = [
    ...others,
    ['Session-Expires', `${timer.seconds};refresher=${isLocal ? 'uas' : 'uac'}`],
  ];
  return !isLocal || supports(request, 'timer') ? withTag(all, 'Require', 'timer') : all;
}

/** Reads the timer from the 2xx to our request (RFC 4028 section 7.2). */
export function timerAsClient(exchange: Exchange): SessionTimer | undefined {
  const granted = intervalOf(exchange.received.header('Session-Expires'));
  if (granted === undefined) return undefined;
  // A server that grants less than the minimum still enforces its interval, so the peer refreshes in time if it can.
  const isLocal = granted.refresher !== 'uas';
  const floor = isLocal ? applicationLimits.refreshedSecondsMin : sessionSecondsMin;
  return timerOf(Math.max(granted.seconds, floor), isLocal, exchange);
}

/**
 * Returns the headers of our INVITE or UPDATE. Each such request refreshes the session, and one without Session-Expires
 * would turn the timer off (RFC 4028 section 7.4). The peer runs timers for a party that lacks them, so it never
 * requires them.
 */
export function requestFieldsWith(
  timer: SessionTimer | undefined,
  fields: readonly Field[],
): readonly Field[] {
  const offered = withTag(withoutTag(fields, 'Require', 'timer'), 'Supported', 'timer');
  if (timer === undefined) return offered;
  const value = `${timer.seconds};refresher=${timer.refresher === 'local' ? 'uac' : 'uas'}`;
  return [...without(offered, 'session-expires', 'min-se'), ['Session-Expires', value]];
}

/** Returns the headers with which to repeat a request after 422, or undefined if that cannot help (RFC 4028 section 7.3). */
export function withLongerInterval(
  fields: readonly Field[],
  response: SipMessage,
): readonly Field[] | undefined {
  const minimum = minimumOf(response);
  const { seconds = 0, refresher } = intervalIn(fields) ?? {};
  if (minimum <= seconds || !hasTag(fields, 'Supported', 'timer')) return undefined;
  const value = refresher === undefined ? `${minimum}` : `${minimum};refresher=${refresher}`;
  return [
    ...without(fields, 'session-expires', 'min-se'),
    ['Session-Expires', value],
    ['Min-SE', `${minimum}`],
  ];
}
