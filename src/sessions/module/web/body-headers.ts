/*
 * Content-Encoding and Content-Length describe a body's bytes, but a module copies them to responses with other bytes, as
 * in `new Response(upstream.body, upstream)`. A copy does not show whether its body was decoded or transformed, so the
 * standard classes must record that where it happens.
 */

/** Matches the lists of codings that Node's `fetch` decodes. One unknown coding makes it leave the whole body alone. */
const decodedCodings = /^(?:\s*(?:(?:x-)?gzip|deflate|br|zstd)\s*(?:,(?!$)|$))+$/iu;

const decodedHeaders = new WeakMap<Headers, Headers>();
const transformedBodies = new WeakSet<object>();
let isTracking = false;

/** Returns the headers of a response, without the encoding and the length of a body that `fetch` has decoded. */
export function headersOfBody({ type }: Response, headers: Headers): Headers {
  if (type === 'default' || !decodedCodings.test(headers.get('content-encoding') ?? ''))
    return headers;
  const decoded = decodedHeaders.get(headers) ?? new Headers(headers);
  if (!decodedHeaders.has(headers)) {
    decoded.delete('content-encoding');
    decoded.delete('content-length');
    decodedHeaders.set(headers, decoded);
  }
  return decoded;
}

/** Returns a response's Content-Length, unless that may be the length from before a transformation. */
export function statedLengthOf(body: Response['body'], headers: Headers): number | undefined {
  const length = body !== null && transformedBodies.has(body) ? '' : headers.get('content-length');
  return /^\d{1,15}$/u.test(length ?? '') ? Number(length) : undefined;
}

/** Changes the standard classes for the whole process. Further calls do nothing. */
export function trackChangedBodies(): void {
  if (isTracking) return;
  isTracking = true;
  mapGetter(Response.prototype, 'headers', headersOfBody);
  mapGetter(TransformStream.prototype, 'readable', (_stream, output) => transformed(output));
  const { prototype } = ReadableStream;
  const pipeThrough = Reflect.get(prototype, 'pipeThrough');
  prototype.pipeThrough = function (...parameters) {
    return transformed(pipeThrough.apply(this, parameters)) as never;
  };
  const clone = Reflect.get(Response.prototype, 'clone');
  Reflect.set(Response.prototype, 'clone', function (this: Response) {
    const isTransformed = this.body !== null && transformedBodies.has(this.body);
    const copy = clone.call(this);
    // Both responses get new streams.
    if (isTransformed) for (const { body } of [this, copy]) transformed(body!);
    return copy;
  });
}

function transformed<Stream extends object>(stream: Stream): Stream {
  transformedBodies.add(stream);
  return stream;
}

function mapGetter<Owner extends object, Name extends keyof Owner>(
  prototype: Owner,
  name: Name,
  map: (owner: Owner, value: Owner[Name]) => Owner[Name],
): void {
  const standard = Object.getOwnPropertyDescriptor(prototype, name)!;
  Object.defineProperty(prototype, name, {
    get(this: Owner): Owner[Name] {
      return map(this, standard.get!.call(this) as Owner[Name]);
    },
  });
}
