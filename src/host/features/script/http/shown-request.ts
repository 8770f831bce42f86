import { queryParameter } from '../../../../cluster/routing/query-string.ts';
import { httpSubject } from '../../../../cluster/routing/rule-subjects.ts';
import { clipped } from '../../../../observability/diagnostics/logs/line.ts';
import { shownPath } from '../../../../observability/diagnostics/trace/http-trace-buffer.ts';
import { hostOf, type HttpSubject } from '../../../../protocol/dcr/index.ts';
import {
  endToEndRequestHeaders,
  forwardedLines,
  type HeaderBlock,
  type ReceivedRequest,
} from '../../../../protocol/http/index.ts';
import { hopOf, type HttpRemote } from '../../../../proxy/http-proxy/forward.ts';
import type { HttpScriptRequest } from '../interface.ts';
import type { RunSubject } from '../runner.ts';

/** Removes session IDs from a path for the log. It is undefined if no path has one. */
export type RedactPath = ((path: string) => string) | undefined;

/** A request as the script reads it. Its functions are bound, so that a script may destructure them. */
export class ShownRequest implements HttpScriptRequest, RunSubject {
  readonly method: string;
  readonly target: string;
  readonly path: string;
  readonly clientHost: string;
  readonly listener: string | undefined;
  readonly isBodyRead = false;
  readonly header = (name: string): string | undefined => this.#subject.header(name);
  readonly headers = (name: string): readonly string[] => this.#subject.headers(name);
  readonly cookie = (name: string): string | undefined => this.#subject.cookie(name);
  readonly parameter = (name: string): string | undefined => queryParameter(this.target, name);
  readonly #request: ReceivedRequest;
  readonly #remote: HttpRemote;
  readonly #redact: RedactPath;
  #knownSubject: HttpSubject | undefined;
  #controller: AbortController | undefined;

  constructor(
    request: ReceivedRequest,
    remote: HttpRemote,
    client: string,
    path: string,
    redact: RedactPath,
  ) {
    this.method = request.method;
    this.target = request.target;
    this.path = path;
    this.clientHost = client;
    this.listener = remote.listener;
    this.#request = request;
    this.#remote = remote;
    this.#redact = redact;
  }

  get host(): string {
    return hostOf(this.#request.host);
  }

  get signal(): AbortSignal {
    return (this.#controller ??= new AbortController()).signal;
  }

  describe(): object {
    const { method, host, clientHost: client, listener } = this;
    const path = clipped(shownPath(this.target, this.#redact));
    return {
      method,
      host: clipped(host),
      path,
      client,
      listener,
      requestId: this.#remote.requestId,
    };
  }

  abort(): void {
    (this.#controller ??= new AbortController()).abort();
  }

  get #subject(): HttpSubject {
    const { method, target } = this;
    return (this.#knownSubject ??= httpSubject({
      method,
      target,
      headers: this.#trustedHeaders(),
    }));
  }

  /** Replaces the headers that a client could forge with those that the peer writes for the server. */
  #trustedHeaders(): HeaderBlock {
    const remote = this.#remote;
    const { headers, connectionOptions, framing } = this.#request;
    const kept = endToEndRequestHeaders(
      headers,
      connectionOptions,
      framing.kind === 'tunnel',
      remote,
    );
    return kept.followedBy(
      forwardedLines(headers, hopOf(this.#request, remote)) +
        (remote.certificateField ?? '') +
        (framing.kind === 'length' ? `Content-Length: ${framing.bytes}\r\n` : ''),
    );
  }
}
