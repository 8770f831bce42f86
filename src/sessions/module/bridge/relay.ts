import { canonicalName, type ResponseParts, type SipMessage } from '../../../protocol/sip/index.ts';
import { withSdp } from '../dialogs/call-answer.ts';
import {
  checkedBody,
  checkFields,
  hasField,
  relayedFields,
  requestFields,
  type Field,
} from '../messages/content.ts';
import type { EmbeddedApplication, RelayedMessage, RelayedSdp, Session } from '../interface.ts';
import { plainAcknowledgement, type Acknowledgement } from '../dialogs/invitation.ts';
import { applicationLimits } from '../limits.ts';
import { negotiatesMedia } from '../messages/sdp-origin.ts';
import { sdpRangeIn } from '../messages/sdp-part.ts';
import type { StoredDialog } from '../dialogs/stored-dialog.ts';
import type { StoredDialogs } from '../dialogs/stored-dialogs.ts';
import type { Subject } from '../visit.ts';
import { fieldsIn, RelayedChallenges, type Destination } from './challenges.ts';
import { isFromTrustedSource, withPermittedIdentities, type Trust } from './identity.ts';
import { withTranslatedDialogs } from './transfer.ts';

/** The bridge that a message crosses, and its direction. */
export type Direction = Omit<RelayedMessage, 'method' | 'status'>;

export interface RelayOptions {
  readonly application: Pick<EmbeddedApplication, 'relayHeaders' | 'relaySdp'>;
  readonly dialogs: StoredDialogs;
  /** Runs module code, and catches and logs its errors. */
  readonly guard: (call: () => unknown, subject: Subject) => void;
  readonly count: (reason: string) => void;
  /** Starts a one-shot timer and returns a function that cancels it. */
  readonly after: (delayMs: number, callback: () => void) => () => void;
}

/** The headers without which a message has no meaning. They cross even if the module's allow list omits them. */
const essentialFields: ReadonlySet<string> = new Set([
  'content-type',
  'content-encoding',
  'content-disposition',
  'event',
  'subscription-state',
  'refer-to',
  'replaces',
  'info-package',
]);

/**
 * Decides which headers and which SDP cross a bridge, and runs the module's `relayHeaders` and `relaySdp` on them.
 *
 * A bridge is two dialogs, called legs. `IncomingBridge` creates both from an INVITE, `DialogBridge` adds a leg to an
 * existing dialog, and `RelayedRequest` carries the later requests. The legs store all that a bridge needs, so a new
 * primary continues it after a failover.
 */
export class Relay {
  readonly #options: RelayOptions;
  readonly #challenges = new RelayedChallenges();

  constructor(options: RelayOptions) {
    this.#options = options;
  }

  /**
   * Returns the headers with which a request continues on the other leg.
   * @param destination identifies the recipient, which gets only the credentials that it has asked for
   */
  requestHeaders(
    request: SipMessage,
    direction: Direction,
    trust: Trust,
    destination: Destination,
  ): readonly Field[] {
    // The request's own source counts too, because a stored dialog may lack its trust.
    const isSenderTrusted = trust.isSenderTrusted || isFromTrustedSource(request);
    const fields = crossingFields(request, { ...trust, isSenderTrusted });
    const message = { ...direction, method: request.method, status: undefined };
    const { dialogs } = this.#options;
    return [
      ...withTranslatedDialogs(this.#filtered(fields, message), dialogs, direction.session),
      ...this.#challenges.credentials(request, destination),
    ];
  }

  /**
   * Returns the response to `request` that corresponds to a response on the other leg. Its body has not passed
   * {@link sdp} yet.
   */
  response(
    response: SipMessage,
    request: SipMessage,
    direction: Direction,
    trust: Trust,
    destination: Destination,
  ): ResponseParts & { readonly headers: readonly Field[]; readonly body: Uint8Array } {
    const { status, body } = response;
    const fields = [...crossingFields(response, trust)];
    // In these responses, Contact lists other targets and is not the address of a leg (RFC 3261 section 20.10).
    const hasTargets = (status >= 300 && status < 400) || status === 485;
    if (hasTargets) fields.push(...fieldsIn(response, ['Contact']));
    const headers = this.#filtered(fields, { ...direction, method: request.method, status });
    const reason = reasonOf(response);
    if (status !== 401 && status !== 407) return { status, ...reason, headers, body };
    const challenges = this.#challenges.challenges(response, request, destination);
    // A 401 or 407 must carry a challenge (RFC 3261 sections 21.4.2 and 21.4.8).
    if (challenges.length === 0) return { status: 403, headers, body };
    return { status, ...reason, headers: [...headers, ...challenges], body };
  }

  /** Returns the headers with which a response in an early dialog continues on the other leg. */
  responseHeaders(response: SipMessage, direction: Direction, trust: Trust): readonly Field[] {
    const { cseqMethod: method, status } = response;
    return this.#filtered(crossingFields(response, trust), { ...direction, method, status });
  }

  #filtered(fields: readonly Field[], message: RelayedMessage): readonly Field[] {
    const { application, guard } = this.#options;
    if (application.relayHeaders === undefined) return fields;
    const essential = fields.filter(([name]) => essentialFields.has(canonicalName(name)));
    let kept: readonly Field[] = [];
    guard(() => {
      const returned = application.relayHeaders?.(fields, message);
      if (returned === undefined || !(Symbol.iterator in returned)) {
        throw new TypeError(
          'relayHeaders must return an array of [name, value] pairs, and cannot be async',
        );
      }
      checkFields(returned, requestFields);
      kept = returned;
    }, message);
    return [...kept, ...essential.filter(([name]) => !hasField(kept, canonicalName(name)))];
  }

