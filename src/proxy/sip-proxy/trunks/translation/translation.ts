import { channelOf, type TrunkDirection } from '../../../../cluster/calls/trunk-legs.ts';
import {
  Edits,
  HeaderId,
  parseSipMessage,
  type SipMessage,
} from '../../../../protocol/sip/index.ts';
import type { SipEvents } from '../../events.ts';
import type { PipelineOptions } from '../../ports.ts';
import type { OutsideReceiver, RequestTranslation, SipRequest } from '../../request.ts';
import { hasUnverifiedFrom } from '../../rewrite/trusted-headers.ts';
import { trunkInTo } from '../dialled-trunk.ts';
import type { Trunk, Trunks } from '../trunks.ts';
import { withCredentials } from '../account/challenges.ts';
import { advertiseContact, contactAddress, restoreTarget } from './advertised-contact.ts';
import { edited } from './edited.ts';
import { convertFields, type RoutedTrunk } from './numbers.ts';
import { swapParty, translateOutgoing, type Party } from './parties.ts';
import {
  addDialogTranslations,
  addSenderValues,
  isToCarrier,
  isUnrecorded,
  readDialogTranslations,
  tagHash,
  type DialogTranslation,
  type SenderValues,
} from './parameters.ts';
import type { InviteRounds } from './invite-rounds.ts';
import { sequenceFor, type Copy } from './sequences.ts';
import { hostIn, noName, rangeOf, rename, setSequence, type Name } from './user-parts.ts';

export const noSenderValues: SenderValues = {
  sequence: '',
  from: noName,
  to: noName,
  contact: '',
  channel: '',
};

/** What the stage has changed in a request from a carrier. */
export interface Received {
  readonly values: SenderValues;
  /** The translation of the dialog that the request may create. */
  readonly dialog?: DialogTranslation | undefined;
}

/** Completes the translation of one request in each copy that the peer forwards. `translation-stage.ts` has the overview. */
export class Translation implements RequestTranslation {
  readonly #rounds: InviteRounds | undefined;
  readonly #events: SipEvents;
  readonly #trunks: Trunks | undefined;
  readonly #received: Received;

  constructor(
    { accounts, events, trunks }: PipelineOptions,
    received: Received = { values: noSenderValues },
  ) {
    this.#rounds = accounts?.rounds;
    this.#events = events;
    this.#trunks = trunks;
    this.#received = received;
  }

