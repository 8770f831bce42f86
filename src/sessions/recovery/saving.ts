import { hash } from 'node:crypto';
import { own } from '../../base/own-text.ts';
import { defaultPool } from '../../base/pool.ts';
import { versionOf } from '../../proxy/media/sdp-edits.ts';
import type { Envelope } from '../../cluster/routing/envelope.ts';
import type { Stamper } from '../../cluster/routing/stamp.ts';
import { isApplicationFlow } from '../../proxy/sip-proxy/flows/flow-id.ts';
import { anchorParameterIn } from '../../proxy/sip-proxy/media/anchor.ts';
import { hasDialogStamp } from '../../proxy/sip-proxy/recognise.ts';
import { readCallingServer } from '../../proxy/sip-proxy/rewrite/calling-server.ts';
import { readReturnPath, type ReturnPath } from '../../proxy/sip-proxy/rewrite/return-path.ts';
import {
  nameOfLine,
  canonicalName,
  hash64,
  readRouteUri,
  splitList,
  tagOf,
  viaParameter,
  type SipMessage,
} from '../../protocol/sip/index.ts';
import { audioAddressIn } from './direct-media.ts';
import { recoveryLimits } from './limits.ts';
import {
  contactOf,
  isOfStandIn,
  negotiatedSdp,
  savedSdp,
  timerOf,
  writtenSequence,
} from './messages.ts';
import { OpenOffers } from './open-offers.ts';
import type { RecoveryParts } from './parts.ts';
import {
  keyOf,
  partyKey,
  type Answer,
  type Field,
  type Invite,
  type SavedCall,
  type Side,
} from './saved-calls.ts';

/** The parameter of our Via in which a 2xx returns the proof of its INVITE. */
export const proofParameter = 'rp';

/** The headers that belong to one hop, one transaction or one moment, and those that the new INVITE gets from the dialog. */
const unsavedHeaders =
  /^(?:via|route|record-route|max-forwards|from|to|call-id|cseq|contact|content-.*|mime-version|(?:proxy-)?authorization|identity|date|expires|timestamp|session-expires|proxy[-_]keep)$/u;

/** The extensions that need a user agent's help before the answer (RFC 3262, RFC 3312). */
const earlyExtensions = /^(?:100rel|precondition)$/iu;

/** Saves what the messages of a call show. They have the values of the party's dialog; see `server-edge.ts`. */
export class Saving {
  readonly openOffers: OpenOffers;
  readonly #parts: RecoveryParts;
  readonly #stamper: Stamper;

  constructor(parts: RecoveryParts, stamper: Stamper) {
    this.openOffers = new OpenOffers(parts);
    this.#parts = parts;
    this.#stamper = stamper;
  }

  /** Whether the calls of an instance are saved. An embedded module has replicas, so only its audio may need repair. */
  appliesTo(instance: string): boolean {
    const { movesMedia } = this.#parts;
    return movesMedia() || this.#modeAt(instance) !== 'ignore';
  }

  /**
   * Saves an initial INVITE once its server has admitted it, and returns the proof for our Via if it can be offered again.
   *
   * @param delivered the INVITE as the server gets it
   * @param received the INVITE before a media engine has changed its SDP
   */
  invite(delivered: SipMessage, received: SipMessage, envelope: Envelope): string | undefined {
    const { instance, keyDigest: digest } = envelope;
    const routeCount = delivered.headers('record-route').length;
    const offer =
      this.#modeAt(instance) === 'recover' ? this.#offerOf(delivered, received) : undefined;
    const invite: Invite = { digest: own(digest), routeCount, ...(offer && { offer }) };
    const facts = {
      ...sequenceOf(received, 'party'),
      ...this.#sessionOf(instance, received, 'party'),
      ...this.#relayedIn(delivered),
      invite: [received.cseqNumber, 0, invite],
    } as const;
    const place = this.#placeOf(instance, received, 'party');
    if (place !== undefined) this.openOffers.add(received, ...place, facts);
    return offer?.proof;
  }

  requestOfServer(instance: string, request: SipMessage): void {
    if (request.method === 'BYE') this.end(instance, request, 'server');
    else if (request.method !== 'CANCEL')
      this.#save(instance, request, 'server', sequenceOf(request, 'server'));
  }

