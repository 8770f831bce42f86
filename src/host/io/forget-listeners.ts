import type { Http2Stream } from 'node:http2';

/**
 * Removes all listeners from a stream that has emitted 'close'. Node may keep the stream alive until a full garbage
 * collection, so minor collections would otherwise copy all that its listeners refer to.
 */
export function forgetListeners(stream: Http2Stream): void {
  // Node's own listener for this event would be called once for each of the others.
  stream.removeAllListeners('removeListener');
  stream.removeAllListeners();
}
