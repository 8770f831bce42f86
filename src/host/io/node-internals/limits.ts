/** Forced garbage collection of HTTP body buffers. */
export const memoryLimits = {
  /** The number of body bytes after which a minor garbage collection frees their buffers. */
  bytesPerCollection: 10_485_760,
} as const;

/** The buffers that all HTTP/1.1 sockets share. */
export const bufferLimits = {
  /** The size of a receive buffer, which is that of one read in Node. */
  readBytes: 65_536,
  /** The number of read lengths, counted from 0, whose views are reused. Each view takes about 100 bytes. */
  readViews: 2_048,
  /** The size of the send buffer. Larger writes go through the socket's stream. */
  writeBytes: 65_536,
} as const;