  /**
   * Passes the SDP of a body through the module's `relaySdp`. Without that handler, `done` runs synchronously.
   * @param done receives the body to relay, or undefined if the handler failed
   */
  sdp(body: Uint8Array, message: RelayedSdp, done: (body: Uint8Array | undefined) => void): void {
    const { application, guard, after, count } = this.#options;
    const isNegotiation = negotiatesMedia(message.method) && (message.status ?? 0) < 300;
    if (application.relaySdp === undefined || !isNegotiation) return done(body);
    const bytes = Buffer.from(body);
    const range = sdpRangeIn(bytes.toString('latin1'));
    if (range === undefined) return done(body);
    const [start, end] = range;
    const { promise, resolve, reject } = Promise.withResolvers<unknown>();
    const { relaySdpMs } = applicationLimits;
    const stopTimer = after(relaySdpMs, () => {
      count('sdp-timeout');
      reject(new Error(`relaySdp did not return within ${relaySdpMs} ms; check the media relay`));
    });
    const run = async (): Promise<unknown> =>
      application.relaySdp?.(bytes.toString('utf8', start, end), message);
    guard(() => void run().then(resolve, reject), message);
    guard(async () => {
      let result: Uint8Array | undefined;
      try {
        const sdp = await promise;
        if (typeof sdp !== 'string' || sdp === '')
          throw new TypeError('relaySdp must return the SDP as a string');
        result = checkedBody(
          Buffer.concat([bytes.subarray(0, start), Buffer.from(sdp), bytes.subarray(end)]),
        );
      } finally {
        stopTimer();
        done(result);
      }
    }, message);
  }

  /**
   * Waits for the ACK on the leg `from`, whose 2xx carried an offer, and passes the SDP answer to the leg `to`.
   */
  lateAnswer(
    from: StoredDialog,
    to: StoredDialog,
    done: (content: Acknowledgement, isFailed: boolean) => void,
  ): void {
    from.whenAcknowledged((ack) => {
      if (ack === undefined || ack.body.length === 0) return done(plainAcknowledgement, false);
      const message = { ...directionOf(from, to), method: 'ACK', status: undefined };
      this.sdp(ack.body, { ...message, type: 'answer' }, (body) => {
        if (body === undefined) return done(plainAcknowledgement, true);
        const sent = this.#options.dialogs.outgoingSdp(to, body);
        done(withSdp(sent, ack), false);
      });
    });
  }

  /** Logs an error if the module asks `connect` for a session that the new leg cannot join. */
  checkSession(requested: Session | undefined, own: Session): void {
    if (requested === undefined || requested.key === own.key) return;
    this.#options.guard(
      () => {
        throw new TypeError(
          'connect() cannot put the new call into another session, because both legs must fail over together; it uses the session of the existing leg. Remove the session option, or write a rule that gives both the same routing key',
        );
      },
      { session: own },
    );
  }
}

/** Returns the headers that `relayHeaders` receives. Whatever it returns is the module's own choice, and crosses. */
function crossingFields(message: SipMessage, trust: Trust): readonly Field[] {
  return withPermittedIdentities(relayedFields(message), message, trust);
}

/** Describes a message that arrives on the leg `from` of an established bridge. */
export function directionOf(from: StoredDialog, to: StoredDialog): Direction {
  const { side, session } = from;
  const [caller, callee] = side === 'caller' ? [from, to] : [to, from];
  return { from: side, callId: caller.callId, calleeId: callee.id, session };
}

/** Returns whether a body, which may be multipart, carries an offer or an answer. */
export function carriesSdp(body: Uint8Array): boolean {
  return body.length > 0 && /^v=0/m.test(Buffer.from(body).toString('latin1'));
}

/** Returns the reason phrase of a response, unless it is empty or has control characters. */
function reasonOf({ text, headersStart }: SipMessage): { readonly reason?: string } {
  const reason = /^\S+ \d{3} ([ -~\x80-\xff]+)\r?\n$/.exec(text.slice(0, headersStart))?.[1];
  return reason === undefined ? {} : { reason };
}

/** Runs steps one after another, so that a response cannot overtake an earlier one that waits for `relaySdp`. */
export class Steps {
  readonly #queue: ((next: () => void) => void)[] = [];

  /** True if so many steps wait that a provisional response should be dropped. */
  get isFull(): boolean {
    return this.#queue.length >= applicationLimits.earlyResponsesMax;
  }

  add(step: (next: () => void) => void): void {
    if (this.#queue.push(step) === 1) step(this.#next);
  }

  readonly #next = (): void => {
    this.#queue.shift();
    this.#queue[0]?.(this.#next);
  };
}
