import type { KeyDigest } from '../../base/key-digest.ts';
import { defaultPool } from '../../base/pool.ts';
import type {
  HeaderList,
  RequestHead,
  RequestReceiver,
  ResetCode,
  ResponseHead,
  ResponseReceiver,
} from '../../protocol/http/index.ts';
import { keepField, type StoredValues } from './index.ts';
import { digestOfVisitor } from '../../protocol/ring/index.ts';
import { lastingKey, type Envelope } from '../../cluster/routing/envelope.ts';

/** Passes one HTTP exchange to the sidecar's server. */
type Serve = (request: RequestHead, response: ResponseReceiver) => RequestReceiver;

/** Handles the `proxy-keep` header field in HTTP requests and responses, as `StoredValueMessages` does for SIP. */
export class StoredValuePages {
  readonly #values: Pick<StoredValues, 'keep' | 'tell'>;
  readonly #keyBegunBy: (head: ResponseHead, pool: string) => KeyDigest | undefined;

  /** @param keyBegunBy Returns the digest of the routing key of the session that a response starts, if any. */
  constructor(
    values: Pick<StoredValues, 'keep' | 'tell'>,
    keyBegunBy: (head: ResponseHead, pool: string) => KeyDigest | undefined,
  ) {
    this.#values = values;
    this.#keyBegunBy = keyBegunBy;
  }

  /**
   * Serves an HTTP request. Clients cannot forge the `proxy-keep` header, because the ingress peer removes all headers
   * named `proxy-*`.
   */
  serve(
    request: RequestHead,
    envelope: Envelope,
    response: ResponseReceiver,
    serve: Serve,
  ): RequestReceiver {
    const key = sessionAt(lastingKey(envelope), envelope);
    const field = key === '' ? '' : this.#values.tell(key);
    const forwarded =
      field === '' ? request : { ...request, headers: request.headers.followedBy(field) };
    const waiting = new WaitingResponse(response, (head, goOn) => this.#take(head, envelope, goOn));
    return waiting.connect(serve(forwarded, waiting));
  }

  #take(head: ResponseHead, envelope: Envelope, goOn: (rest: ResponseHead) => void): void {
    const fields = head.headers.all(keepField);
    if (fields.length === 0) return goOn(head);
    const headers = head.headers.filtered((lower) => lower !== keepField);
    const brought = lastingKey(envelope);
    const key = brought || this.#keyOfBegun(head, envelope);
    const origin = brought === '' ? 'new-cookie' : undefined;
    const replicated = (): void => goOn({ ...head, headers });
    this.#values.keep(key && sessionAt(key, envelope), fields, replicated, origin);
  }

  /**
   * Returns the routing key of a session that a response starts. The stamp cookies in that response carry the same key.
   */
  #keyOfBegun(
    head: ResponseHead,
    { keyDigest, pool = defaultPool }: Envelope,
  ): KeyDigest | undefined {
    const begun = this.#keyBegunBy(head, pool);
    return begun === undefined || keyDigest === '' ? begun : keyDigest;
  }
}

function sessionAt(digest: KeyDigest, { visitor }: Envelope): KeyDigest {
  return digest === '' || visitor === undefined ? digest : digestOfVisitor(digest, visitor);
}

/**
 * Holds back the head of an HTTP response until its session values are replicated. Meanwhile it queues the rest of the
 * response and pauses the server.
 */
class WaitingResponse implements ResponseReceiver {
  readonly #to: ResponseReceiver;
  readonly #take: (head: ResponseHead, goOn: (rest: ResponseHead) => void) => void;
  /**
   * The response events, such as body chunks, that are queued behind a head that waits for replication; undefined while
   * no head is waiting.
   */
  #behind: (() => void)[] | undefined;
  #server: RequestReceiver | undefined;
  #isHeldBack = false;
  #isPausedByClient = false;
  #isGivenUp = false;

  constructor(
    to: ResponseReceiver,
    take: (head: ResponseHead, goOn: (rest: ResponseHead) => void) => void,
  ) {
    this.#to = to;
    this.#take = take;
  }

  get #isWaiting(): boolean {
    return this.#behind !== undefined;
  }

  /** Attaches the server's end of the exchange and returns the receiver that the client's end must use. */
  connect(server: RequestReceiver): RequestReceiver {
    this.#server = server;
    if (this.#isWaiting) this.#holdBack();
    return {
      get isBuffering() {
        return server.isBuffering === true;
      },
      data: (chunk) => server.data(chunk),
      end: (trailers) => server.end(trailers),
      reset: (code) => {
        this.#isGivenUp = true;
        server.reset(code);
      },
      pause: () => {
        this.#isPausedByClient = true;
        server.pause();
      },
      resume: () => {
        this.#isPausedByClient = false;
        if (!this.#isWaiting) server.resume();
      },
    };
  }

  head(head: ResponseHead): void {
    this.#inOrder(() => this.#pass(head));
  }

  data(chunk: Uint8Array): void {
    if (this.#behind === undefined) return this.#to.data(chunk);
    // The connection reuses the chunk's memory for its next read.
    const replica = Uint8Array.from(chunk);
    this.#behind.push(() => this.#to.data(replica));
  }

  end(trailers: HeaderList): void {
    this.#inOrder(() => this.#to.end(trailers));
  }

  reset(code: ResetCode): void {
    this.#inOrder(() => this.#to.reset(code));
  }

  pause(): void {
    this.#to.pause();
  }

  resume(): void {
    this.#to.resume();
  }

  #inOrder(step: () => void): void {
    if (this.#behind === undefined) step();
    else this.#behind.push(step);
  }

  #pass(head: ResponseHead): void {
    this.#behind = [];
    this.#take(head, (rest) => {
      if (this.#isGivenUp) return;
      this.#to.head(rest);
      this.#goOn();
    });
    if (this.#isWaiting) this.#holdBack();
  }

  #holdBack(): void {
    this.#isHeldBack = true;
    this.#server?.pause();
  }

  #goOn(): void {
    const behind = this.#behind ?? [];
    this.#behind = undefined;
    for (const step of behind) this.#again(step);
    if (this.#isWaiting || !this.#isHeldBack) return;
    this.#isHeldBack = false;
    if (!this.#isPausedByClient) this.#server?.resume();
  }

  /**
   * Replays a queued response event. The client may have reset the exchange meanwhile, or a further response head may
   * be waiting for replication.
   */
  #again(step: () => void): void {
    if (!this.#isGivenUp) this.#inOrder(step);
  }
}
