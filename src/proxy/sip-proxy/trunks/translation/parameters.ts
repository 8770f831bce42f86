import {
  hash64,
  viaParameter,
  type Edits,
  type SipMessage,
} from '../../../../protocol/sip/index.ts';
import type { SipRequest } from '../../request.ts';
import { addToOwnRecordRoutes } from '../../rewrite/record-route.ts';
import type { Party } from './parties.ts';
import type { Name } from './user-parts.ts';

/*
 * The `tr` parameters carry a translation to whichever peer handles the next message. They are not signed, because they
 * only change values that the party who returns them could have written itself.
 */

/** The parameter of our Via: what to put back into the responses. An empty text stands for an unchanged value. */
export interface SenderValues {
  /** The CSeq number, followed by a dot and the number of answered challenges if there are any. */
  readonly sequence: string;
  readonly from: Name;
  readonly to: Name;
  /** The address that replaces the one in the response's Contact; see `advertised-contact.ts`. */
  readonly contact: string;
  /** The `channelOf` the request, if its trunk converts the numbers in the responses. */
  readonly channel: string;
}

/** The parameter of our Record-Route: how the messages of one dialog differ on the carrier's side. */
export interface DialogTranslation {
  /** The {@link tagHash} of the caller, which shows the direction of a request. */
  readonly callerTag: string;
  readonly isCarrierCaller: boolean;
  /** Whether the carrier gets spaced CSeq numbers; see `sequences.ts`. */
  readonly isSpaced: boolean;
  /** The server's CSeq number of the request that began the dialog, and the number of challenges that it has answered. */
  readonly firstSequence: number;
  readonly firstRound: number;
  readonly caller: Party;
  readonly callee: Party;
  readonly contact: string;
}

const fieldSyntax = String.raw`[\w+%().*'#!~&$;=:[\]-]{0,300}`;
const fieldsPattern = new RegExp(`^${fieldSyntax}(?: ${fieldSyntax})*$`, 'u');

export function tagHash(tag = ''): string {
  return hash64(tag).slice(-5);
}

/**
 * Whether an in-dialog request travels towards the carrier of a translation. A request without the caller's tag does too,
 * because the new server of a recovered call has a tag of its own, and the carrier must not see its From and To.
 */
export function isToCarrier(dialog: DialogTranslation, { fromTag, toTag }: SipMessage): boolean {
  const { callerTag, isCarrierCaller } = dialog;
  if (tagHash(fromTag) === callerTag) return !isCarrierCaller;
  return isCarrierCaller || tagHash(toTag) !== callerTag;
}

/** Adds the parameter to our Via, which is the first header of a forwarded request. */
export function addSenderValues(edits: Edits, message: SipMessage, values: SenderValues): void {
  const { sequence, from, to, contact, channel } = values;
  const text = pack([sequence, from.user, to.user, contact, channel, to.host, from.host]);
  if (text !== '') edits.insert(message.valueEnd(0), `;tr=${text}`);
}

export function readSenderValues({ topVia }: SipMessage): SenderValues | undefined {
  return topVia?.parameters.includes('tr=') === true
    ? senderValuesIn(topVia.parameters)
    : undefined;
}

function senderValuesIn(parameters: string): SenderValues | undefined {
  const fields = unpack(viaParameter(parameters, 'tr') ?? '');
  if (fields === undefined) return undefined;
  const field = (at: number): string => fields[at] ?? '';
  if (!/^(?:\d{1,10}(?:\.[12])?)?$/u.test(field(0))) return undefined;
  // A CSeq number has 32 bits (RFC 3261 section 20.16), so a larger one would make the response unreadable.
  if (Number(field(0)) >= 2 ** 32) return undefined;
  const [from, to] = [nameOf(field(1), field(6)), nameOf(field(2), field(5))];
  return { sequence: field(0), from, to, contact: field(3), channel: field(4) };
}

/** @param received the request before the peer has added its headers */
export function addDialogTranslations(
  edits: Edits,
  message: SipMessage,
  received: SipMessage,
  dialogs: readonly DialogTranslation[],
): void {
  if (dialogs.length === 0) return;
  addToOwnRecordRoutes(edits, message, received, `;tr=${dialogs.map(packDialog).join('.')}`);
}

