import { percentDecoded } from '../../../base/unicode.ts';
import {
  HeaderId,
  readRouteUri,
  readUri,
  splitHostPort,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import { unverifiedTrunkIn } from '../flows/far-end.ts';

/** The settings of a trunk by which a carrier may name it. */
interface Addressable {
  readonly name: string;
  readonly advertise?: string | undefined;
  readonly register?: { readonly user: string; readonly contactUser: string } | undefined;
}

/**
 * Selects one of the trunks that share the source of a request. Its top Route or its Request-URI may have the name that a
 * trunk advertises. An account at a provider is named by its registered Contact or else by To, and during a call by our
 * Record-Route. All these values come from the carrier, which may speak for each of these trunks anyway.
 */
export function addressedTrunk<Trunk extends Addressable>(
  trunks: readonly Trunk[],
  request: SipMessage,
): Trunk | undefined {
  const route = request.first(HeaderId.route);
  const target = readUri(request.requestUri);
  const hosts = [readRouteUri(route), target].map((uri) => hostOf(uri?.hostPort));
  const named = trunks.filter(({ advertise }) => advertise && hosts.includes(hostOf(advertise)));
  const found =
    named.length > 0 ? named : trunks.filter(({ advertise }) => advertise === undefined);
  if (found.length < 2) return found[0];
  const recorded = request.headers('route').map(unverifiedTrunkIn).find(Boolean);
  const [user, toUser] = [target, readRouteUri(request.first(HeaderId.to))].map((uri) =>
    percentDecoded(uri?.user ?? ''),
  );
  return (
    found.find(({ name }) => name === recorded) ??
    found.find(({ register }) => register?.contactUser === user) ??
    found.find(({ register }) => register?.user === toUser) ??
    // A trunk that needs no registration gets the calls that name no account.
    found.find(({ register }) => register === undefined) ??
    found[0]
  );
}

export function hostOf(hostPort = ''): string {
  return splitHostPort(hostPort)?.host.toLowerCase() ?? '';
}
