import type { Clock } from '../../base/clock.ts';
import { noDigest } from '../../base/key-digest.ts';
import {
  HeaderBlock,
  TextExchange,
  type RequestHead,
  type RequestReceiver,
  type ResponseHead,
  type ResponseReceiver,
} from '../../protocol/http/index.ts';

/**
 * Requests from one peer to another that carry JSON and return JSON, such as session replication. They travel
 * as HTTP exchanges on the link, so they have flow control. An envelope that names no instance marks an exchange as
 * meant for the receiving peer itself. Peers are authenticated, so the JSON is trusted and not validated.
 *
 * This is the easiest way to add a message with more than a few short fields. Declare a `PeerRequest` beside the
 * feature's types, serve it at the `MessageDispatcher`, and describe the request in `link.proto`. A request concerns only
 * its two peers, so the sender checks the level that the receiver announces, rather than the cluster's.
 */

/** The envelope that addresses a request to the receiving peer itself rather than to an instance. */
const envelope = {
  keyDigest: noDigest,
  instance: '',
  reason: 'addressed',
  ringVersion: '',
  ingressPeer: '',
  hop: 1,
  transaction: '',
} as const;

/** The part of the links that carries HTTP exchanges. */
export interface RequestLinks {
  openHttp(
    peer: string,
    head: RequestHead,
    marked: typeof envelope,
    response: ResponseReceiver,
  ): RequestReceiver | undefined;
}

/** One kind of JSON request between peers, with the types of its content and of its reply. */
export class PeerRequest<Content, Reply> {
  readonly path: string;
  readonly #method: 'GET' | 'POST';
  readonly #bytesMax: number;

  /**
   * @param method `POST` carries the content in the body. `GET` carries the content in the query string, and its reply
   *   has no flow control, so the content and the reply of a `GET` must be small.
   * @param bytesMax The size limit of a body in either direction.
   */
  constructor(method: 'GET' | 'POST', path: string, bytesMax: number) {
    this.#method = method;
    this.path = path;
    this.#bytesMax = bytesMax;
  }

  /**
   * Sends the request. There is no timeout, so a caller that needs one resets the returned exchange.
   *
   * @param done Receives the reply, or undefined if the exchange failed or the peer does not serve this kind.
   * @returns Undefined if there is no link to the peer. `done` is not called in that case.
   */
  send(
    links: RequestLinks,
    peer: string,
    content: Content,
    done: (reply: Reply | undefined) => void,
  ): Pick<RequestReceiver, 'reset'> | undefined {
    const json = JSON.stringify(content);
    const isGet = this.#method === 'GET';
    const body = Buffer.from(isGet ? '' : json);
    const head: RequestHead = {
      method: this.#method,
      target: isGet ? `${this.path}?${encodeURIComponent(json)}` : this.path,
      headers: HeaderBlock.empty,
      framing: isGet ? { kind: 'none' } : { kind: 'length', bytes: body.length },
    };
    const exchange = new TextExchange(this.#bytesMax, (text) =>
      done(text === undefined ? undefined : (JSON.parse(text) as Reply)),
    );
    const receiver = links.openHttp(peer, head, envelope, exchange);
    if (receiver !== undefined) exchange.say(body, receiver);
    return receiver;
  }

  /** Sends the request with a timeout. The result is undefined at once if there is no link, and later if there is no reply. */
  ask(
    links: RequestLinks,
    clock: Clock,
    peer: string,
    content: Content,
    timeoutMs: number,
  ): Promise<Reply | undefined> | undefined {
    const { promise, resolve } = Promise.withResolvers<Reply | undefined>();
    const exchange = this.send(links, peer, content, resolve);
    if (exchange === undefined) return undefined;
    const cancel = clock.schedule(clock.now() + timeoutMs, () => {
      exchange.reset('timeout');
      resolve(undefined);
    });
    return promise.finally(cancel);
  }

  /**
   * Serves a received request with `handle`. Content that is not JSON throws, which resets the exchange. The handler of
   * a `POST` may return a promise.
   */
  serve(
    { target }: RequestHead,
    response: ResponseReceiver,
    handle: (content: Content) => Reply | Promise<Reply>,
  ): RequestReceiver {
    const replyTo = (json: string): Reply | Promise<Reply> => handle(JSON.parse(json) as Content);
    const begin = (reply: unknown): Buffer => {
      const body = Buffer.from(JSON.stringify(reply));
      response.head(responseHead(200, body.length));
      return body;
    };
    if (this.#method === 'GET') {
      response.data(begin(replyTo(decodeURIComponent(target.slice(this.path.length + 1)))));
      return endResponse(response);
    }
    const exchange: TextExchange = new TextExchange(this.#bytesMax, (text) => {
      if (text === undefined) return response.reset('limit');
      const reply = replyTo(text);
      const say = (ready: Reply): void => exchange.say(begin(ready), response);
      if (reply instanceof Promise) reply.then(say).catch(() => response.reset('broken'));
      else say(reply);
    });
    return exchange;
  }
}

/** Responds 404 to a request for a feature that this peer does not run. */
export function rejectRequest(response: ResponseReceiver): RequestReceiver {
  response.head(responseHead(404, 0));
  return endResponse(response);
}

function responseHead(status: number, bytes: number): ResponseHead {
  return { status, reason: '', headers: HeaderBlock.empty, framing: { kind: 'length', bytes } };
}

/** Ends the response and returns a receiver that discards the rest of the request. */
function endResponse(response: ResponseReceiver): RequestReceiver {
  response.end([]);
  return new TextExchange(0, () => undefined);
}
