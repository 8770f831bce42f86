import type { MediaKeys, MediaSetting } from '../../../base/media-profile.ts';
import { defaultPool } from '../../../base/pool.ts';
import type { Session } from '../../media/session.ts';
import {
  noOffer,
  profileOf,
  readTransport,
  transportIn,
  transportOfProfile,
  type TransportCode,
} from '../../media/transport.ts';
import { tagOfDigest } from '../../../protocol/ring/index.ts';
import type { SipMessage } from '../../../protocol/sip/index.ts';
import type { ListenerNames, SipTransport } from '../arrival.ts';
import { pipelineLimits } from '../limits.ts';
import { findTargets, listenerFor, nextHopOf } from '../outgoing/next-hop.ts';
import { exitOf } from '../outgoing/outgoing.ts';
import { listenerOfFlow } from '../outgoing/to-flow.ts';
import type { PipelineOptions } from '../ports.ts';
import type { SipRequest } from '../request.ts';
import { poolOf } from '../request-pool.ts';
import { RuleSubject } from '../rule-subject.ts';
import type { Trunk } from '../trunks/trunks.ts';
import { partyOf, sessionIdOf, sideOf } from './anchor.ts';
import type { AnchoringParts } from './parts.ts';

/** The client or carrier of a call, as far as it is known. */
interface OutsideParty {
  readonly trunk?: Trunk | undefined;
  readonly listener?: ListenerNames | undefined;
  readonly transport?: SipTransport;
  readonly address?: string | undefined;
  /** The host and port in the URI at which a client is called. */
  readonly contact?: string | undefined;
}

/**
 * Decides whether a new call is anchored, and with which profiles. A caller's offer shows what the caller speaks, and the
 * settings decide for a party that has not sent an SDP.
 *
 * @param done receives undefined for a call between two servers or two clients, or if either side has `media: none`
 */
export function planSession(
  request: SipRequest,
  sdp: string | undefined,
  options: PipelineOptions,
  done: (session: Session | undefined) => void,
): void {
  const { message, sender, arrival, trunk } = request;
  const exit = exitOf(request, options);
  if ((sender === undefined) !== (exit === undefined)) return done(undefined);
  const callerSide = sender === undefined ? 'outside' : 'inside';
  const plan = (party: OutsideParty, pool: string): void => {
    const outside = settingOf(party);
    const inside = options.config.pools?.[pool]?.media ?? 'rtp';
    if (outside === 'none' || inside === 'none') return done(undefined);
    done({
      ...{
        id: sessionIdOf(message),
        caller: partyOf(message.fromTag),
        callerSide,
        outside,
        inside,
      },
      ...(sdp !== undefined && { [callerSide]: profileOf(sdp) }),
      isV6: { outside: isV6(party, options), inside: areServersV6(options) },
      callerTransport: callerTransportOf(sdp),
      ...ownersOfKeys(party),
    });
  };
  if (exit === undefined)
    return findPool(request, options, (pool) => plan({ ...arrival, trunk }, pool));
  const pool = options.view().instances.get(sender ?? '')?.pool ?? defaultPool;
  if (exit !== 'target') {
    const { transport, target } = exit;
    const listener = listenerOfFlow(exit, options.names);
    const contact = nextHopOf(request)?.hostPort;
    return plan({ transport, address: target?.address, listener, contact }, pool);
  }
  const isRoutable = findTargets(request, options, ([target]) => {
    const listener = target && listenerFor(target, options.names);
    plan({ ...target, listener, trunk: options.trunks?.named(target?.trunk) }, pool);
  });
  if (!isRoutable) done(undefined);
}

/** Returns the keys that apply to the party outside. Those of its trunk take precedence over those of its listener. */
export function keysOf(session: Session, { names, trunks }: PipelineOptions): MediaKeys {
  const listener = names.listeners.find(({ flow }) => flow === session.listener);
  const trunk = trunks?.named(session.trunk);
  const media = trunk?.media ?? listener?.media;
  const mediaOptions = { ...listener?.mediaOptions, ...trunk?.mediaOptions };
  return { mediaOptions, ...(media !== undefined && { media }) };
}

/** Warns if the first offer of a call is a server's SRTP, and leaves as plain RTP although no `media` key asks for that. */
export function warnIfDecrypted(
  offer: string,
  message: SipMessage,
  session: Session,
  { options, log }: AnchoringParts,
): void {
  if (sideOf(message, session) === 'outside' || session.outside !== 'rtp') return;
  const { keys } = readTransport(transportIn(offer) ?? '');
  if (keys === 'none' || keysOf(session, options).media !== undefined) return;
  options.counters.count('media_sessions', 'decrypted');
  log.warn(
    { callId: message.callId },
    'a server has offered SRTP, but the call leaves as plain RTP; set "media: srtp" on its trunk or listener, or "media: rtp" if that is intended',
  );
}

function callerTransportOf(sdp: string | undefined): TransportCode {
  return sdp === undefined ? noOffer : (transportIn(sdp) ?? transportOfProfile('rtp', false));
}

function ownersOfKeys({ listener, trunk }: OutsideParty): Pick<Session, 'listener' | 'trunk'> {
  const nameOf = (keys: MediaKeys | undefined, name = ''): string =>
    (keys?.media ?? keys?.mediaOptions) === undefined ? '' : name;
  return { listener: nameOf(listener, listener?.flow), trunk: nameOf(trunk, trunk?.name) };
}

function settingOf({ trunk, listener, transport }: OutsideParty): MediaSetting {
  return (
    trunk?.media ??
    listener?.media ??
    (transport === 'WS' || transport === 'WSS' ? 'webrtc' : 'rtp')
  );
}

/** The token of a connection has no address, and a listener on `::` also accepts IPv4, so the client's Contact counts too. */
function isV6(
  { address, listener, contact = '' }: OutsideParty,
  { names }: PipelineOptions,
): boolean {
  if (address !== undefined) return address.includes(':') && !address.includes('.');
  return contact.startsWith('[') || (listener?.own ?? names.publicAddress).startsWith('[');
}

function areServersV6({ view }: PipelineOptions): boolean {
  const { applications } = view();
  return (
    applications.size > 0 && [...applications.keys()].every((address) => address.startsWith('['))
  );
}

/** Runs the pool rules ahead of the routing decision, but only if the profile depends on them. */
function findPool(
  request: SipRequest,
  options: PipelineOptions,
  done: (pool: string) => void,
  lookups = 0,
): void {
  const { config, ports } = options;
  const [keys, view] = [options.keys(), options.view()];
  const { stamp } = request.recognised;
  if (stamp !== undefined)
    return done(view.pools?.get(tagOfDigest(stamp.bekey))?.name ?? defaultPool);
  const matters = Object.values(config.pools ?? {}).some(({ media }) => media !== undefined);
  const pool = matters ? poolOf(new RuleSubject(request), keys) : defaultPool;
  if (typeof pool === 'string') return done(pool);
  if (lookups >= pipelineLimits.numbersPerRequestMax) return done(defaultPool);
  ports
    .numberKnown(pool.number)
    .then(() => findPool(request, options, done, lookups + 1))
    .catch((error: unknown) => ports.defect(error));
}
