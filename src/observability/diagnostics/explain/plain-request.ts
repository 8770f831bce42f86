import { hash64 } from '../../../protocol/sip/index.ts';

/** An optional method, and an address that may be in quotes or angle brackets. */
const addressLine =
  /^(?:([A-Z]+) +)?["<]?((?:(?:sips?|tel|urn):|(?:https?|wss?):\/\/|\/)[^\s"<>]*)[">]?$/iu;

/**
 * Expands a SIP URI to an INVITE, and a URL or path to a GET. A method may precede the address, and headers may follow
 * it on further lines. Returns undefined for any other text.
 */
export function plainRequest(text: string): string | undefined {
  const [first = '', ...given] = text
    .trim()
    .split(/[\r\n]+/u)
    .map((line) => line.trim());
  const [, method, address] = addressLine.exec(first) ?? [];
  if (address === undefined || !given.every((line) => /^[\w-]+: /u.test(line))) return undefined;
  const expand = /^(?:sip|tel|urn)/iu.test(address) ? sipLines : httpLines;
  const [start, ...defaults] = expand(address, method?.toUpperCase());
  const names = new Set(given.map(nameOf));
  return start && [start, ...given, ...defaults.filter((it) => !names.has(nameOf(it)))].join('\n');
}

function nameOf(header: string): string {
  return header.slice(0, header.indexOf(':')).toLowerCase();
}

/** A REGISTER names its user in To and From, and only the domain in its Request-URI (RFC 3261 section 10.2). */
function sipLines(uri: string, method = 'INVITE'): readonly string[] {
  const isRegister = method === 'REGISTER';
  const id = hash64(uri);
  return [
    `${method} ${isRegister ? uri.replace(/^(\w+:)[^@]*@/u, '$1') : uri} SIP/2.0`,
    `Via: SIP/2.0/UDP 192.0.2.1;branch=z9hG4bK${id}`,
    'Max-Forwards: 70',
    `From: <${isRegister ? uri : 'sip:caller@example.com'}>;tag=1`,
    `To: <${uri}>`,
    `Call-ID: ${id}`,
    `CSeq: 1 ${method}`,
  ];
}

/** Writes the request as a browser does, which escapes the path and leaves out the fragment. */
function httpLines(address: string, method = 'GET'): readonly string[] {
  const url = URL.parse(address.startsWith('/') ? `http://example.com${address}` : address);
  if (url === null) return [];
  const upgrade = url.protocol.startsWith('ws')
    ? ['Connection: Upgrade', 'Upgrade: websocket']
    : [];
  return [`${method} ${url.pathname}${url.search} HTTP/1.1`, `Host: ${url.host}`, ...upgrade];
}
