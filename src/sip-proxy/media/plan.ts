import type { MediaSetting } from '../../base/media-profile.ts';
import { defaultPool } from '../../base/pool.ts';
import { profileOf } from '../../media/flags.ts';
import type { Session } from '../../media/session.ts';
import { tagOfDigest } from '../../ring/index.ts';
import type { ListenerNames, SipTransport } from '../arrival.ts';
import { pipelineLimits } from '../limits.ts';
import { findTargets, listenerFor } from '../outgoing/next-hop.ts';
import { exitOf } from '../outgoing/outgoing.ts';
import { listenerOfFlow } from '../outgoing/to-flow.ts';
import type { PipelineOptions } from '../ports.ts';
import type { SipRequest } from '../request.ts';
import { RuleSubject } from '../rule-subject.ts';
import type { Trunk } from '../trunks/trunks.ts';
import { partyOf, sessionIdOf } from './anchor.ts';

/** The client or carrier of a call, as far as it is known. */
interface OutsideParty {
  readonly trunk?: Trunk | undefined;
  readonly listener?: ListenerNames | undefined;
  readonly transport?: SipTransport;
  readonly address?: string | undefined;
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
    });
  };
  if (exit === undefined)
    return findPool(request, options, (pool) => plan({ ...arrival, trunk }, pool));
  const pool = options.view().instances.get(sender ?? '')?.pool ?? defaultPool;
  if (exit !== 'target') {
    const { transport, target } = exit;
    return plan(
      { transport, address: target?.address, listener: listenerOfFlow(exit, options.names) },
      pool,
    );
  }
  const isRoutable = findTargets(request, options, ([target]) => {
    const listener = target && listenerFor(target, options.names);
    plan({ ...target, listener, trunk: options.trunks?.named(target?.trunk) }, pool);
  });
  if (!isRoutable) done(undefined);
}

function settingOf({ trunk, listener, transport }: OutsideParty): MediaSetting {
  return (
    trunk?.media ??
    listener?.media ??
    (transport === 'WS' || transport === 'WSS' ? 'webrtc' : 'rtp')
  );
}

/** The token of a connection has no address, and a listener on `::` also accepts IPv4. */
function isV6({ address, listener }: OutsideParty, { names }: PipelineOptions): boolean {
  if (address !== undefined) return address.includes(':') && !address.includes('.');
  return (listener?.own ?? names.publicAddress).startsWith('[');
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
  const pool =
    matters && keys.hasSipPools ? keys.sipPool(new RuleSubject(request, keys, view)) : defaultPool;
  if (typeof pool === 'string') return done(pool);
  if (lookups >= pipelineLimits.numbersPerRequestMax) return done(defaultPool);
  ports
    .numberKnown(pool.number)
    .then(() => findPool(request, options, done, lookups + 1))
    .catch((error: unknown) => ports.defect(error));
}
