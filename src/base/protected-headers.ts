/** The SIP headers, with their compact forms, on which routing, transactions, dialogs or framing depend. */
export const protectedHeaders: ReadonlySet<string> = new Set([
  ...['via', 'v', 'from', 'f', 'to', 't', 'call-id', 'i', 'cseq', 'contact', 'm', 'max-forwards'],
  ...['route', 'record-route', 'path', 'content-length', 'l', 'content-type', 'c', 'rack', 'rseq'],
]);
