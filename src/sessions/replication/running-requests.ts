import { BoundedCache } from '../../base/bounded-cache.ts';
import { fnv1aText } from '../../base/fnv1a.ts';
import type { KeyDigest } from '../../base/key-digest.ts';
import {
  runnerOf,
  type Messenger,
  type RequestEnded,
  type RequestQuery,
  type Runner,
} from '../../cluster/messages/index.ts';
import { hash64, type SipMessage } from '../../protocol/sip/index.ts';
import { isRetransmitted } from '../../proxy/sip-proxy/rewrite/return-path.ts';
import { sessionLimits } from './limits.ts';

/*
 * A client on UDP retransmits its request until it gets a response (RFC 3261 section 17.1). If the request's handler kills
 * or blocks the process, each retransmission would stop one more peer.
 *
 * A process therefore reports each such request to another process, its witness, before the module gets it, and again once
 * the module has dealt with it. All processes rank the witnesses of a request alike. The next process that gets the request
 * thus either is the witness or queries it, and finds out that the request was running in a process that has failed.
 */

export interface RunningRequestsOptions {
  readonly self: string;
  /** The start time of this process in seconds. */
  readonly epoch: number;
  readonly now: () => number;
  /** The Unix time at which `now` was 0. */
  readonly originMs: number;
  readonly messenger: Messenger;
  /** Lists the other processes that run a module and have a link to this one. */
  readonly witnesses: () => readonly Runner[];
  readonly isRunning: (process: Runner) => boolean;
}

interface OwnRequest {
  /** The process that has yet to learn of the request's end. */
  witness: string | undefined;
  /** The process that had the request before, and has not finished it. */
  former: Runner | undefined;
}

interface Waiting {
  readonly request: SipMessage;
  readonly proceed: () => void;
  isReady: boolean;
}

export class RunningRequests {
  readonly #options: RunningRequestsOptions;
  readonly #own = new BoundedCache<OwnRequest>(sessionLimits.requestsRemembered);
  readonly #witnessed = new BoundedCache<Runner & { untilMs: number }>(
    sessionLimits.requestsRemembered,
  );
  /** The requests of each session that wait for their witness, and those that must not overtake them. */
  readonly #lines = new Map<KeyDigest, Waiting[]>();
  /** The request that is leaving its line. */
  #released: SipMessage | undefined;

  constructor(options: RunningRequestsOptions) {
    this.#options = options;
  }

  /** Returns false if the module may get a request now. Otherwise it calls `proceed` later, in the session's order of arrival. */
  hold(key: KeyDigest, request: SipMessage, proceed: () => void): boolean {
    if (request === this.#released) return false;
    const waiting = { request, proceed, isReady: false };
    waiting.isReady = !this.#report(request, () => this.#release(key, waiting));
    const line = this.#lines.get(key) ?? [];
    if (waiting.isReady && line.length === 0) return false;
    line.push(waiting);
    this.#lines.set(key, line);
    return true;
  }

  /** Returns the name of the instance in whose process a request was running when that failed. */
  interruptedAt(request: SipMessage): string | undefined {
    const former = this.#own.peek(idOf(request))?.former;
    return former === undefined || this.#options.isRunning(former) ? undefined : former.instance;
  }

  /** Must be called once the module has dealt with a request, which another process may then run again after a failure. */
  ended(request: SipMessage): void {
    const { messenger, self } = this.#options;
    const id = idOf(request);
    const own = this.#own.peek(id);
    if (own?.witness !== undefined)
      messenger.notify(own.witness, { kind: 'request-ended', request: id, instance: self });
    if (own !== undefined) own.witness = own.former = undefined;
  }

  /** Records another process's request, and returns the process that had it before. */
  witness({ request, instance, epoch }: RequestQuery): Runner | undefined {
    const former = this.#unfinishedAt(request);
    const untilMs = this.#options.now() + sessionLimits.runningRequestMs;
    this.#witnessed.setComputed(request, { instance, epoch, untilMs });
    return former;
  }

  witnessEnd({ request, instance }: RequestEnded): void {
    const runner = this.#witnessed.peek(request);
    if (runner?.instance === instance) runner.untilMs = -Infinity;
  }

  #unfinishedAt(id: string): Runner | undefined {
    const runner = this.#witnessed.peek(id);
    return runner !== undefined && this.#options.now() < runner.untilMs ? runner : undefined;
  }

  /** Returns false if the request needs no report, or has had it. Otherwise it calls `done` later. */
  #report(request: SipMessage, done: () => void): boolean {
    // These two follow an INVITE, which no other process has.
    if (request.method === 'ACK' || request.method === 'CANCEL' || !isRetransmitted(request))
      return false;
    const { messenger, witnesses, self, epoch, originMs, now } = this.#options;
    const id = idOf(request);
    if (this.#own.peek(id) !== undefined) return false;
    const own = {
      witness: witnessOf(id, witnesses(), originMs + now()),
      former: this.#unfinishedAt(id),
    };
    this.#own.setComputed(id, own);
    if (own.witness === undefined) return false;
    const query = { kind: 'begin-request', request: id, instance: self, epoch } as const;
    messenger.query([own.witness], query, (found) => {
      own.former ??= runnerOf(found);
      done();
    });
    return true;
  }

  #release(key: KeyDigest, waiting: Waiting): void {
    const line = this.#lines.get(key)!;
    waiting.isReady = true;
    while (line[0]?.isReady === true) {
      const { request, proceed } = line.shift()!;
      if (line.length === 0) this.#lines.delete(key);
      this.#released = request;
      proceed();
      this.#released = undefined;
    }
  }
}

/** The branch is left out, because a proxy that tries another peer gives the same request a new one. */
function idOf({ callId, fromTag = '', cseqNumber, method }: SipMessage): string {
  return hash64(callId, ` ${fromTag} ${cseqNumber} ${method}`);
}

/**
 * Uses rendezvous hashing, so the failure of one process changes no other's rank. A process that has just started ranks
 * last, because it has missed the earlier reports.
 */
function witnessOf(id: string, candidates: readonly Runner[], unixMs: number): string | undefined {
  const rankOf = ({ instance, epoch }: Runner): number => {
    const isNew = unixMs - epoch * 1_000 < sessionLimits.runningRequestMs;
    return fnv1aText(id, fnv1aText(instance)) - (isNew ? 2 ** 32 : 0);
  };
  let best = candidates[0];
  for (const candidate of candidates) if (rankOf(candidate) > rankOf(best!)) best = candidate;
  return best?.instance;
}
