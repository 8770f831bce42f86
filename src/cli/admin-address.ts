import { InvalidArgumentError } from 'commander';
import { isHost, parseHostPort } from '../host/config/address.ts';

/**
 * Returns the URL of an admin server, given a URL or the `host:port` that a peer prints when it is ready.
 *
 * @throws InvalidArgumentError if the text is neither
 */
export function adminUrl(text: string): string {
  const url = parseHostPort(text) === undefined ? text : `http://${text}`;
  if (/^https?:/iu.test(url) && URL.canParse(url)) return url;
  throw new InvalidArgumentError(errorOf(text));
}

function errorOf(text: string): string {
  if (text === '') return 'It is empty; use host:port or a URL.';
  if (!isHost(text)) return 'Use host:port or a URL, as 127.0.0.1:7948 or http://127.0.0.1:7948.';
  return text.includes(':')
    ? 'An IPv6 address needs brackets and a port, as [::1]:7948.'
    : `The port is missing, as in ${text}:7948.`;
}
