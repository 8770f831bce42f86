import { isIPv6 } from 'node:net';
import { canonicalHost, isWildcard, parseHostPort } from '../../host/config/address.ts';
import { defaultPorts } from '../../host/config/ports.ts';

/** A server as `--sip-server` or `--http-server` names it. */
export interface GivenServer {
  /** The option with its value as typed, for messages. */
  readonly option: string;
  readonly host: string;
  readonly port: number;
  readonly transport: 'udp' | 'tcp' | 'tls';
}

/** An error in the options of `sailring start`. Its message names the option and the next step. */
export class OptionError extends Error {
  constructor(option: string, message: string, remedy: string) {
    super(`${option}: ${message}; ${remedy}`);
  }
}

/** RFC 3261 section 19.1.2. */
const sipPorts = { udp: defaultPorts.sip, tcp: defaultPorts.sip, tls: 5_061 };

/** Parses `[sip:|sips:]host[:port][;transport=udp|tcp|tls]`. */
export function parseSipServer(text: string): GivenServer {
  const option = optionText('--sip-server', text);
  // In `sip:5080`, "sip" is a host name, as Compose services are often called.
  const form = /^(?:(sips?):(?:\/\/)?(?!\d+(?:;|$)))?([^;]*)(?:;transport=(udp|tcp|tls))?$/u;
  const [, scheme, authority = '', named = 'udp'] = form.exec(text.toLowerCase()) ?? [];
  const transport = scheme === 'sips' ? 'tls' : (named as GivenServer['transport']);
  const address = parseAuthority(authority, sipPorts[transport]);
  if (address !== undefined) return { option, ...address, transport };
  throw new OptionError(
    option,
    'this is not the address of a SIP server',
    "write for example 192.0.2.21, pbx.example.com:5080 or 'sip:[2001:db8::21]:5080;transport=tcp'",
  );
}

/** Parses `[http://|https://]host[:port][/]`. */
export function parseHttpServer(text: string): GivenServer {
  const option = optionText('--http-server', text);
  const [, scheme, authority = ''] =
    /^(?:(https?):\/\/)?([^/]*)\/?$/u.exec(text.toLowerCase()) ?? [];
  const isSecure = scheme === 'https';
  const address = parseAuthority(authority, isSecure ? 443 : 80);
  if (address !== undefined) return { option, ...address, transport: isSecure ? 'tls' : 'tcp' };
  throw new OptionError(
    option,
    'this is not the address of an HTTP server',
    'write a host or a URL without a path, for example 192.0.2.21:3000 or http://web.example.com',
  );
}

/** A URL's user part may hold a password. */
function optionText(name: string, value: string): string {
  return `${name} ${value.replace(/[^/]*@/u, '…@')}`;
}

/** A port alone is on loopback, as in `sailring init`. */
function parseAuthority(
  text: string,
  defaultPort: number,
): { host: string; port: number } | undefined {
  if (/^\d+$/u.test(text)) return parseAuthority(`127.0.0.1:${text}`, defaultPort);
  const bare = isIPv6(text) ? `[${text}]` : text;
  const parsed = parseHostPort(bare) ?? parseHostPort(`${bare}:${defaultPort}`);
  if (parsed === undefined || parsed.port === 0 || isWildcard(parsed.host)) return undefined;
  return { host: canonicalHost(parsed.host), port: parsed.port };
}
