import type { Counters } from '../../base/counters.ts';
import type { RequestHead, RequestReceiver, ResponseReceiver } from '../../protocol/http/index.ts';
import type { Assignment } from '../../protocol/sip/index.ts';
import type { Notification, PeerMessage, Query } from './messages.ts';
import { notificationTable } from './notifications.ts';
import { queryTable } from './queries.ts';
import { rejectRequest, type PeerRequest } from './requests.ts';

type OfKind<Kind> = Extract<PeerMessage, { readonly kind: Kind }>;
type Serve = (head: RequestHead, response: ResponseReceiver) => RequestReceiver;

/**
 * Decodes the control messages that arrive on links, and passes each one to the handler of its kind. A kind has at most
 * one handler. Without one, a notification is ignored and a query gets an empty answer.
 */
export class MessageDispatcher {
  readonly #handlers = new Map<string, (message: never) => unknown>();
  readonly #servers = new Map<string, Serve>();

  constructor(counters: Counters) {
    this.#subscribe('malformed', ({ counter }) => {
      counters.count(counter, 'malformed');
    });
  }

  on<Kind extends Notification['kind']>(
    kind: Kind,
    handler: (message: OfKind<Kind>) => void,
  ): void {
    this.#subscribe(kind, handler);
  }

  answer<Kind extends Query['kind']>(
    kind: Kind,
    handler: (query: OfKind<Kind>) => Assignment | undefined,
  ): void {
    this.#subscribe(kind, handler);
  }

  /** @param handler undefined if this peer does not run the feature, so that the request gets 404 */
  serve<Content, Reply>(
    request: PeerRequest<Content, Reply>,
    handler: ((content: Content) => Reply | Promise<Reply>) | undefined,
  ): void {
    this.#servers.set(request.path, (head, response) =>
      handler === undefined ? rejectRequest(response) : request.serve(head, response, handler),
    );
  }

  /** Handles a `Note` frame. */
  readonly note = (transaction: string, assignment: Assignment): void => {
    this.#dispatch(notificationTable.decode(transaction, assignment));
  };

  /** Handles an `Ask` frame, and returns the content of the `Answer` frame. */
  readonly ask = (transaction: string, proposal: Assignment | undefined): Assignment | undefined =>
    this.#dispatch(queryTable.decode(transaction, proposal)) as Assignment | undefined;

  /** Handles an HTTP exchange whose envelope names no instance. An unknown path throws, which resets the exchange. */
  request(head: RequestHead, response: ResponseReceiver): RequestReceiver {
    const serve = this.#servers.get(head.target.split('?', 1)[0]!);
    if (serve !== undefined) return serve(head, response);
    throw new Error(`another peer sent the unknown request ${head.method} ${head.target}`);
  }

  #subscribe<Kind extends string>(kind: Kind, handler: (message: OfKind<Kind>) => unknown): void {
    if (this.#handlers.has(kind)) throw new Error(`the peer message ${kind} already has a handler`);
    this.#handlers.set(kind, handler);
  }

  #dispatch(message: PeerMessage): unknown {
    return this.#handlers.get(message.kind)?.(message as never);
  }
}
