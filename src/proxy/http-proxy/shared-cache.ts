import type { RequestHead, ResponseHead } from '../../protocol/http/index.ts';

/** The headers that address only shared caches and take precedence over Cache-Control, as in RFC 9213. */
const targetedHeaders = ['cdn-cache-control', 'surrogate-control', 'x-accel-expires'];

/** With a list of headers, `private` restricts only those headers (RFC 9111 section 5.2.2.7). */
const forbidsStoring = /(?:^|,)\s*(?:private|no-store)\s*(?:,|$)/iu;
const invitesStoring = /\bpublic\b|\b(?:s-maxage|max-age)="?0*[1-9]|\bstale-/iu;
const demandsValidation = /\bno-cache\b(?!=)|\b(?:s-maxage|max-age)=/iu;

/** The media types of generated responses, and a path whose extension is not that of a script. */
const generatedType = /^(?:text\/(?:html|plain|xml|event-stream)|application\/[^;]*(?:json|xml))/iu;
const filePath = /^[^?]*\.(?!(?:php|as[hmp]x?|js[fp]|xhtml|do|action|cgi)\b)[a-z]\w{1,4}(?:\?|$)/iu;

/**
 * Returns whether a shared cache is likely to store a response. Depending on the cache, a Set-Cookie header would
 * prevent that, or would be served to all clients.
 *
 * RFC 9111 section 3 lets a cache store almost any response to a GET. If the headers give no lifetime, caches estimate
 * one from Last-Modified (section 4.2.2), and CDNs assign one to static files.
 */
export function suitsSharedCache(
  request: RequestHead,
  { status, headers }: Pick<ResponseHead, 'status' | 'headers'>,
): boolean {
  // A cache copies the headers of a 304 response into its stored response (RFC 9111 section 4.3.4).
  if (status === 304 || targetedHeaders.some((name) => headers.has(name))) return true;
  const control = headers.all('cache-control').join();
  if (forbidsStoring.test(control)) return false;
  if (invitesStoring.test(control)) return true;
  if (request.method !== 'GET' && request.method !== 'HEAD') return false;
  if (headers.has('last-modified')) return true;
  if (demandsValidation.test(control)) return headers.has('etag');
  if (headers.has('expires')) return true;
  return (
    filePath.test(request.target) ||
    !generatedType.test(headers.get('content-type') ?? 'text/plain')
  );
}
