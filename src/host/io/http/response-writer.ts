import {
  chunkLine,
  endToEndTrailers,
  type GatheredOutput,
  type HeaderBlock,
  type HeaderList,
  lastChunk,
  mayHaveBody,
  noBody,
  type ReceivedFraming,
  type ReceivedRequest,
  type ResponseHead,
  serializeResponseHead,
} from '../../../protocol/http/index.ts';
import type { ClientWriter } from '../../../proxy/http-proxy/exchange/ports.ts';

/** The first bytes of every status line. */
const beginning = 'HTTP/1.1 ';
/**
 * The maximum number of bytes sent early to probe a half-closed client. Two writes detect a disconnected client: the
 * first causes a TCP reset, and the second fails because of it.
 */
const sentAheadMax = 2;

/** Writes the response to one HTTP/1.x request, in a framing that the client supports. */
export class ResponseWriter implements ClientWriter {
  isStarted = false;
  isPersistent: boolean;
  readonly #output: GatheredOutput;
  readonly #method: string;
  readonly #version: ReceivedRequest['version'];
  #body: ReceivedFraming = noBody;
  #left = 0;
  #sentAhead = 0;

  constructor(output: GatheredOutput, request: ReceivedRequest) {
    this.#output = output;
    this.#method = request.method;
    this.#version = request.version;
    this.isPersistent = request.isPersistent;
  }

  /** Writes a 1xx response, except to an HTTP/1.0 client, which does not support them (RFC 9110 section 15.2). */
  interim(head: ResponseHead): void {
    if (this.#version === '1.0') return;
    this.#headText(serializeResponseHead(head, noBody, ''));
    this.#output.flush();
  }

  /**
   * Probes a half-closed client by sending one harmless byte early: the next character of the status line, or a leading
   * zero of the next chunk size. A waiting client sees only a slow response, while a closed one causes a reset.
   */
  sendAhead(): void {
    const isInChunks = this.#body.kind === 'chunked';
    if (this.#sentAhead === sentAheadMax || (this.isStarted && !isInChunks)) return;
    this.#output.text(this.isStarted ? '0' : beginning.charAt(this.#sentAhead));
    this.#sentAhead++;
    this.#output.flush();
  }

  head(head: ResponseHead, cookies: HeaderBlock, date: string): void {
    const isTunnel = head.framing.kind === 'tunnel';
    const hasBody = isTunnel || mayHaveBody(head.status, this.#method);
    const framing = hasBody ? this.#framing(head) : this.#announced(head);
    if (isTunnel || (hasBody && framing.kind === 'close')) this.isPersistent = false;
    const dated = head.headers.has('date') ? '' : `Date: ${date}\r\n`;
    const extra = `${cookies.text}${dated}${isTunnel ? '' : this.#connection()}`;
    this.#headText(serializeResponseHead(head, framing, extra));
    this.isStarted = true;
    this.#body = hasBody ? framing : noBody;
    this.#left = framing.kind === 'length' ? framing.bytes : 0;
  }

  data(chunk: Uint8Array): boolean {
    switch (this.#body.kind) {
      case 'none':
        return true;
      case 'length':
        if (chunk.length > this.#left) return false;
        this.#left -= chunk.length;
        this.#output.bytes(chunk);
        return true;
      case 'chunked':
        if (chunk.length === 0) return true;
        this.#sentAhead = 0;
        this.#output.text(chunkLine(chunk.length));
        this.#output.bytes(chunk);
        this.#output.text('\r\n');
        return true;
      case 'close':
      case 'tunnel':
        this.#output.bytes(chunk);
        return true;
    }
  }

  end(trailers: HeaderList): boolean {
    if (this.#body.kind === 'chunked') this.#output.text(lastChunk(endToEndTrailers(trailers)));
    return this.#body.kind !== 'length' || this.#left === 0;
  }

  #headText(text: string): void {
    this.#output.text(this.#sentAhead === 0 ? text : text.slice(this.#sentAhead));
    this.#sentAhead = 0;
  }

  #connection(): string {
    if (!this.isPersistent) return 'Connection: close\r\n';
    return this.#version === '1.0' ? 'Connection: keep-alive\r\n' : '';
  }

  #framing(head: ResponseHead): ReceivedFraming {
    switch (head.framing.kind) {
      case 'none':
        return { kind: 'length', bytes: 0 };
      case 'length':
      case 'tunnel':
        return head.framing;
      case 'chunked':
        return this.#version === '1.0' ? { kind: 'close' } : head.framing;
    }
  }

  /** Returns the framing headers that a response without a body may still announce (RFC 9110 section 8.6). */
  #announced(head: ResponseHead): ReceivedFraming {
    if (this.#method === 'HEAD' && head.framing.kind === 'chunked') {
      return this.#framing(head);
    }
    const mayAnnounce = head.status >= 200 && head.status !== 204;
    return mayAnnounce && head.framing.kind === 'length' ? head.framing : noBody;
  }
}
