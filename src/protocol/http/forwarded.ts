import type { Counters } from '../../base/counters.ts';
import { type NetworkSet, parseAddress } from '../../base/network.ts';
import { httpLimits } from './limits.ts';
import { isAuthority, withoutBlanks } from './characters.ts';
import { addressOf, type ForwardedElement, forwardedElements } from './forwarded-elements.ts';
import type { HeaderBlock } from './header-block.ts';

/** The inputs from which the URL that the client requested is reconstructed. */
export interface OriginInputs {
  readonly isTls: boolean;
  /** Whether the remote address is a trusted proxy, whose forwarding headers are accepted. */
  readonly isTrusted: boolean;
  /** The forwarding headers configured by the operator. They take precedence over those from any proxy. */
  readonly stated?: HeaderBlock | undefined;
  /** The value of Host, which may be empty. */
  readonly host: string;
}

/** Where a request came from, as this peer saw it. */
export interface ForwardedHop extends OriginInputs {
  readonly remoteAddress: string;
}

/** The scheme and authority of the URL that the client requested. */
export interface ClientOrigin {
  /** `http`, `https`, `ws` or `wss`. */
  readonly scheme: string;
  /** The host, with a port unless it is the scheme's default. It may be empty. */
  readonly authority: string;
}

interface RequestedUrl {
  readonly scheme: string;
  /** The host as written in X-Forwarded-Host. It may be empty. */
  readonly host: string;
  readonly port: string;
}

/**
 * Builds the Forwarded (RFC 7239) and X-Forwarded-* headers for the next hop. They always agree, because applications
 * differ in which one they read first. For a trusted proxy, its address list is extended and its scheme, host and port
 * are used, whichever header carried them. For any other sender, the headers are built from the connection alone. Peer
 * addresses never appear.
 *
 * @param counters counts requests with more addresses than Forwarded may list
 * @returns the header lines, each with its CRLF
 */
export function forwardedLines(
  received: HeaderBlock,
  hop: ForwardedHop,
  counters?: Counters,
): string {
  const trusted = trustedHeaders(received, hop);
  const requested = trusted === undefined ? urlOfConnection(hop) : urlOfHeaders(trusted, hop);
  const addresses =
    trusted === undefined
      ? hop.remoteAddress
      : [...addressesIn(trusted), hop.remoteAddress].join(', ');
  const { scheme, host, port } = requested;
  const authority = authorityOf(requested);
  const parameters = `;proto=${scheme}${authority === '' ? '' : `;host="${authority}"`}`;
  return (
    `X-Forwarded-For: ${addresses}\r\nX-Forwarded-Proto: ${scheme}\r\nX-Forwarded-Port: ${port}\r\n` +
    `Forwarded: ${forwardedValue(addresses, parameters, counters)}\r\n` +
    (host === '' ? '' : `X-Forwarded-Host: ${host}\r\n`)
  );
}

/** Returns the scheme and host that the client used to reach this peer or a trusted proxy in front of it. */
export function clientOrigin(received: HeaderBlock, inputs: OriginInputs): ClientOrigin {
  const trusted = trustedHeaders(received, inputs);
  const requested = trusted === undefined ? urlOfConnection(inputs) : urlOfHeaders(trusted, inputs);
  return { scheme: requested.scheme, authority: authorityOf(requested) };
}

/** Returns the client's address: the last address in the forwarding chain that is not a trusted proxy. */
export function clientAddress(
  received: HeaderBlock,
  hop: ForwardedHop,
  proxies: NetworkSet,
): string {
  const trusted = trustedHeaders(received, hop);
  let client = hop.remoteAddress;
  if (trusted === undefined) return client;
  for (const entry of addressesIn(trusted).join().split(',').reverse()) {
    const address = addressOf(withoutBlanks(entry)) ?? '';
    const groups = parseAddress(address);
    if (groups === undefined) return client;
    client = address;
    if (!proxies.has(groups)) return client;
  }
  return client;
}

/**
 * Returns the X-Real-IP line for a request from a trusted proxy, or an empty string. Many proxies extend X-Forwarded-For
 * but pass on a client's own X-Real-IP, so the value counts only if it is the client's address in that chain.
 */
export function realIpLine(
  received: HeaderBlock,
  remoteAddress: string,
  proxies: NetworkSet,
): string {
  // A proxy that adds its line to those of the client puts it last.
  const value = received.all('x-real-ip').at(-1);
  if (value === undefined) return '';
  const hop = { remoteAddress, isTrusted: true, isTls: false, host: '' };
  const isConfirmed =
    addressesIn(received).length === 0 ||
    parseAddress(addressOf(value) ?? '')?.join() ===
      parseAddress(clientAddress(received, hop, proxies))?.join();
  return isConfirmed ? `X-Real-IP: ${value}\r\n` : '';
}

/** Returns the headers whose forwarding information is trusted, or undefined if only the connection counts. */
function trustedHeaders(
  received: HeaderBlock,
  { isTrusted, stated }: OriginInputs,
): HeaderBlock | undefined {
  if (stated === undefined) return isTrusted ? received : undefined;
  return isTrusted ? stated.followedBy(received.text) : stated;
}

/** Adds a non-default port to the host, because Forwarded has no separate port parameter. */
function authorityOf({ scheme, host, port }: RequestedUrl): string {
  const isComplete = host === '' || port === defaultPort(scheme) || portIn(host) !== '';
  return isComplete ? host : `${host}:${port}`;
}

function urlOfConnection({ isTls, host }: OriginInputs): RequestedUrl {
  const scheme = isTls ? 'https' : 'http';
  return { scheme, host, port: portIn(host) || defaultPort(scheme) };
}

