import { noDigest } from '../../base/key-digest.ts';
import { withSdp } from '../../proxy/media/sdp-body.ts';
import type { Envelope } from '../../cluster/routing/envelope.ts';
import { stampParameters } from '../../cluster/routing/stamp.ts';
import { transactionLimits } from '../../protocol/sip/limits.ts';
import { withoutBrackets } from '../../proxy/sip-proxy/flows/client-address.ts';
import { messageWithSource } from '../../proxy/sip-proxy/media/behind-nat.ts';
import type { PipelineOptions } from '../../proxy/sip-proxy/ports.ts';
import { recognise } from '../../proxy/sip-proxy/recognise.ts';
import { anchorParameterIn } from '../../proxy/sip-proxy/media/anchor.ts';
import { farEndParameterIn } from '../../proxy/sip-proxy/flows/far-end.ts';
import { translationParameterIn } from '../../proxy/sip-proxy/trunks/translation/parameters.ts';
import { changeReference } from '../../proxy/sip-proxy/trunks/translation/sequences.ts';
import { setSequence } from '../../proxy/sip-proxy/trunks/translation/user-parts.ts';
import {
  Edits,
  hashOfTexts,
  HeaderId,
  messageOf,
  nameOfLine,
  parseSipMessage,
  readRouteUri,
  readUri,
  routeValues,
  uriParameter,
  withRenamedDialog,
  type SipMessage,
} from '../../protocol/sip/index.ts';
import {
  isOfStandIn,
  negotiatedSdp,
  otherSide,
  setTag,
  standInOf,
  uriIn,
  withFlow,
  withParameter,
  writtenSequence,
} from './messages.ts';
import type { RecoveryParts } from './parts.ts';
import { partyKey, type Side } from './saved-calls.ts';
import { proofParameter, type Saving } from './saving.ts';
import { baseOf, shifted, unshifted, withOrigin, type Translation } from './translations.ts';

/** Translates the messages of a repaired call between the server's dialog and the party's, where they meet the server. */
export class ServerEdge {
  readonly #parts: RecoveryParts;
  readonly #saving: Saving;
  readonly #options: PipelineOptions;

  constructor(parts: RecoveryParts, saving: Saving, options: PipelineOptions) {
    this.#options = options;
    this.#parts = parts;
    this.#saving = saving;
  }

  /** Returns a server's request as the party must get it, or undefined if that server has lost the call to another one. */
  requestFromServer(request: SipMessage): SipMessage | undefined {
    const { toTag, fromTag = '', topVia } = request;
    const translation = this.#parts.translations.of(request, toTag);
    // A request that an instance has returned undelivered enters the pipeline again.
    if (translation === undefined || topVia === undefined || hasSequence(request)) return request;
    if (fromTag !== translation.serverTag)
      return translation.formerTags.includes(fromTag) ? undefined : request;
    const edits = new Edits(request);
    setTag(edits, request, HeaderId.from, translation.shownTag);
    const routes = translation.flow === undefined ? [] : routeValues(request, HeaderId.route);
    for (const { start, end, text } of routes)
      edits.replace(start, end, withFlow(text, routes[0]!.text, translation.flow));
    this.#renumber(edits, request, 'server', translation);
    return parsed(fromServer(request, edits, translation)) ?? request;
  }

  /** Whether a new server's request has overtaken its translation. The `rv` in its Route is the time of the recovery. */
  lacksTranslation(request: SipMessage): boolean {
    if (hasSequence(request) || standInOf(request.topVia) !== undefined) return false;
    const own = routeValues(request, HeaderId.route).find(({ text }) => text.includes(';besig='));
    const seconds = Number(/;rv=(\d+)/u.exec(own?.text ?? '')?.[1]);
    // Later, the translation has expired or is lost, and the party's 481 ends the server's leg.
    return this.#parts.clock.unixMs() - seconds * 1_000 < 2 * transactionLimits.timeoutMs;
  }

  responseFromServer(response: SipMessage): SipMessage {
    const translation = hasSequence(response)
      ? this.#parts.translations.of(response, response.fromTag)
      : undefined;
    if (translation === undefined) return response;
    const edits = restoredSequence(response);
    setTag(edits, response, HeaderId.to, translation.shownTag);
    return parsed(fromServer(response, edits, translation)) ?? response;
  }

