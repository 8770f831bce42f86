import type { FoundAddresses } from '../../../proxy/sip-proxy/trunks/source-names.ts';
import type { DnsLookups } from './dns-lookups.ts';
import type { DnsRecords, DnsType } from './dns-message.ts';
import { parseDnsName } from './dns-name.ts';

/** The SRV services of SIP (RFC 3263 section 4.1). A carrier may send over another transport than it receives. */
const services = ['_sip._udp', '_sip._tcp', '_sips._tcp'];

/**
 * Finds the addresses of a name and of all its SRV targets.
 *
 * @param names the name with each search domain. A failed lookup ends the search, because a later domain could give the
 *   addresses of an unrelated host.
 */
export async function findSourceAddresses(
  names: readonly string[],
  lookups: Pick<DnsLookups, 'certain'>,
): Promise<FoundAddresses> {
  let failure: string | undefined;
  const look = async <Type extends DnsType>(
    text: string,
    type: Type,
  ): Promise<readonly DnsRecords[Type][]> => {
    const name = parseDnsName(text);
    const records = name === undefined ? [] : await lookups.certain(name, type);
    if (records === undefined) failure ??= `the ${type} query for ${text} failed or timed out`;
    return records ?? [];
  };
  const ofHost = async (host: string): Promise<string[]> =>
    (await Promise.all([look(host, 'A'), look(host, 'AAAA')])).flat();
  const ofService = async (name: string): Promise<string[]> =>
    (await Promise.all((await look(name, 'SRV')).map(({ target }) => ofHost(target)))).flat();

  for (const name of names) {
    const lists = [ofHost(name), ...services.map((service) => ofService(`${service}.${name}`))];
    const addresses = [...new Set((await Promise.all(lists)).flat())];
    if (failure !== undefined) return { addresses, failure };
    if (addresses.length > 0) return { addresses };
  }
  return { addresses: [] };
}