  original(message: SipMessage): SipMessage {
    return withSenderValues(message, { ...this.#received.values, contact: '' });
  }

  finish(bytes: Buffer, request: SipRequest, outside: OutsideReceiver | undefined): Buffer {
    const known = readDialogTranslations(request);
    const isPlain = known.length === 0 && this.#received.values === noSenderValues;
    if (isPlain && !isTranslated(request, outside)) return bytes;
    const parsed = parseSipMessage(bytes);
    // Our headers have taken the request beyond the parser's limits.
    if (!parsed.ok) return bytes;
    const { message } = parsed;
    const copy = { request, outside, message, edits: new Edits(message) };
    const begun = isUnrecorded(request) ? this.#begin(copy) : undefined;
    const dialogs = [...known, this.#received.dialog, begun].filter((each) => each !== undefined);
    const dialog = begun ?? known.findLast((each) => isToCarrier(each, message));
    const names = begun
      ? { from: begun.caller[0], to: begun.callee[0] }
      : continueDialog(copy, dialog);
    if (dialog === undefined) completeOwnRequest(copy, dialogs);
    else advertiseContact(copy.edits, message, dialog.contact);
    const sequence = sequenceFor(copy, dialog, this.#rounds);
    setSequence(copy.edits, message, sequence);
    addSenderValues(copy.edits, message, this.#senderValues(copy, names, sequence));
    addDialogTranslations(copy.edits, message, request.message, dialogs);
    return withCredentials(copy.edits.toBuffer(), outside);
  }

  /** Translates a request by the settings of the trunk that receives it. */
  #begin({ edits, message, outside, request }: Copy): DialogTranslation | undefined {
    const trunk = this.#trunkOf(request, outside);
    if (outside === undefined || trunk === undefined) return undefined;
    const { listener, challenges = [] } = outside;
    const parties = translateOutgoing(
      edits,
      message,
      asRouted(trunk, request),
      replacedHost(request, message, outside),
      hasUnverifiedFrom(request.message),
    );
    const isFirstCopy = challenges.length === 0 && message.toTag === undefined;
    if (edits.isEmpty && !hasSettings(trunk)) return undefined;
    if (isFirstCopy && !edits.isEmpty) this.#events.trunkUsed(trunk.name, 'numbersOut');
    return {
      ...parties,
      callerTag: tagHash(message.fromTag),
      isCarrierCaller: false,
      isSpaced: trunk.credentials !== undefined,
      firstSequence: message.cseqNumber,
      firstRound: challenges.length,
      contact: trunk.advertise !== undefined && listener ? contactAddress(listener) : '',
    };
  }

  /** Returns the trunk by whose settings a request is translated, or undefined if it needs no translation. */
  #trunkOf(request: SipRequest, outside: OutsideReceiver | undefined): Trunk | undefined {
    if (!isTranslated(request, outside)) return undefined;
    return (
      outside?.hiddenParties?.trunk ??
      outside?.trunk ??
      withDomainOnly(this.#trunks?.named(trunkInTo(request)))
    );
  }

  #senderValues({ message, outside }: Copy, { from, to }: Names, sequence: number): SenderValues {
    const { values } = this.#received;
    const round = outside?.challenges === undefined ? '' : `.${outside.challenges.length}`;
    return {
      sequence: sequence === message.cseqNumber ? '' : `${message.cseqNumber}${round}`,
      from: { user: values.from.user || from.user, host: values.from.host || from.host },
      to: { user: values.to.user || to.user, host: values.to.host || to.host },
      contact: values.contact,
      channel: values.channel || channelIfConverted(outside?.trunk, 'outgoing'),
    };
  }
}

/** The parts of From and To that the sender has written, and that the receiver gets in another form. */
type Names = Pick<SenderValues, 'from' | 'to'>;

export function channelIfConverted(trunk: Trunk | undefined, direction: TrunkDirection): string {
  return trunk?.numbers === undefined ? '' : channelOf(trunk.name, direction);
}

export function asRouted(trunk: Trunk, { route }: Pick<SipRequest, 'route'>): RoutedTrunk {
  return route === undefined ? trunk : { ...trunk, serverCountry: route.country };
}

/** Returns the host that To must not keep: a hidden one, or that of the Request-URI if a route has replaced it in a copy. */
function replacedHost(
  { route, message }: SipRequest,
  copy: SipMessage,
  { hiddenParties }: OutsideReceiver,
): string | undefined {
  if (hiddenParties?.toHost !== undefined) return hiddenParties.toHost;
  const [written, sent] = [message, copy].map((it) => hostIn(it, it.uriStart, it.uriEnd)?.text);
  return route === undefined || written === sent ? undefined : written;
}

/** Translates an in-dialog request that travels towards a carrier. */
function continueDialog(
  { edits, message, outside, request }: Copy,
  dialog: DialogTranslation | undefined,
): Names {
  if (outside?.trunk !== undefined && !isUnrecorded(request))
    convertFields(edits, message, outside.trunk, 'out', dialog?.callee[0].host);
  if (dialog === undefined) return noSenderValues;
  const [from, to] = partiesOf(dialog, message);
  return {
    from: swapParty(edits, message, HeaderId.from, from),
    to: swapParty(edits, message, HeaderId.to, to),
  };
}

/** The peer builds its own ACK and BYE for a server from a response, which already has the carrier's values. */
function completeOwnRequest(
  { edits, message, request }: Copy,
  [dialog]: readonly DialogTranslation[],
): void {
  if (request.isOwn !== true || dialog === undefined) return;
  fromCarrier(edits, message, dialog);
  if (dialog.contact !== '') restoreTarget(edits, message);
}

/** Returns the parties in the From and in the To of an in-dialog request. */
function partiesOf(dialog: DialogTranslation, request: SipMessage): [Party, Party] {
  const { caller, callee, isCarrierCaller } = dialog;
  return isToCarrier(dialog, request) === isCarrierCaller ? [callee, caller] : [caller, callee];
}

/** Gives a request the server's From and To. */
export function fromCarrier(edits: Edits, request: SipMessage, dialog: DialogTranslation): Names {
  const [from, to] = partiesOf(dialog, request);
  const swap = (id: HeaderId, [inside, outside]: Party): Name =>
    swapParty(edits, request, id, [outside, inside]);
  return { from: swap(HeaderId.from, from), to: swap(HeaderId.to, to) };
}

/** Gives a message the values that the sender of the request has written. Doing so twice changes nothing. */
export function withSenderValues(message: SipMessage, values: SenderValues): SipMessage {
  const edits = new Edits(message);
  if (values.sequence !== '') setSequence(edits, message, parseInt(values.sequence, 10));
  rename(edits, message, rangeOf(message, HeaderId.from), values.from);
  rename(edits, message, rangeOf(message, HeaderId.to), values.to);
  advertiseContact(edits, message, values.contact);
  return edited(message, edits);
}

/** A host to which a carrier has redirected a call gets none of the trunk's settings, but must not see `NAME.trunk.invalid`. */
export function withDomainOnly(trunk: Trunk | undefined): Trunk | undefined {
  const none = {
    credentials: undefined,
    numbers: undefined,
    advertise: undefined,
    from: undefined,
  };
  return trunk && { ...trunk, ...none };
}

function isTranslated(request: SipRequest, outside: OutsideReceiver | undefined): boolean {
  const { route, message } = request;
  if (outside?.hiddenParties !== undefined) return true;
  if (outside?.trunk === undefined)
    return outside !== undefined && trunkInTo(request) !== undefined;
  return (
    hasSettings(outside.trunk) || route !== undefined || /\.trunk\.invalid/iu.test(message.text)
  );
}

function hasSettings({ credentials, numbers, advertise, from }: Trunk): boolean {
  return (credentials ?? numbers ?? advertise ?? from) !== undefined;
}