  /** @returns undefined if the bytes need no change */
  responseToServer(bytes: Buffer): SipMessage | undefined {
    const { translations } = this.#parts;
    const response = translations.isEmpty || !bytes.includes('rv=') ? undefined : parsed(bytes);
    const translation = response && translations.of(response, response.toTag);
    if (response === undefined || translation === undefined || !hasSequence(response))
      return undefined;
    const edits = restoredSequence(response);
    setTag(edits, response, HeaderId.from, translation.serverTag);
    return parsed(edits.toBuffer());
  }

  /**
   * Saves and translates a request that the ingress peer is about to deliver.
   *
   * @param received the request before the peer has rewritten it
   * @returns undefined if the bytes need no change
   */
  requestToServer(bytes: Buffer, received: SipMessage, envelope: Envelope): SipMessage | undefined {
    const renamed = this.#withPresentTags(bytes, received);
    return this.#savedAndTranslated(renamed?.bytes ?? bytes, received, envelope) ?? renamed;
  }

  /** A transfer names a recovered call by the tag that its party knows. */
  #withPresentTags(bytes: Buffer, { method }: SipMessage): SipMessage | undefined {
    const { translations } = this.#parts;
    const mayName = !translations.isEmpty && (method === 'INVITE' || method === 'REFER');
    const request = mayName ? parsed(bytes) : undefined;
    if (request === undefined) return undefined;
    const edits = new Edits(request);
    for (let line = 0; line < request.lineCount; line++) {
      const value = request.latin1(line);
      const changed = withRenamedDialog(nameOfLine(request, line), value, (named) => {
        const known = translations.of({ callIdHash64: hashOfTexts([named.callId]) }, named.fromTag);
        return known && known.shownTag === named.toTag
          ? { ...named, toTag: known.serverTag }
          : undefined;
      });
      if (changed !== value)
        edits.replace(request.valueStart(line), request.valueEnd(line), changed);
    }
    return parsed(edits.toBuffer());
  }

  #savedAndTranslated(
    bytes: Buffer,
    received: SipMessage,
    envelope: Envelope,
  ): SipMessage | undefined {
    const { names, stamper } = this.#options;
    const { method, toTag, fromTag } = received;
    const isSaved = this.#saving.appliesTo(envelope.instance);
    // A request in a server's name comes here if the party is a server too, and is then like any other.
    if (standInOf(received.topVia) === 'party' && isOfStandIn(messageOf(bytes)))
      return withSavedRoutes(messageOf(bytes), received, this.#parts.clock.unixMs());
    if (toTag === undefined)
      return isSaved && method === 'INVITE'
        ? this.#saveInvite(bytes, received, envelope)
        : undefined;
    const translation = this.#parts.translations.of(received, fromTag);
    if (!isSaved && translation === undefined) return undefined;
    const isStamped = recognise(received, names, stamper).stamp !== undefined;
    const delivered = this.#mayBeAnchored(received) ? parsed(bytes) : undefined;
    this.#saving.requestOfParty(
      this.#withSource(received, delivered),
      envelope,
      isStamped,
      delivered,
    );
    const isTranslated = translation?.shownTag === toTag;
    return isTranslated ? this.#toServer(messageOf(bytes), translation) : undefined;
  }

  #saveInvite(bytes: Buffer, received: SipMessage, envelope: Envelope): SipMessage | undefined {
    const invite = parsed(bytes);
    const proof =
      invite && this.#saving.invite(invite, this.#withSource(received, invite), envelope);
    if (invite === undefined || proof === undefined) return undefined;
    const edits = new Edits(invite);
    edits.insert(invite.topVia!.end, `;${proofParameter}=${proof}`);
    return parsed(edits.toBuffer());
  }

  #mayBeAnchored({ body }: SipMessage): boolean {
    return this.#options.media !== undefined && body.length > 0;
  }

  /** An engine that gets another address for a party than before ignores the source of its audio for 3 s. */
  #withSource(received: SipMessage, delivered: SipMessage | undefined): SipMessage {
    const { topVia, secondVia } = (this.#mayBeAnchored(received) ? delivered : undefined) ?? {};
    if (secondVia === undefined) return received;
    const address = withoutBrackets(secondVia.received ?? secondVia.host);
    return messageWithSource(received, topVia, { address }, this.#options);
  }

  #toServer(request: SipMessage, translation: Translation): SipMessage | undefined {
    const edits = new Edits(request);
    const target = readUri(uriIn(translation.contact ?? ''));
    // The party may not have taken the Contact of the new server.
    if (target !== undefined && request.target?.hostPort !== target.hostPort)
      edits.replace(request.uriStart, request.uriEnd, target.uri);
    setTag(edits, request, HeaderId.to, translation.serverTag);
    this.#renumber(edits, request, 'party', translation);
    return parsed(edits.toBuffer());
  }

  #renumber(edits: Edits, request: SipMessage, sender: Side, translation: Translation): void {
    const { method, cseqNumber, fromTag, toTag } = request;
    const numbering = translation[sender];
    edits.insert(request.topVia!.end, `;rv=${cseqNumber}`);
    setSequence(edits, request, shifted(numbering, cseqNumber));
    // A NOTIFY names a REFER of its receiver, whereas a PRACK or a SUBSCRIBE names a request of its sender.
    changeReference(edits, request, (sequence) =>
      method === 'NOTIFY'
        ? unshifted(translation[otherSide[sender]], sequence)
        : shifted(numbering, sequence),
    );
    const base = baseOf(cseqNumber);
    if (method !== 'REFER' || numbering === undefined || base === (numbering.base ?? 0)) return;
    const party = partyKey(request, sender === 'party' ? fromTag : toTag);
    this.#parts.translations.set(party, { ...translation, [sender]: { ...numbering, base } });
  }
}

