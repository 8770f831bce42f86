import {
  parseNameAddress,
  parseUri,
  splitList,
  type NameAddress,
} from '../../../protocol/sip/index.ts';
import type { Address } from '../interface.ts';

/** Parses the addresses in the values of a header, and skips those that are malformed. */
export function addressesIn(values: readonly string[]): Address[] {
  return nameAddressesIn(values).map(addressOf);
}

/** As {@link addressesIn}, without parsing the URIs. */
export function nameAddressesIn(values: readonly string[]): NameAddress[] {
  const addresses: NameAddress[] = [];
  for (const list of values) {
    for (const value of splitList(list)) {
      const parsed = parseNameAddress(value);
      if (parsed !== undefined) addresses.push(parsed);
    }
  }
  return addresses;
}

/** Parses a From or To value. All parts of the result are empty if the value is malformed. */
export function soleAddress(value = ''): Address {
  const parsed = parseNameAddress(value);
  return parsed === undefined ? uriAddress('') : addressOf(parsed);
}

export function uriAddress(uri: string): Address {
  return addressOf({ displayName: undefined, uri, parameters: [] });
}

function addressOf({ displayName, uri, parameters }: NameAddress): Address {
  const { scheme = '', user = '', host = '', port, parameters: ofUri = [] } = parseUri(uri) ?? {};
  return {
    displayName,
    uri,
    scheme,
    user,
    host: host.toLowerCase(),
    port: port === undefined ? undefined : Number(port),
    uriParameters: byName(ofUri),
    parameters: byName(parameters),
  };
}

/** The result has no prototype, because the sender chooses the names. */
function byName(parameters: NameAddress['parameters']): Address['parameters'] {
  const named = Object.create(null) as Record<string, string | undefined>;
  for (const [name, value] of parameters) named[name.toLowerCase()] ??= value;
  return named;
}
