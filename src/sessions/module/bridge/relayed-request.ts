import type { SipMessage } from '../../../protocol/sip/index.ts';
import { decliningAck, isSuccess } from '../dialogs/call-answer.ts';
import { relayedFields, type CheckedContent } from '../messages/content.ts';
import type { EmbeddedCalls } from '../embedded-calls.ts';
import type { Ending } from '../dialogs/ending.ts';
import type { IncomingRequest } from '../incoming-request.ts';
import { plainAcknowledgement, type Acknowledgement } from '../dialogs/invitation.ts';
import { isGlare } from '../dialogs/overlapping-requests.ts';
import type { StoredDialog } from '../dialogs/stored-dialog.ts';
import { applicationLimits } from '../limits.ts';
import type { Destination } from './challenges.ts';
import { trustBetween } from './identity.ts';
import { carriesSdp, directionOf, Steps } from './relay.ts';
import { rememberRefer, withTranslatedEvent } from './transfer.ts';

/**
 * Ends the call of a BYE, and responds to it. If only its sender has the password for the other leg, the BYE first crosses
 * the bridge like any other request, so that a challenge can return (RFC 3261 section 22).
 */
export function takeBye(calls: EmbeddedCalls, request: IncomingRequest, from: StoredDialog): void {
  const { client, dialogs, relay } = calls;
  const { message } = request;
  const to = client.partnerOf(from);
  const ending = endingOf(calls, from, message);
  const accept = (): void => {
    if (!from.isOver) client.terminated(from, ending);
    // The sender stops retransmitting its BYE once it has our 200. Replicate the session before responding, so that
    // after a failover the new primary still hangs up the bridged call.
    dialogs.whenReplicated(from.session.key, () => request.answer({ status: 200 }));
  };
  if (to === undefined || !needsRelayedBye(to)) return accept();
  // The call ends with its first BYE, although challenges and the response can take seconds.
  const pendingEnd = { by: ending.by, cause: ending.cause, atUnixMs: calls.unixMs() };
  for (const leg of [from, to])
    if (leg.record.pendingEnd === undefined) dialogs.change(leg, { pendingEnd });
  const stopTimer = calls.after(applicationLimits.relayedByeMs, () =>
    dialogs.whenSure(from, (isHeld) => {
      if (!isHeld) return;
      calls.count('bye-timeout');
      accept();
    }),
  );
  from.whenOver(stopTimer);
  client.relayBye(from, to, ending, (challenge) => {
    if (challenge === undefined) return accept();
    const trust = trustBetween(to.record, from.record);
    request.answer(
      relay.response(challenge, message, directionOf(to, from), trust, destinationOf(to)),
    );
  });
}

/** Returns whether a leg ends together with the other one, whose party alone can authenticate its BYE. */
function needsRelayedBye({ record, connecting, ending }: StoredDialog): boolean {
  const endsToo = record.isKept !== true && connecting === 0 && ending === undefined;
  return endsToo && record.relayedRealms !== undefined;
}

function destinationOf({ id, record }: StoredDialog): Destination {
  return { id, realms: record.relayedRealms };
}

/** Returns the ending that a BYE causes, with the headers and body for the BYE on the other leg. */
function endingOf(calls: EmbeddedCalls, dialog: StoredDialog, bye: SipMessage): Ending {
  const ending = { by: dialog.side, cause: 'hangup', headers: relayedFields(bye) } as const;
  const partner = calls.client.partnerOf(dialog);
  if (partner === undefined) return ending;
  const trust = trustBetween(dialog.record, partner.record);
  const headers = calls.relay.requestHeaders(
    bye,
    directionOf(dialog, partner),
    trust,
    destinationOf(partner),
  );
  return { ...ending, relayed: { headers, body: bye.body.toString('base64') } };
}

/** An in-dialog request other than BYE on its way to the other leg of a bridge, and its responses on their way back. */
export class RelayedRequest {
  readonly #calls: EmbeddedCalls;
  readonly #request: IncomingRequest;
  readonly #from: StoredDialog;
  readonly #to: StoredDialog;
  readonly #steps = new Steps();

  constructor(
    calls: EmbeddedCalls,
    request: IncomingRequest,
    from: StoredDialog,
    to: StoredDialog,
  ) {
    this.#calls = calls;
    this.#request = request;
    this.#from = from;
    this.#to = to;
  }