  /**
   * @param isStamped false if only the acceptance of the request counts
   * @param delivered the request as the server gets it, if a media engine may have changed its SDP
   */
  requestOfParty(
    request: SipMessage,
    envelope: Envelope,
    isStamped: boolean,
    delivered?: SipMessage,
  ): void {
    const { instance, flow } = envelope;
    const { method } = request;
    if (method === 'BYE') return this.end(instance, request, 'party');
    const place = this.#placeOf(instance, request, 'party');
    if (place === undefined || method === 'CANCEL') return;
    const { calls, clock } = this.#parts;
    const session = {
      ...this.#sessionOf(instance, request, 'party'),
      ...this.#relayedIn(delivered),
    };
    const hasSession = Object.keys(session).length > 0;
    if (method !== 'ACK' && hasSession) this.openOffers.add(request, ...place, session);
    if (!isStamped || (method === 'ACK' && !hasSession)) return;
    calls.merge(...place, {
      ...sequenceOf(request, 'party'),
      ...(method === 'ACK' ? session : uriHeadersIn(request)),
      ...(flow !== undefined && { flow: [0, Math.round(clock.unixMs()), flow] }),
    });
  }

  /** Sees a server's message before any check, so that no form of a BYE can hide its acceptance. */
  sentBy(instance: string, message: SipMessage): void {
    const { acceptedByes, unanswered, clock } = this.#parts;
    const mode = this.#modeAt(instance);
    if (mode !== 'ignore') unanswered.sentBy(instance, message);
    const isAccepted =
      message.cseqMethod === 'BYE' && message.status >= 200 && message.status < 300;
    if (isAccepted && mode === 'recover' && !isOfStandIn(message))
      acceptedByes.add(instance, message.header('call-id') ?? '', clock.unixMs());
  }

  response(instance: string, response: SipMessage, sender: Side): void {
    const { status, cseqMethod, cseqNumber } = response;
    if (!this.appliesTo(instance)) return;
    if (status >= 300) {
      // A 482 rejects only the second copy of an INVITE (RFC 3261 section 8.2.2.2).
      if (cseqMethod === 'INVITE' && sender === 'server' && status !== 482)
        this.#save(instance, response, sender, { isRejected: [cseqNumber, 0, true] }, false);
    } else if (status >= 200 && (cseqMethod === 'INVITE' || cseqMethod === 'UPDATE'))
      this.#save(instance, response, sender, this.#acceptance(instance, response, sender));
    else if (negotiatedSdp(response) !== undefined || uriHeadersIn(response).hasUriHeaders)
      this.#save(instance, response, sender, {});
  }

  /** Sees a response that still has our Via, after a media engine has changed its SDP. */
  responseToServer(response: SipMessage): void {
    const facts = this.#relayedIn(response);
    const path = facts.relayedSdp && readReturnPath(response, this.#stamper);
    const instance = path && callerOf(path);
    const place = instance === undefined ? undefined : this.#placeOf(instance, response, 'party');
    if (place !== undefined) this.#parts.calls.merge(...place, facts);
  }

  /** A move needs this SDP to return the server to an engine that no peer can reach. */
  #relayedIn(message: SipMessage | undefined): SavedCall {
    const { clock, movesMedia } = this.#parts;
    const isRelayed =
      message !== undefined &&
      movesMedia() &&
      anchorParameterIn(message.topVia?.parameters ?? '') !== '';
    const sdp = isRelayed ? negotiatedSdp(message) : undefined;
    return sdp === undefined ? {} : { relayedSdp: [0, Math.round(clock.unixMs()), savedSdp(sdp)] };
  }