function urlOfHeaders(trusted: HeaderBlock, inputs: OriginInputs): RequestedUrl {
  const elements = elementsIn(trusted);
  const scheme = schemeIn(trusted, elements) ?? (inputs.isTls ? 'https' : 'http');
  const named = hostIn(trusted, elements);
  const host = named ?? inputs.host;
  const stated = firstOf(trusted.get('x-forwarded-port'));
  // If the proxy forwarded a host with a port, the client used that port, so it takes precedence over X-Forwarded-Port.
  // A port in the Host header does not, because it may be the port on which the proxy reaches this peer.
  const ports = named === undefined ? [stated, portIn(host)] : [portIn(host), stated];
  const port = ports.find((one) => isPortOf(one, scheme)) ?? defaultPort(scheme);
  const isContradicted = portIn(host) !== '' && portIn(host) !== port;
  return { scheme, host: isContradicted ? host.slice(0, host.lastIndexOf(':')) : host, port };
}

function elementsIn(trusted: HeaderBlock): readonly ForwardedElement[] {
  const lines = trusted.all('forwarded');
  return lines.length === 0 ? [] : forwardedElements(lines.join(','));
}

/** Returns the forwarded addresses, starting with the client's. */
function addressesIn(trusted: HeaderBlock): readonly string[] {
  const older = trusted.all('x-forwarded-for').filter((value) => value !== '');
  return older.length > 0 ? older : elementsIn(trusted).map((element) => element.for ?? 'unknown');
}

/**
 * Returns the forwarded scheme. X-Forwarded-Proto takes precedence over Forwarded, because proxies that set it often
 * pass a client's Forwarded header through unchanged. The first scheme in a list is the client's.
 */
function schemeIn(trusted: HeaderBlock, elements: readonly ForwardedElement[]): string | undefined {
  const stated = [
    firstOf(trusted.get('x-forwarded-proto')),
    elements.find(({ proto }) => proto !== undefined)?.proto ?? '',
    firstOf(trusted.get('x-forwarded-scheme')),
  ];
  const scheme = stated.map((one) => one.toLowerCase()).find((one) => schemes.has(one));
  if (scheme !== undefined) return scheme;
  const isSecure =
    trusted.get('x-forwarded-ssl')?.toLowerCase() === 'on' ||
    firstOf(trusted.get('x-forwarded-port')) === '443';
  return isSecure ? 'https' : undefined;
}

const schemes: ReadonlySet<string> = new Set(['http', 'https', 'ws', 'wss']);

function hostIn(trusted: HeaderBlock, elements: readonly ForwardedElement[]): string | undefined {
  const older = firstOf(trusted.get('x-forwarded-host'));
  const newer = elements.find(({ host }) => host !== undefined)?.host ?? '';
  const host = older === '' && !hasXForwarded(trusted) ? newer : older;
  return host === '' || !isAuthority(host) ? undefined : host;
}

/**
 * Whether a trusted proxy sent X-Forwarded-For or X-Forwarded-Proto. If it did, a Forwarded header may have come from
 * the client. The client must not be able to choose the host in the URLs that applications generate.
 */
function hasXForwarded(trusted: HeaderBlock): boolean {
  return (trusted.get('x-forwarded-for') ?? trusted.get('x-forwarded-proto')) !== undefined;
}

/** Returns the first entry of a comma list, or an empty string. */
function firstOf(list: string | undefined): string {
  if (list === undefined) return '';
  const comma = list.indexOf(',');
  return comma < 0 ? list : withoutBlanks(list, 0, comma);
}

/**
 * Builds the value of the Forwarded header.
 * @param addresses the client and proxy addresses, as written in X-Forwarded-For
 * @param parameters the text to append to the first `for=` element, which describes the client
 */
function forwardedValue(addresses: string, parameters: string, counters?: Counters): string {
  // A list with a single address holds only the connection's remote address, which needs no validation.
  if (!addresses.includes(',')) return `for=${nodeOf(addresses)}${parameters}`;
  const entries = addresses.split(',').map((entry) => withoutBlanks(entry));
  const most = httpLimits.forwardedAddressesMax;
  if (entries.length > most) counters?.count('http_overlooked', 'forwarded-address');
  const [client = '', ...proxies] = entries
    .slice(-most)
    .map((entry) => addressOf(entry) ?? 'unknown');
  return `for=${nodeOf(client)}${parameters}${proxies.map((proxy) => `, for=${nodeOf(proxy)}`).join('')}`;
}

/** Formats a node. An IPv6 address needs brackets and quotes (RFC 7239 section 6). */
function nodeOf(address: string): string {
  return address.includes(':') ? `"[${address}]"` : address;
}

/** Returns the port of an authority, or an empty string if it has none. */
function portIn(authority: string): string {
  const colon = authority.lastIndexOf(':');
  // The last colon of an IPv6 address without port is inside the brackets.
  const digits = colon < 0 || authority.includes(']', colon) ? '' : authority.slice(colon + 1);
  return digits.length <= 5 ? digits : '';
}

function defaultPort(scheme: string): string {
  return isSecure(scheme) ? '443' : '80';
}

/**
 * Whether a port is plausible for the client's URL. Proxies behind a TLS terminator often report their own port 80
 * together with `https`.
 */
function isPortOf(port: string, scheme: string): boolean {
  return /^[0-9]{1,5}$/.test(port) && port !== (isSecure(scheme) ? '80' : '443');
}

function isSecure(scheme: string): boolean {
  return scheme === 'https' || scheme === 'wss';
}