function parsed(bytes: Buffer): SipMessage | undefined {
  const result = parseSipMessage(bytes);
  return result.ok ? result.message : undefined;
}

function hasSequence(message: SipMessage): boolean {
  return writtenSequence(message) !== undefined;
}

function restoredSequence(response: SipMessage): Edits {
  const { parameters, parametersStart, end } = response.topVia!;
  const edits = new Edits(response);
  edits.replace(parametersStart, end, withParameter(parameters, 'rv'));
  setSequence(edits, response, writtenSequence(response)!);
  return edits;
}

function fromServer(message: SipMessage, edits: Edits, translation: Translation): Buffer {
  const sdp = translation.origin && negotiatedSdp(message);
  return sdp === undefined
    ? edits.toBuffer()
    : withSdp(message, withOrigin(sdp, translation), edits);
}

/**
 * A peer's own INVITE carries the route set of the former server, which leads to the party with its flow, its trunk and its
 * media session. Of the Record-Routes that the pipeline has added, only the address and the stamp of the first are needed.
 */
function withSavedRoutes(
  invite: SipMessage,
  received: SipMessage,
  unixMs: number,
): SipMessage | undefined {
  const values = routeValues(invite, HeaderId.recordRoute);
  const first = values[values.length - routeValues(received, HeaderId.recordRoute).length];
  const [added, saved] = [values[0], first].map((value) => readRouteUri(value?.text ?? ''));
  if (first === undefined || added?.besig === undefined || saved === undefined) return undefined;
  const { scheme, hostPort, parameters, bekey = noDigest, beroute = '', besig } = added;
  const user = saved.user === '' ? '' : `${saved.user}@`;
  const named = uriParameter(parameters, 'transport');
  const transport = named === undefined ? '' : `;transport=${named}`;
  const stamp = stampParameters({ bekey, beroute }, besig);
  const kept = [farEndParameterIn, anchorParameterIn, translationParameterIn]
    .map((read) => read(saved.parameters))
    .join('');
  const edits = new Edits(invite);
  for (const { line } of values.slice(0, values.indexOf(first)))
    edits.remove(invite.lineStart(line), invite.lineEnd(line));
  edits.replace(
    first.start,
    first.end,
    `<${scheme}:${user}${hostPort}${transport};lr${stamp}${kept};rv=${Math.floor(unixMs / 1_000)}>`,
  );
  return parsed(edits.toBuffer());
}