  #modeAt(instance: string): ReturnType<RecoveryParts['modeOf']> {
    const { applications = [], pool } = this.#parts.view().instances.get(instance) ?? {};
    return applications.length === 0 ? 'ignore' : this.#parts.modeOf(pool);
  }

  #offerOf(invite: SipMessage, { body }: SipMessage): Invite['offer'] {
    const [uri, headers] = [own(invite.requestUri), savedHeadersOf(invite)];
    const text = JSON.stringify([uri, headers]);
    const proven = `${text} ${contactOf(invite)} ${body.toString('latin1')}`;
    if (text.length <= recoveryLimits.headerBytesMax)
      return { uri, headers, proof: hash('sha256', proven, 'hex').slice(0, 20) };
    this.#parts.counters.count('recovery_limits', 'headers');
    return undefined;
  }

  /** The 2xx with the lowest CSeq number is that of the initial INVITE. */
  #acceptance(instance: string, response: SipMessage, sender: Side): SavedCall {
    const unixMs = Math.round(this.#parts.clock.unixMs());
    const timer = [0, unixMs, timerOf(response, sender)] as const;
    const isInvite = response.cseqMethod === 'INVITE';
    const answer = isInvite ? this.#answerOf(instance, response, sender) : undefined;
    if (answer === undefined) return { timer };
    const ranked = [-response.cseqNumber, -unixMs, answer] as const;
    if (sender === 'server') return { timer, answerSent: ranked };
    return { timer, answerReceived: ranked, ...this.#callingPortOf(instance, response) };
  }

  /** The 2xx of an outgoing call lacks the server's Contact. If it has several ports, its Via shows which one has the dialog. */
  #callingPortOf(instance: string, { secondVia: via }: SipMessage): SavedCall {
    const ports = this.#parts.view().instances.get(instance)?.applications ?? [];
    if (via === undefined || ports.length < 2) return {};
    const contact = `<sip:${via.sentBy};transport=${via.transport.toLowerCase()}>`;
    return contact.length > recoveryLimits.dialogBytesMax
      ? {}
      : { serverContact: [-1, 0, own(contact)] };
  }

  /** Returns undefined unless the server is a user agent whose requests pass the cluster first. */
  #answerOf(instance: string, response: SipMessage, sender: Side): Answer | undefined {
    const { view, clock, counters } = this.#parts;
    const dialog = dialogIn(response, sender);
    const isProxy = sender === 'party' && response.headers('via').length > 2;
    const first = readRouteUri(dialog.routes[0] ?? '');
    if (isProxy || !hasDialogStamp(first, response.callId, this.#stamper)) return undefined;
    if (!isSavable(dialog, response, sender)) {
      counters.count('recovery_limits', 'dialog');
      return undefined;
    }
    return {
      ...dialog,
      unixMs: Math.round(clock.unixMs()),
      sequence: response.cseqNumber,
      serverTag: own(tagsOf(response, sender).server),
      pool: view().instances.get(instance)?.pool ?? defaultPool,
      proof: own(viaParameter(response.topVia?.parameters ?? '', proofParameter) ?? ''),
    };
  }

  #save(
    instance: string,
    message: SipMessage,
    sender: Side,
    more: SavedCall,
    isUrgent = true,
  ): void {
    const place = this.#placeOf(instance, message, sender);
    if (place === undefined) return;
    const saved = { ...this.#sessionOf(instance, message, sender), ...more };
    this.#parts.calls.merge(...place, saved, isUrgent);
  }

  /** Returns the Contact and the SDP of a message's sender. */
  #sessionOf(instance: string, message: SipMessage, sender: Side): SavedCall {
    const { clock, counters, movesMedia } = this.#parts;
    const unixMs = Math.round(clock.unixMs());
    const contact = isTargetRefresh(message) ? contactOf(message) : undefined;
    const sdp = negotiatedSdp(message);
    const facts = {
      ...(contact !== undefined && { [`${sender}Contact`]: [0, unixMs, contact] }),
      ...(sender === 'party' && uriHeadersIn(message)),
    };
    if (sdp === undefined) return facts;
    const needsSdp = movesMedia() || this.#modeAt(instance) !== 'hang-up';
    if (needsSdp && savedSdp(sdp) === '') counters.count('recovery_limits', 'sdp');
    return {
      ...facts,
      ...{
        [`${sender}Audio`]: [rankOf(sdp), unixMs, audioAddressIn(sdp)],
      },
      ...(needsSdp && { [`${sender}Sdp`]: [rankOf(sdp), unixMs, savedSdp(sdp)] }),
    };
  }

  end(instance: string, bye: SipMessage, sender: Side): void {
    const place = this.#placeOf(instance, bye, sender);
    if (place === undefined) return;
    const { calls, translations, clock } = this.#parts;
    const tags = tagsOf(bye, sender);
    const party = partyKey(bye, tags.party);
    if (translations.get(party) !== undefined) calls.end(...place);
    else calls.merge(...place, { endedTag: [0, Math.round(clock.unixMs()), hash64(tags.server)] });
    translations.end(party);
  }

  /** Returns the shard and the key of a message's call, or undefined for another dialog of a repaired call. */
  #placeOf(instance: string, message: SipMessage, sender: Side): [string, string] | undefined {
    const tags = tagsOf(message, sender);
    const party = partyKey(message, tags.party);
    const translation = this.#parts.translations.get(party);
    if (translation === undefined) return [instance, keyOf(party)];
    const { shownTag, stamp } = translation;
    return tags.server === shownTag ? [stamp.beroute, keyOf(party, translation)] : undefined;
  }
}

