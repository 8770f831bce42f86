/** Finds the SDP in a body. In a multipart body, the SDP ends before the next boundary (RFC 2046 section 5.1.1). */
export function sdpRangeIn(body: string): readonly [start: number, end: number] | undefined {
  const start = body.search(/^v=0/m);
  if (start < 0) return undefined;
  const end = body.indexOf('\r\n--', start);
  return [start, end < 0 ? body.length : end];
}

/** Returns the SDP of a message, without the other parts of a multipart body. */
export function sdpIn({ body }: { readonly body: Buffer }): string | undefined {
  if (body.length === 0) return undefined;
  const text = body.toString();
  const range = sdpRangeIn(text);
  return range && text.slice(...range);
}
