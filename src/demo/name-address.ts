/** A Contact, From or To value: the URI, and the header parameters as written. */
export interface NameAddress {
  readonly uri: string;
  readonly parameters: readonly string[];
}

/** Parses a name-addr or bare URI (RFC 3261 section 20.10). Returns undefined if an angle bracket is not closed. */
export function parseNameAddress(value: string): NameAddress | undefined {
  const bare = value.replace(/"(?:[^"\\]|\\.)*"/g, (quoted) => ' '.repeat(quoted.length));
  const open = bare.indexOf('<');
  if (open < 0) {
    // Without angle brackets, all parameters belong to the header and not to the URI.
    const [uri = '', ...parameters] = value.split(';');
    return { uri: uri.trim(), parameters: parameters.map((part) => part.trim()) };
  }
  const close = bare.indexOf('>', open);
  if (close < 0) return undefined;
  const parameters = value
    .slice(close + 1)
    .split(';')
    .slice(1);
  return { uri: value.slice(open + 1, close), parameters: parameters.map((part) => part.trim()) };
}

/** Returns the scheme, user, host and port of a SIP URI. The result is safe to put between angle brackets. */
export function plainSipUri(uri: string): string {
  const match = /^(sips?):(?:([^<>"\s]*)@)?([^@<>"\s;?]+)/i.exec(uri);
  if (match === null) return 'sip:conference.invalid';
  const [, scheme = 'sip', user, host = ''] = match;
  return `${scheme}:${user === undefined ? '' : `${user}@`}${host}`;
}