/** Returns the instance that has sent the request of a response, if one has. */
export function callerOf({ ingressPeer, flow, stamp }: ReturnPath): string | undefined {
  const ofModule = isApplicationFlow(flow) ? stamp.beroute : undefined;
  return readCallingServer(stamp.beroute, ingressPeer)?.instance ?? ofModule;
}

type Dialog = Pick<Answer, 'callId' | 'local' | 'remote' | 'routes'>;

export function dialogIn(answer: SipMessage, sender: Side): Dialog {
  const valueOf = (name: string): string => own(answer.header(name) ?? '');
  const [callId, from, to] = [valueOf('call-id'), valueOf('from'), valueOf('to')];
  const routes = answer.headers('record-route').map(own);
  if (sender === 'server') return { callId, local: to, remote: from, routes };
  return { callId, local: from, remote: to, routes: routes.reverse() };
}

/** A dialog is saved as Unicode text. If that changed a byte of its identifiers, its server would deny the live call. */
function isSavable(dialog: Dialog, answer: SipMessage, sender: Side): boolean {
  const { callId, local, remote, routes } = dialog;
  const tags = tagsOf(answer, sender);
  return (
    [callId, local, remote, ...routes].join('').length <= recoveryLimits.dialogBytesMax &&
    Buffer.from(callId).toString('latin1') === answer.callId &&
    (tagOf(local) ?? '') === tags.server &&
    // Without the party's tag, a peer's re-INVITE would be a new call.
    tagOf(remote) === tags.party
  );
}

/** The Contact of a dialog must not have them (RFC 3261 section 19.1.1). */
function uriHeadersIn(message: SipMessage): SavedCall {
  const hasThem = message.headers('contact').some((it) => it.includes('?', it.indexOf(':')));
  return hasThem ? { hasUriHeaders: [0, 0, true] } : {};
}

export function isTargetRefresh({ status, cseqMethod }: SipMessage): boolean {
  return status < 300 && (cseqMethod === 'INVITE' || cseqMethod === 'UPDATE');
}

function sequenceOf(request: SipMessage, sender: Side): SavedCall {
  const sequence =
    (sender === 'server' ? writtenSequence(request) : undefined) ?? request.cseqNumber;
  return { [`${sender}Sequence`]: [sequence, 0, sequence] };
}

export function tagsOf(message: SipMessage, sender: Side): Record<Side, string> {
  const { isRequest, fromTag = '', toTag = '' } = message;
  const isOfParty = (sender === 'party') === isRequest;
  return isOfParty ? { party: fromTag, server: toTag } : { party: toTag, server: fromTag };
}

/** The versions order the SDPs of one side, so that the clocks of the peers need not agree (RFC 3264 section 8). */
function rankOf(sdp: string): number {
  return Number(versionOf(sdp)?.slice(-15) ?? 0);
}

function savedHeadersOf(invite: SipMessage): Field[] {
  const written = Array.from({ length: invite.lineCount }, (_, line) => {
    const value = Buffer.from(invite.latin1(line), 'latin1').toString();
    return [own(nameOfLine(invite, line)), value.replaceAll(/\s*[\r\n]\s*/gu, ' ')] as const;
  });
  return written.flatMap(([name, value]): Field[] => {
    if (unsavedHeaders.test(canonicalName(name))) return [];
    if (!/^(?:supported|require)$/u.test(canonicalName(name))) return [[name, value]];
    const tags = splitList(value).filter((tag) => !earlyExtensions.test(tag));
    return tags.length === 0 ? [] : [[name, tags.join(', ')]];
  });
}
