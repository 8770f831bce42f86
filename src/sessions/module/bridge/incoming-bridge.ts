import {
  canonicalName,
  dialogName,
  dialogOfRequest,
  parseNameAddress,
  type DialogState,
  type ResponseParts,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import { addressText } from '../messages/call-address.ts';
import { acceptedAnswer, decliningAck, localAnswer, rejectionOf } from '../dialogs/call-answer.ts';
import { checkedContent, hasField, type CheckedContent, type Field } from '../messages/content.ts';
import type { EmbeddedCalls } from '../embedded-calls.ts';
import { failureResponses, type IncomingRequest } from '../incoming-request.ts';
import type { Outcome as GateOutcome } from '../../store/round.ts';
import type { BridgedCall, CallAnswer, Side } from '../interface.ts';
import {
  plainAcknowledgement,
  type Accepted,
  type Invitation,
  type Outcome,
} from '../dialogs/invitation.ts';
import { applicationLimits } from '../limits.ts';
import { requires, supports, withTag } from '../messages/option-tags.ts';
import type { OutgoingEarlyDialog } from '../dialogs/outgoing-early-dialog.ts';
import type { Cross } from '../dialogs/early-dialogs.ts';
import { originOf } from '../messages/sdp-origin.ts';
import {
  legOf,
  type DialogRecord,
  type Negotiation,
  type StoredDialog,
} from '../dialogs/stored-dialog.ts';
import { connectionOf } from '../dialogs/remote-address.ts';
import { nameOf } from '../dialogs/stored-dialogs.ts';
import { realmsIn, type Destination } from './challenges.ts';
import {
  partiesOf,
  senderParty,
  shownCaller,
  trustBetween,
  type Party,
  type Trust,
} from './identity.ts';
import { carriesSdp, Steps, type Direction } from './relay.ts';

/** With this header in the CANCEL, a phone does not list the call as missed (RFC 3326 section 3.1). */
const completedElsewhere: Field = ['Reason', 'SIP;cause=200;text="Call completed elsewhere"'];

/** One `request.connect`: it calls the callee, relays the responses to the caller, and stores both legs on a 2xx. */
export class IncomingBridge {
  readonly #calls: EmbeddedCalls;
  readonly #request: IncomingRequest;
  readonly #call: BridgedCall;
  readonly #moduleContent: CheckedContent;
  readonly #parties: Readonly<Record<Side, Party>>;
  readonly #result = Promise.withResolvers<CallAnswer>();
  readonly #steps = new Steps();
  /** Our To tag for each To tag of the callee. Each fork is a separate early dialog with its own SDP for the caller too. */
  readonly #tags = new Map<string, string>();
  readonly #firstTag: string;
  readonly #destination: Destination;
  /** The realms of the caller's credentials that the outgoing INVITE carries. */
  #relayedRealms: readonly string[] = [];
  #invitation: Invitation | undefined;
  /** The body of the outgoing INVITE. */
  #offer: Uint8Array = plainAcknowledgement.body;

  /** @throws {TypeError | RangeError} if an option of `call` is invalid */
  constructor(calls: EmbeddedCalls, request: IncomingRequest, call: BridgedCall) {
    this.#calls = calls;
    this.#request = request;
    this.#call = call;
    this.#destination = { id: call.uri };
    this.#moduleContent = checkedContent(call);
    const callee = calls.calleeOf(call.uri, this.#moduleContent);
    this.#parties = partiesOf(call, senderParty(request), callee);
    this.#firstTag = calls.newTag();
  }

  start(): Promise<CallAnswer> {
    const [request, { relay }] = [this.#request, this.#calls];
    relay.checkSession(this.#call.session, request.session);
    const gate = request.gate();
    const direction = this.#direction('caller');
    const relayed = relay.requestHeaders(
      request.message,
      direction,
      this.#trust('caller'),
      this.#destination,
    );
    this.#relayedRealms = realmsIn(relayed);
    const content = replacing(request.message, relayed, this.#moduleContent);
    request.connecting();
    request.onCancel(() => {
      this.#invitation?.giveUp(487);
      request.answer({ status: 487, toTag: this.#firstTag });
    });
    const message = { ...direction, method: 'INVITE', status: undefined, type: 'offer' } as const;
    relay.sdp(content.body, message, (body) => {
      if (body === undefined) return this.#fail(500);
      request.visit.beforeEffect();
      gate((outcome) => this.#passed(outcome, { ...content, body }));
    });
    return this.#result.promise;
  }

  #passed(outcome: GateOutcome, content: CheckedContent): void {
    const request = this.#request;
    if (!request.isOpen) return this.#fail(487);
    if (outcome !== 'kept') {
      request.rejected({ ...failureResponses[outcome], toTag: this.#firstTag });
      return this.#result.resolve(localAnswer(503));
    }
    try {
      this.#invite(content);
    } catch (error) {
      request.rejected(undefined);
      this.#result.reject(error);
    }
  }

  #invite(content: CheckedContent): void {
    const { message, key, visit } = this.#request;
    const { caller, callee } = this.#parties;
    this.#offer = content.body;
    const headers = supports(message, '100rel')
      ? withTag(content.headers, 'Supported', '100rel')
      : content.headers;
    this.#invitation = this.#calls.invite({
      key,
      call: this.#call,
      from: this.#call.from ?? shownCaller(callerOf(message), caller, callee),
      caller,
      content: { ...content, headers },
      cancelHeaders: () => this.#cancelHeaders(),
      progress: (response, early) => this.#progress(response, early),
      over: (outcome) =>
        this.#steps.add(() => this.#calls.gates.run(visit, () => this.#over(outcome))),
    });
  }

  #cancelHeaders(): readonly Field[] {
    const { cancellation, dialog } = this.#request;
    if (cancellation === undefined) return dialog === undefined ? [] : [completedElsewhere];
    const headers = this.#calls.relay.requestHeaders(
      cancellation,
      this.#direction('caller'),
      this.#trust('caller'),
      { id: '' },
    );
    // A CANCEL has no body and cannot require an extension (RFC 3261 section 9.1).
    return headers.filter(([name]) => !/^content-|require$/.test(canonicalName(name)));
  }

  #direction(from: Side, response?: SipMessage): Direction {
    const { callId, key, visit } = this.#request;
    const { dialogs, gates } = this.#calls;
    // What a hook reads must not make the answer of a ringing call depend on the database.
    const session =
      visit.copy === undefined
        ? this.#request.session
        : dialogs.session(key, 'call', gates.visit(key, visit.label));
    const calleeId =
      response && dialogName(response.callId, response.fromTag ?? '', response.toTag ?? '');
    return { from, callId, calleeId, session };
  }

  #trust(from: Side): Trust {
    const { caller, callee } = this.#parties;
    return from === 'caller' ? trustBetween(caller, callee) : trustBetween(callee, caller);
  }

  #tagFor({ toTag = '' }: SipMessage): string {
    const tag =
      this.#tags.get(toTag) ?? (this.#tags.size === 0 ? this.#firstTag : this.#calls.newTag());
    this.#tags.set(toTag, tag);
    return tag;
  }

  /** Builds the caller's response from the callee's. `done` receives undefined if `relaySdp` failed. */
  #translate(response: SipMessage, done: (parts: ResponseParts | undefined) => void): void {
    const [{ message }, { relay }] = [this.#request, this.#calls];
    const { status } = response;
    const direction = this.#direction('callee', response);
    const parts = relay.response(
      response,
      message,
      direction,
      this.#trust('callee'),
      this.#destination,
    );
    const toTag = this.#tagFor(response);
    const contact = status < 300 ? this.#calls.contactFor(message, parts.headers) : [];
    const type = carriesSdp(this.#offer) ? 'answer' : 'offer';
    relay.sdp(parts.body, { ...direction, method: 'INVITE', status, type }, (body) =>
      done(body && { ...parts, toTag, headers: [...contact, ...parts.headers], body }),
    );
  }

  #progress(response: SipMessage, early: OutgoingEarlyDialog | undefined): void {
    const isKnown = this.#tags.has(response.toTag ?? '');
    if (
      this.#steps.isFull ||
      (!isKnown && this.#tags.size >= applicationLimits.earlyResponsesMax)
    ) {
      return this.#calls.count('early-response-limit');
    }
    this.#steps.add((next) => {
      if (!this.#isWanted()) return next();
      this.#translate(response, (parts) => {
        if (parts !== undefined && this.#isWanted()) this.#ring(response, parts, early);
        next();
      });
    });
  }

  /** Relays a provisional response, reliably if the callee sent it so, and joins the two early dialogs. */
  #ring(response: SipMessage, parts: ResponseParts, early: OutgoingEarlyDialog | undefined): void {
    const { headers = [], toTag = '' } = parts;
    const isReliable = requires(response, '100rel');
    this.#request.answer(
      isReliable ? { ...parts, headers: withTag(headers, 'Require', '100rel') } : parts,
    );
    if (early === undefined) return;
    const cross: Cross = (message, from, type, done) => {
      const { relay } = this.#calls;
      const direction = this.#direction(from, response);
      const { cseqMethod: method, isRequest, status } = message;
      const fields = isRequest
        ? relay.requestHeaders(message, direction, this.#trust(from), this.#destination)
        : relay.responseHeaders(message, direction, this.#trust(from));
      const described = { ...direction, method, status: isRequest ? undefined : status, type };
      relay.sdp(message.body, described, (body) => done(body && { headers: fields, body }));
    };
    this.#calls.early.bridge(this.#request, toTag, early, cross);
  }

  /** Returns false once the caller has cancelled, or another callee or the module has answered the call. */
  #isWanted(): boolean {
    return this.#request.isOpen && this.#request.dialog === undefined;
  }

  #over(outcome: Outcome): void {
    if (outcome.kind === 'accepted') {
      if (!this.#isWanted()) return this.#abandon(outcome, 487);
      return this.#translate(outcome.response, (parts) => {
        if (parts === undefined) this.#abandon(outcome, 500);
        else if (this.#isWanted()) this.#join(outcome, parts);
        else this.#abandon(outcome, 487);
      });
    }
    if (outcome.response === undefined) return this.#fail(outcome.status);
    this.#translate(outcome.response, (parts) => {
      this.#request.rejected(parts);
      this.#result.resolve(rejectionOf(outcome));
    });
  }

  #fail(status: number): void {
    this.#request.rejected({ status, toTag: this.#firstTag });
    this.#result.resolve(localAnswer(status));
  }

  /** Hangs up a callee that has answered but cannot be bridged. */
  #abandon(outcome: Accepted, status: number, callee?: StoredDialog): void {
    const { client } = this.#calls;
    this.#decline(outcome);
    if (callee === undefined) client.hangUpUnstored(this.#request.key, outcome);
    else void client.hangUp(callee, { by: 'peer', cause: 'failed' });
    this.#fail(status);
  }

  #decline({ response, acknowledge }: Accepted): void {
    acknowledge(decliningAck(this.#offer, response, this.#calls.origin()));
  }

  #store(
    side: Side,
    state: DialogState,
    partner: DialogState,
    sent: Uint8Array,
    own: Negotiation & Pick<DialogRecord, 'begunBy' | 'connectedFrom' | 'login' | 'relayedRealms'>,
  ): StoredDialog | undefined {
    return this.#calls.dialogs.add(this.#request.key, {
      state,
      method: 'INVITE',
      isCaller: side === 'caller',
      sinceMs: this.#calls.unixMs(),
      origin: originOf(sent),
      ...this.#parties[side],
      ...legOf(side, nameOf(partner), this.#call),
      ...own,
    });
  }

  /** Stores both legs, and relays the callee's 2xx to the caller once they are replicated. */
  #join(outcome: Accepted, answer: ResponseParts): void {
    const [request, { dialogs, client }] = [this.#request, this.#calls];
    const { response, dialog: state, login } = outcome;
    const relayedRealms = this.#relayedRealms;
    const own = dialogOfRequest(request.message, this.#tagFor(response));
    if (own === undefined) return this.#abandon(outcome, 400);
    const callee = this.#store('callee', state, own, this.#offer, {
      login,
      remoteSdp: outcome.remoteSdp,
      ...(relayedRealms.length > 0 && { relayedRealms }),
    });
    const caller =
      callee &&
      this.#store('caller', own, state, answer.body ?? plainAcknowledgement.body, {
        begunBy: request.message.cseqNumber,
        ...connectionOf(request.message),
        ...this.#calls.early.negotiationOf(request, own),
      });
    if (callee === undefined || caller === undefined) return this.#abandon(outcome, 503, callee);
    request.dialog = caller;
    dialogs.whenAnswerable(caller, request, answer, () => {
      if (request.answer(answer)) {
        this.#acknowledge(outcome, caller, callee);
        return this.#result.resolve(acceptedAnswer(response, callee));
      }
      const ending = request.unansweredEnding;
      this.#decline(outcome);
      dialogs.unanswered(caller, ending);
      void client.hangUp(callee, ending);
      this.#fail(487);
    });
  }

  #acknowledge(outcome: Accepted, caller: StoredDialog, callee: StoredDialog): void {
    if (carriesSdp(this.#offer)) return outcome.acknowledge(plainAcknowledgement);
    this.#calls.acknowledgeLateOffer(caller, callee, outcome.acknowledge);
  }
}

