import { formatHostPort } from '../../../base/network.ts';
import { canonicalHost, parseHostPort } from '../../../host/config/address.ts';
import type { Remark } from '../remark.ts';
import type { Row } from './row.ts';

/** A validated destination of Kamailio's dispatcher. */
export interface Destination {
  /** The line number, counted from 1. */
  readonly line: number;
  readonly set: number;
  readonly host: string;
  readonly port: number;
  readonly hasPort: boolean;
  /** The canonical `host:port`, by which a peer identifies a server. */
  readonly address: string;
  /** The transport in lower case. It may be one that Sailring does not support. */
  readonly transport: string;
  readonly flags: number;
  readonly priority: number;
  /** The attributes by their names in lower case. */
  readonly attributes: ReadonlyMap<string, string>;
}

/** The bits of {@link Destination.flags}. */
export const flagBits = { inactive: 1, trying: 2, disabled: 4, probing: 8, srvOnly: 16 } as const;

const sipUri = /^(?:(sips?):)?(?:[^@]*@)?(\[[^\]]*\]|[^:;?]+)(?::(\d+))?([;?].*)?$/iu;
const numericAttributes = ['weight', 'rweight', 'maxload'];

/** Validates a row. The result is an error if one of its fields is invalid. */
export function destinationOf(row: Row): Destination | Remark {
  const { line, setid, flags = '0', priority = '0' } = row;
  if (!/^\d{1,10}$/u.test(setid))
    return { line, text: 'setid is not a whole number; write the number of the destination set' };
  const error = (text: string): Remark => ({ line, text: `set ${setid}: ${text}` });
  const target = readUri(row.destination.replace(/^<(.*)>$/u, '$1'));
  if (typeof target === 'string') return error(target);
  if (!/^\d+$/u.test(flags) || !/^-?\d+$/u.test(priority))
    return error('the flags or the priority are not a whole number; write 0 for none');
  const attributes = readAttributes(row.attrs ?? '');
  const wrong = numericAttributes.find((name) => !/^\d+$/u.test(attributes.get(name) ?? '0'));
  if (wrong !== undefined)
    return error(
      `${wrong} is not a whole number; write for example ${wrong}=50, and separate attributes with ";"`,
    );
  const numbers = { set: Number(setid), flags: Number(flags), priority: Number(priority) };
  return { line, ...numbers, ...target, attributes };
}

type Target = Pick<Destination, 'host' | 'port' | 'hasPort' | 'address' | 'transport'>;

function readUri(uri: string): Target | string {
  const [, scheme = 'sip', host = '', port, parameters = ''] = sipUri.exec(uri) ?? [];
  const transport = transportOf(scheme, parameters);
  // RFC 3261 section 19.1.2 defines the default ports.
  const parsed = parseHostPort(`${host}:${port ?? (transport === 'tls' ? 5061 : 5060)}`);
  if (parsed === undefined || parsed.port === 0) return uriError(uri);
  const address = formatHostPort(canonicalHost(parsed.host), parsed.port);
  return { ...parsed, hasPort: port !== undefined, address, transport };
}

function transportOf(scheme: string, parameters: string): string {
  const named = /;transport=(\w+)/iu.exec(parameters)?.[1]?.toLowerCase();
  if (scheme.toLowerCase() !== 'sips') return named ?? 'udp';
  // With the scheme `sips`, the parameter names the transport below TLS (RFC 3261 section 26.2.2).
  return named === undefined || named === 'tcp' || named === 'udp' ? 'tls' : named;
}

function uriError(uri: string): string {
  // The user part is left out, because it may contain a password.
  const shown = uri.replace(/^(sips?:)?.*@/iu, '$1');
  const remedy = /[${%]/u.test(shown)
    ? 'replace the placeholder with an address'
    : 'write for example sip:192.0.2.21:5060 or sip:[2001:db8::21]:5060';
  return `"${shown}" is not a SIP URI with a valid host and port; ${remedy}`;
}

function readAttributes(text: string): ReadonlyMap<string, string> {
  const pairs = text.replace(/^"(.*)"$/su, '$1').matchAll(/([^;=]+)(?:=("[^"]*"|[^;]*))?/gu);
  return new Map(
    [...pairs].map(([, name = '', value = '']) => [
      name.trim().toLowerCase(),
      value.trim().replace(/^"(.*)"$/su, '$1'),
    ]),
  );
}
