import { parseNameAddress, readUri, uriParameter } from '../../../../protocol/sip/index.ts';
import type { SipTarget } from '../../sip-target.ts';
import { addressOf, resolveGateways, type GatewayTools } from '../gateways.ts';
import type { Trunk, Trunks } from '../trunks.ts';
import { accountLimits } from './limits.ts';
import type { RegisterOrder } from './register-client.ts';

/** A machine to register at. */
export type Registrar = Pick<RegisterOrder, 'target' | 'uri'>;

/**
 * Resolves the Contacts of a 3xx to a REGISTER, in the order in which they are tried (RFC 3261 section 8.1.3.4). The new
 * registrar gets the credentials and `outgoingHeaders`, so it must have an address that is known to be the trunk's.
 */
export function resolveRedirection(
  contacts: readonly string[],
  { trunk, target: from }: RegisterOrder,
  trunks: Trunks,
  tools: GatewayTools,
  found: (registrars: readonly Registrar[]) => void,
): void {
  const usable = contacts
    .flatMap((value) => readContact(value, trunk) ?? [])
    .sort((one, other) => other.q - one.q)
    .slice(0, accountLimits.redirectsMax);
  const gateways = usable.map(({ hostPort }) => hostPort);
  resolveGateways({ ...trunk, gateways }, trunk.name, tools, (targets) => {
    const own = targets.filter(
      (it) =>
        trunks.at(it.address).some(({ name }) => name === trunk.name) ||
        trunks
          .healthOf(trunk)
          .some((known) => known.gateway === it.gateway || known.address === addressOf(it)),
    );
    // Calls go to a registrar only if its binding names one of the configured gateways.
    const gateway = from.gateway ?? '';
    const uriOf = (it: SipTarget): string => usable[gateways.indexOf(it.gateway ?? '')]!.uri;
    found(own.map((it) => ({ target: { ...it, gateway }, uri: uriOf(it) })));
  });
}

/** Reads a Contact that the trunk's transport can reach. A redirection must never take a REGISTER off TLS. */
function readContact(
  value: string,
  { transport }: Trunk,
): { uri: string; hostPort: string; q: number } | undefined {
  const contact = parseNameAddress(value);
  const uri = contact && readUri(contact.uri);
  if (!uri || !/^sips?$/u.test(uri.scheme)) return undefined;
  const named = uri.scheme === 'sips' ? 'tls' : uriParameter(uri.parameters, 'transport');
  if ((named?.toLowerCase() ?? transport) !== transport) return undefined;
  const q = Number(contact.parameters.find(([name]) => name.toLowerCase() === 'q')?.[1] ?? 1) || 0;
  // The Request-URI of a REGISTER has no user (section 10.2) and no headers (section 19.1.1).
  const { scheme, hostPort } = uri;
  return { uri: `${scheme}:${hostPort}${uri.parameters}`, hostPort, q };
}
