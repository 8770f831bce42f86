import { isIP } from 'node:net';
import { formatHostPort } from '../../base/network.ts';
import { isHost, parseHostPort } from '../../host/config/address.ts';
import { defaultPorts } from '../../host/config/ports.ts';
import { nameText } from '../../host/config/values.ts';
import { authorityFolder, interfaceName } from './set-up.ts';
import type { FrontEnd, Host, MediaAddress, RequestedSetUp, Servers } from './set-up.ts';

/** The options of `sailring init`. */
export interface InitOptions {
  readonly output: string;
  readonly public?: string;
  readonly sipServer?: string;
  readonly httpServer?: string;
  readonly demo?: true;
  readonly floating?: string;
  readonly floatingInternal?: string;
  readonly sprayerInternal?: string;
  readonly interface?: string;
  readonly frontEnd?: FrontEnd;
  readonly rtpengine?: true;
  readonly rtpenginePublic?: readonly string[];
  readonly rtpengineNat?: readonly string[];
  readonly rules?: string;
  readonly tlsCertificate?: string;
  readonly tlsKey?: string;
  readonly settings?: string;
  readonly remove?: readonly string[];
  readonly overwrite?: true;
  readonly renew?: true;
}

/** Parses the command line, and throws an error with a remedy if a value is invalid. */
export function requestedSetUp(hosts: readonly string[], options: InitOptions): RequestedSetUp {
  if (options.interface !== undefined && !interfaceName.test(options.interface))
    throw new Error(
      `--interface "${options.interface}" is not the name of a network interface, such as eth0`,
    );
  const { sprayerInternal } = options;
  if (sprayerInternal !== undefined && isIP(sprayerInternal) === 0)
    throw new Error(
      `--sprayer-internal "${sprayerInternal}" is not an IP address; write it without a port, as 192.0.2.20`,
    );
  const mediaAddresses = parseMediaAddresses(options);
  return {
    hosts: hosts.map(parseHost),
    removed: options.remove ?? [],
    publicAddress: parseServer('--public', options.public, { port: defaultPorts.sip }),
    servers: parseServers(options),
    floating: parseFloating('--floating', options.floating),
    floatingInternal: parseFloating('--floating-internal', options.floatingInternal),
    sprayerInternal,
    interface: options.interface,
    frontEnd: options.frontEnd,
    hasEngines: mediaAddresses.size > 0 || options.rtpengine,
    mediaAddresses,
  };
}

function parseMediaAddresses({
  rtpenginePublic = [],
  rtpengineNat = [],
}: InitOptions): Map<string, MediaAddress> {
  const addresses = new Map<string, MediaAddress>();
  for (const text of [...rtpenginePublic, ...rtpengineNat]) {
    const { name, address } = parseHost(text);
    if (addresses.has(name))
      throw new Error(
        `${name} has two media addresses; pass one, and edit its rtpengine.conf if you need more`,
      );
    addresses.set(name, { address, isNat: rtpengineNat.includes(text) });
  }
  return addresses;
}

function parseServers({ sipServer, httpServer, demo }: InitOptions): Servers | undefined {
  const hasServers = sipServer !== undefined || httpServer !== undefined;
  if (demo && hasServers)
    throw new Error('--demo cannot be combined with --sip-server or --http-server');
  if (!demo && !hasServers) return undefined;
  const here = { host: '127.0.0.1' };
  return {
    sip: parseServer('--sip-server', sipServer, here),
    http: parseServer('--http-server', httpServer, here),
  };
}

/** Parses `address` or `address/length` into the second form. */
function parseFloating(option: string, text: string | undefined): string | undefined {
  if (text === undefined) return undefined;
  const [, address = '', length] = /^([\da-f.:]+)(?:\/(\d{1,3}))?$/iu.exec(text) ?? [];
  const [usual, longest] = isIP(address) === 4 ? [24, 32] : [64, 128];
  if (isIP(address) !== 0 && Number(length ?? usual) <= longest)
    return `${address}/${length ?? usual}`;
  throw new Error(
    `${option} "${text}" is not an IP address; write it without a port, as 192.0.2.10 or 192.0.2.10/24`,
  );
}

/** Parses `name=address`, in which an IPv6 address may have brackets. Throws an error with a remedy. */
function parseHost(text: string): Host {
  const [, name, address] = /^([^=]*)=\[?([^=]*?)\]?$/u.exec(text) ?? [];
  if (name === undefined || address === undefined)
    throw new Error(`"${text}" is not name=address; write for example peer-1=192.0.2.11`);
  const isFolder = /^\.+$/u.test(name) || name.toLowerCase() === authorityFolder;
  if (!nameText.safeParse(name).success || isFolder)
    throw new Error(
      `"${name}" cannot be the name of a peer; use 1 to 64 of the characters A-Z a-z 0-9 . _ -, and not "${authorityFolder}"`,
    );
  if (!isHost(address))
    throw new Error(
      `"${address}" is not a valid address for ${name}; write an IP address or a DNS name, without a port`,
    );
  return { name, address };
}

/**
 * Parses the value of an address option into `host:port`. If the value has no host or no port, the default in `missing`
 * is used. Returns undefined if the option was not given, and throws if its value is invalid.
 */
function parseServer(
  option: string,
  text: string | undefined,
  missing: { host?: string; port?: number },
): string | undefined {
  if (text === undefined) return undefined;
  const address = text.replace(/^\[(.*)\]$/u, '$1');
  if (missing.port !== undefined && isHost(address)) return formatHostPort(address, missing.port);
  const whole =
    missing.host !== undefined && /^\d+$/u.test(text) ? `${missing.host}:${text}` : text;
  if ((parseHostPort(whole)?.port ?? 0) > 0) return whole;
  throw new Error(
    `${option} "${text}" is not ${missing.host === undefined ? 'host or host:port' : 'port or host:port'}`,
  );
}
