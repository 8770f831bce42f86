import { kindOpenedBy } from '../../proxy/http-proxy/long-connection.ts';
import type { RequestHead, RequestReceiver, ResponseReceiver } from '../../protocol/http/index.ts';

/**
 * Counts the HTTP requests that this instance has forwarded to their primaries. Their responses return through this peer,
 * so its shutdown must wait for them. It does not wait for a WebSocket or an event stream, whose client reconnects.
 */
export class ForwardedRequests {
  readonly #open = new Set<object>();

  get size(): number {
    return this.#open.size;
  }

  /** @param open sends the request, and returns undefined if the primary is unreachable */
  track(
    { method }: RequestHead,
    response: ResponseReceiver,
    open: (response: ResponseReceiver) => RequestReceiver | undefined,
  ): RequestReceiver | undefined {
    const ended = (): void => void this.#open.delete(watched);
    const watched: ResponseReceiver = {
      head: (head) => {
        if (kindOpenedBy(head, method) !== undefined) ended();
        response.head(head);
      },
      data: (chunk) => response.data(chunk),
      end: (trailers) => {
        ended();
        response.end(trailers);
      },
      reset: (code) => {
        ended();
        response.reset(code);
      },
      pause: () => response.pause(),
      resume: () => response.resume(),
    };
    this.#open.add(watched);
    const receiver = open(watched);
    if (receiver === undefined) ended();
    return (
      receiver && {
        get isBuffering() {
          return receiver.isBuffering === true;
        },
        data: (chunk) => receiver.data(chunk),
        end: (trailers) => receiver.end(trailers),
        reset: (code) => {
          ended();
          receiver.reset(code);
        },
        pause: () => receiver.pause(),
        resume: () => receiver.resume(),
      }
    );
  }
}