  start(): void {
    const [request, from, to, { relay }] = [this.#request, this.#from, this.#to, this.#calls];
    const { message, method } = request;
    const isInvite = method === 'INVITE';
    if (isGlare(message, from, to)) {
      request.answer({ status: 491 });
      return;
    }
    const direction = directionOf(from, to);
    const headers = withTranslatedEvent(
      relay.requestHeaders(
        message,
        direction,
        trustBetween(from.record, to.record),
        destinationOf(to),
      ),
      method,
      from,
      to,
    );
    // A re-INVITE from the other leg is glare already while this offer waits for the module.
    if (isInvite) to.isInviting = true;
    relay.sdp(message.body, { ...direction, method, status: undefined, type: 'offer' }, (body) => {
      if (isInvite) to.isInviting = false;
      if (body === undefined || to.isOver) request.answer({ status: to.isOver ? 481 : 500 });
      else if (isInvite) this.#reinvite({ headers, routes: [], body });
      else if (request.isOpen) this.#send({ headers, routes: [], body });
      to.offerEnded?.();
    });
  }

  #send(content: CheckedContent): void {
    const [{ method, message }, { client, dialogs }] = [this.#request, this.#calls];
    client.sendRequest(this.#to, method, content, {
      isRelayed: true,
      unsent: this.#unsent,
      // The first NOTIFY may overtake the 202, so the numbers are stored before the REFER is sent.
      numbered: (sequence) => {
        if (method === 'REFER') rememberRefer(dialogs, this.#to, sequence, message.cseqNumber);
      },
      progress: this.#progress,
      answered: (response) =>
        this.#respond(response, (result) => {
          if (result === 'failed') this.#hangUp();
        }),
    });
  }

  #reinvite(content: CheckedContent): void {
    const request = this.#request;
    const contentOf = (): CheckedContent | undefined => (request.isOpen ? content : undefined);
    const cancel = this.#calls.client.reinvite(this.#to, contentOf, {
      isRelayed: true,
      unsent: this.#unsent,
      progress: this.#progress,
      answered: (response, acknowledge) => this.#answered(response, acknowledge),
    });
    request.onCancel(() => {
      cancel();
      request.answer({ status: 487 });
    });
  }

  #answered(
    response: SipMessage | undefined,
    acknowledge: (content: Acknowledgement) => void,
  ): void {
    if (response === undefined || !isSuccess(response))
      return this.#respond(response, () => undefined);
    const offer = this.#request.body;
    const isLateOffer = !carriesSdp(offer);
    if (!isLateOffer) acknowledge(plainAcknowledgement);
    this.#respond(response, (result) => {
      if (isLateOffer && result === 'sent')
        this.#calls.acknowledgeLateOffer(this.#from, this.#to, acknowledge);
      else if (isLateOffer) acknowledge(decliningAck(offer, response, this.#calls.origin()));
      if (result === 'failed') this.#hangUp();
    });
  }

  readonly #unsent = (status: number): void => void this.#request.answer({ status });

  readonly #progress = (response: SipMessage): void => {
    if (response.status === 100) return;
    if (this.#steps.isFull) this.#calls.count('early-response-limit');
    else this.#respond(response, () => undefined);
  };

  /** @param done receives `failed` if `relaySdp` failed, and `unwanted` if the request already has a final response */
  #respond(
    response: SipMessage | undefined,
    done: (result: 'sent' | 'failed' | 'unwanted') => void,
  ): void {
    const [request, { relay }] = [this.#request, this.#calls];
    const { message, method } = request;
    this.#steps.add((next) => {
      if (response === undefined)
        return done(request.answer({ status: 408 }) ? 'sent' : 'unwanted');
      const { status } = response;
      const direction = directionOf(this.#to, this.#from);
      const trust = trustBetween(this.#to.record, this.#from.record);
      const parts = relay.response(response, message, direction, trust, destinationOf(this.#to));
      const contact = status < 300 ? this.#calls.contactFor(message, parts.headers) : [];
      const type = carriesSdp(message.body) ? 'answer' : 'offer';
      relay.sdp(parts.body, { ...direction, method, status, type }, (body) => {
        if (body === undefined) {
          if (status >= 200) request.answer({ status: 500 });
          done('failed');
        } else {
          const needsAnswer = method === 'INVITE' && type === 'offer' && isSuccess(response);
          if (needsAnswer && request.isOpen) this.#from.awaitAck();
          const headers = [...contact, ...parts.headers];
          done(request.answer({ ...parts, headers, body }) ? 'sent' : 'unwanted');
        }
        next();
      });
    });
  }

  /** Ends a call whose legs disagree about the media, because only one of them has accepted the new session. */
  #hangUp(): void {
    void this.#calls.client.end(this.#to, { by: 'peer', cause: 'failed' });
  }
}