/** Returns the caller's From address without its parameters, for use on the outgoing leg. */
function callerOf(message: SipMessage): string {
  return addressText(
    parseNameAddress(message.header('From') ?? '') ?? { displayName: undefined, uri: '' },
  );
}

/**
 * Returns the headers and body of an INVITE for the outgoing leg. Content that the module supplies takes precedence.
 */
function replacing(
  message: SipMessage,
  relayed: readonly Field[],
  moduleContent: CheckedContent,
): CheckedContent {
  const hasModuleBody = moduleContent.body.length > 0;
  const kept = relayed.filter(([name]) => {
    const canonical = canonicalName(name);
    const isOfBody = canonical.startsWith('content-');
    return !hasField(moduleContent.headers, canonical) && !(hasModuleBody && isOfBody);
  });
  return {
    headers: [...kept, ...moduleContent.headers, ...decrementedMaxForwards(message)],
    routes: moduleContent.routes,
    body: hasModuleBody ? moduleContent.body : message.body,
  };
}

/** Decrements Max-Forwards, so that a loop of bridged calls terminates (RFC 3261 section 16.3). */
function decrementedMaxForwards(message: SipMessage): readonly Field[] {
  const left = Number(message.header('Max-Forwards') ?? NaN);
  return left > 0 ? [['Max-Forwards', String(left - 1)]] : [];
}