/** Returns the parameter in a URI with its leading `;`, or an empty string. */
export function translationParameterIn(text: string): string {
  return /;tr=[\w.-]+/u.exec(text)?.[0] ?? '';
}

/** Reads the translations in the cluster's Routes of an in-dialog request. */
export function readDialogTranslations({ message, recognised }: SipRequest): DialogTranslation[] {
  if (message.toTag === undefined) return [];
  const uris = recognised.removed.map(({ text }) => text);
  // A strict router moves our Route into the Request-URI (RFC 3261 section 16.4).
  if (recognised.requestUri !== undefined) uris.unshift(message.requestUri);
  const texts = new Set<string>();
  for (const uri of uris)
    for (const text of translationParameterIn(uri).slice(';tr='.length).split('.')) texts.add(text);
  texts.delete('');
  return [...texts].map(dialogIn).filter((dialog) => dialog !== undefined);
}

/** Only the last translation is cached, because one request needs it several times and each call has another. */
let last: { readonly text: string; readonly dialog: DialogTranslation | undefined } | undefined;

function dialogIn(text: string): DialogTranslation | undefined {
  if (last?.text !== text) last = { text, dialog: unpackDialog(text) };
  return last.dialog;
}

/**
 * Whether a request is translated by its trunk's settings, because no Route of a dialog says how. That applies to initial
 * requests, to the ACK of a failure, and to the in-dialog requests of a sender that ignores Record-Route.
 */
export function isUnrecorded(request: SipRequest): boolean {
  if (request.message.toTag === undefined) return true;
  if (request.recognised.stamp !== undefined || hasCarrierSequence(request)) return false;
  return readDialogTranslations(request).length === 0;
}

/**
 * Whether a request has been translated on its way to the proxy that now sends it. If that proxy does not record-route,
 * all our Routes are adjacent, and the first peer removes them together.
 */
function hasCarrierSequence({ message, sender }: SipRequest): boolean {
  const ours = sender === undefined ? '' : (message.headers('via')[1] ?? '');
  return (senderValuesIn(ours.slice(ours.indexOf(';')))?.sequence ?? '') !== '';
}

function packDialog(dialog: DialogTranslation): string {
  const { callerTag, isCarrierCaller, isSpaced, firstSequence, firstRound } = dialog;
  const first = firstRound === 0 ? '' : `${firstRound}${firstSequence}`;
  const head = `${callerTag}${isCarrierCaller ? 'i' : 'o'}${isSpaced ? 's' : ''}${first}`;
  const { caller, callee, contact } = dialog;
  const users = [...caller, ...callee].map(({ user }) => user);
  // The order is fixed, because running dialogs carry this text.
  return pack([head, ...users, contact, ...[...callee, ...caller].map(({ host }) => host)]);
}

function unpackDialog(text: string): DialogTranslation | undefined {
  const [head = '', ...fields] = unpack(text) ?? [];
  const [, callerTag, direction, spaced, round = '0', sequence = '0'] =
    /^(\w{5})([io])(s?)(?:([12])(\d{1,10}))?$/u.exec(head) ?? [];
  if (callerTag === undefined) return undefined;
  const field = (at: number): string => fields[at] ?? '';
  return {
    callerTag,
    isCarrierCaller: direction === 'i',
    isSpaced: spaced === 's',
    firstSequence: Number(sequence),
    firstRound: Number(round),
    caller: [nameOf(field(0), field(7)), nameOf(field(1), field(8))],
    callee: [nameOf(field(2), field(5)), nameOf(field(3), field(6))],
    contact: field(4),
  };
}

function nameOf(user: string, host: string): Name {
  return { user, host: /^[\w.:[\]-]*$/u.test(host) ? host : '' };
}

/** Base64 keeps the value intact in SIP stacks that unescape and escape parameters. */
function pack(fields: readonly string[]): string {
  return Buffer.from(fields.join(' ').trimEnd(), 'latin1').toString('base64url');
}

function unpack(text: string): string[] | undefined {
  const fields = Buffer.from(text, 'base64url').toString('latin1');
  return text !== '' && fieldsPattern.test(fields) ? fields.split(' ') : undefined;
}
