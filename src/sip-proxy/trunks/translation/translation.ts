import { Edits, HeaderId, parseSipMessage, type SipMessage } from '../../../sip/index.ts';
import type { SipEvents } from '../../events.ts';
import type { PipelineOptions } from '../../ports.ts';
import type { OutsideReceiver, RequestTranslation, SipRequest } from '../../request.ts';
import { withCredentials } from '../account/challenges.ts';
import { advertiseContact, contactAddress, restoreTarget } from './advertised-contact.ts';
import { convertIdentities, convertNumbers } from './numbers.ts';
import {
  addDialogTranslations,
  addSenderValues,
  isToCarrier,
  isUnrecorded,
  readDialogTranslations,
  tagHash,
  type DialogTranslation,
  type Party,
  type SenderValues,
} from './parameters.ts';
import type { InviteRounds } from './invite-rounds.ts';
import { sequenceFor, type Copy } from './sequences.ts';
import { setSequence, setUser, userOf } from './user-parts.ts';

export const noSenderValues: SenderValues = { sequence: '', from: '', to: '', contact: '' };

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
  readonly #received: Received;

  constructor(
    { accounts, events }: PipelineOptions,
    received: Received = { values: noSenderValues },
  ) {
    this.#rounds = accounts?.rounds;
    this.#events = events;
    this.#received = received;
  }

  original(message: SipMessage): SipMessage {
    return withSenderValues(message, { ...this.#received.values, contact: '' });
  }

  finish(bytes: Buffer, request: SipRequest, outside: OutsideReceiver | undefined): Buffer {
    const known = readDialogTranslations(request);
    const isPlain = known.length === 0 && this.#received.values === noSenderValues;
    if (isPlain && !isTranslated(outside)) return bytes;
    const parsed = parseSipMessage(bytes);
    // Our headers have taken the request beyond the parser's limits.
    if (!parsed.ok) return bytes;
    const { message } = parsed;
    const copy = { request, outside, message, edits: new Edits(message) };
    const begun = isUnrecorded(request) ? this.#begin(copy) : undefined;
    const dialogs = [...known, this.#received.dialog, begun].filter((each) => each !== undefined);
    const dialog = begun ?? continueDialog(copy, known);
    if (dialog === undefined) completeOwnRequest(copy, dialogs);
    else advertiseContact(copy.edits, message, dialog.contact);
    const sequence = sequenceFor(copy, dialog, this.#rounds);
    setSequence(copy.edits, message, sequence);
    addSenderValues(copy.edits, message, this.#senderValues(copy, dialog, sequence));
    addDialogTranslations(copy.edits, message, request.message, dialogs);
    return withCredentials(copy.edits.toBuffer(), outside);
  }

  /** Translates a request by the settings of the trunk that receives it. */
  #begin({ edits, message, outside }: Copy): DialogTranslation | undefined {
    if (outside?.trunk === undefined || !isTranslated(outside)) return undefined;
    const { trunk, listener, challenges = [] } = outside;
    const parties = convertNumbers(edits, message, trunk, 'out');
    const isFirstCopy = challenges.length === 0 && message.toTag === undefined;
    if (isFirstCopy && !edits.isEmpty) this.#events.trunkUsed(trunk.name, 'numbersOut');
    return {
      ...parties,
      callerTag: tagHash(message),
      isCarrierCaller: false,
      isSpaced: trunk.credentials !== undefined,
      firstSequence: message.cseqNumber,
      firstRound: challenges.length,
      contact: trunk.advertise !== undefined && listener ? contactAddress(listener) : '',
    };
  }

  #senderValues(
    { message, outside }: Copy,
    dialog: DialogTranslation | undefined,
    sequence: number,
  ): SenderValues {
    const { values } = this.#received;
    const [from, to] = dialog === undefined ? [] : partiesOf(dialog, message);
    const round = outside?.challenges === undefined ? '' : `.${outside.challenges.length}`;
    return {
      sequence: sequence === message.cseqNumber ? '' : `${message.cseqNumber}${round}`,
      from: values.from || changedUser(message, HeaderId.from, from),
      to: values.to || changedUser(message, HeaderId.to, to),
      contact: values.contact,
    };
  }
}

/** Translates an in-dialog request if it travels towards a carrier, and returns that translation. */
function continueDialog(
  { edits, message, outside }: Copy,
  known: readonly DialogTranslation[],
): DialogTranslation | undefined {
  const dialog = known.findLast((each) => isToCarrier(each, message));
  if (dialog === undefined) return undefined;
  const [from, to] = partiesOf(dialog, message);
  swapUser(edits, message, HeaderId.from, from);
  swapUser(edits, message, HeaderId.to, to);
  if (outside?.trunk !== undefined) convertIdentities(edits, message, outside.trunk, 'out');
  return dialog;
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
  const { caller, callee, callerTag } = dialog;
  return tagHash(request) === callerTag ? [caller, callee] : [callee, caller];
}

/** Replaces a party's user. A party may have changed its identity during the call (RFC 4916), which then stays as it is. */
function swapUser(edits: Edits, message: SipMessage, id: HeaderId, [old, text]: Party): void {
  const user = userOf(message, id);
  if (user?.text === old) setUser(edits, user, text);
}

/** Gives a request the server's From and To. Returns the users that it has replaced, or empty strings. */
export function fromCarrier(
  edits: Edits,
  request: SipMessage,
  dialog: DialogTranslation,
): Pick<SenderValues, 'from' | 'to'> {
  const [from, to] = partiesOf(dialog, request);
  const swap = (id: HeaderId, [inside, outside]: Party): string => {
    swapUser(edits, request, id, [outside, inside]);
    return changedUser(request, id, [outside, inside]);
  };
  return { from: swap(HeaderId.from, from), to: swap(HeaderId.to, to) };
}

/** Gives a message the values that the sender of the request has written. Doing so twice changes nothing. */
export function withSenderValues(message: SipMessage, values: SenderValues): SipMessage {
  const edits = new Edits(message);
  if (values.sequence !== '') setSequence(edits, message, parseInt(values.sequence, 10));
  setUser(edits, userOf(message, HeaderId.from), values.from);
  setUser(edits, userOf(message, HeaderId.to), values.to);
  advertiseContact(edits, message, values.contact);
  return edited(message, edits);
}

/** Applies edits, unless they would take the message beyond the parser's limits. */
export function edited(message: SipMessage, edits: Edits): SipMessage {
  const parsed = edits.isEmpty ? undefined : parseSipMessage(edits.toBuffer());
  return parsed?.ok === true ? parsed.message : message;
}

function isTranslated(outside: OutsideReceiver | undefined): boolean {
  const { credentials, numbers, advertise } = outside?.trunk ?? {};
  return (credentials ?? numbers ?? advertise) !== undefined;
}

/** Returns the user that the sender has written, if the receiver gets another one. */
function changedUser(message: SipMessage, id: HeaderId, party: Party | undefined): string {
  return party !== undefined && userOf(message, id)?.text === party[0] ? party[0] : '';
}
