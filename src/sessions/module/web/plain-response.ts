import type { EmbeddedHttpResponse } from '../interface.ts';

/** Returns a response with one line of text, which the peer sends in place of the module's. */
export function plainResponse(
  status: number,
  text: string,
  headers: EmbeddedHttpResponse['headers'] = [],
): EmbeddedHttpResponse {
  return {
    status,
    headers: [['Content-Type', 'text/plain; charset=utf-8'], ...headers],
    body: `${text}\n`,
  };
}
