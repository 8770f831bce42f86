import { splitChannel } from '../../../../cluster/calls/trunk-legs.ts';
import { featureLevels } from '../../../../cluster/features.ts';
import { Edits, type SipMessage } from '../../../../protocol/sip/index.ts';
import type { PipelineOptions } from '../../ports.ts';
import { withMessage, type SipRequest } from '../../request.ts';
import { branchToKeep } from '../../rewrite/branch.ts';
import type { SipStage } from '../../stage.ts';
import { advertising } from '../advertised-names.ts';
import { contactAddress, restoreTarget } from './advertised-contact.ts';
import { edited } from './edited.ts';
import { convertFields } from './numbers.ts';
import { translateIncoming } from './parties.ts';
import { restoreReference } from './sequences.ts';
import {
  isToCarrier,
  isUnrecorded,
  readDialogTranslations,
  readSenderValues,
  tagHash,
} from './parameters.ts';
import {
  channelIfConverted,
  fromCarrier,
  noSenderValues,
  Translation,
  withSenderValues,
  type Received,
} from './translation.ts';

/*
 * Lets a carrier and a server each see their own values in a call: the parties (parties.ts, fields.ts), the CSeq of a call whose
 * challenges the peer answers (sequences.ts), and the Contact (advertised-contact.ts).
 *
 * The rest of the pipeline sees only the server's values. This stage therefore converts a carrier's message when it
 * arrives, and a request for a carrier is converted last, once for each attempt (translation.ts). Our Via and
 * Record-Route say what was changed (parameters.ts). Any peer can thus convert a response or a later request, and a
 * reload does not affect a running call.
 */

export function translationStage(options: PipelineOptions): SipStage | undefined {
  // The calls of a trunk outlive its removal.
  if (options.trunks?.hasBeenUsed !== true) return undefined;
  const plain = new Translation(options);
  return {
    name: 'translation',
    request: (request) => {
      const { message, sender, trunk } = request;
      if (sender !== undefined) return { ...request, translation: plain };
      if (trunk === undefined && message.toTag === undefined) return request;
      const arrival = {
        ...request.arrival,
        listener: advertising(request.arrival.listener, trunk),
      };
      const edits = new Edits(message);
      const received = isUnrecorded(request)
        ? receiveUnrecorded(edits, { ...request, arrival }, options)
        : receiveInDialog(edits, request, options);
      if (received === undefined) return request;
      if (received.values.contact !== '' && message.toTag !== undefined)
        restoreTarget(edits, message);
      const translated = { ...request, arrival, translation: new Translation(options, received) };
      if (edits.isEmpty) return translated;
      const converted = edited(message, edits);
      if (options.view().level >= featureLevels.keptBranches)
        return withMessage(translated, converted, options);
      const keptBranch = request.keptBranch ?? branchToKeep(converted);
      return withMessage({ ...translated, keptBranch }, converted, options);
    },
    response: (response) => {
      const values = readSenderValues(response.message);
      if (values === undefined) return response;
      // Another peer that relays a response has converted its numbers already.
      const isFirstPeer = (response.arrival ?? response.sender) !== undefined;
      const restored = withSenderValues(response.message, values);
      const message = isFirstPeer
        ? withConvertedFields(restored, values.channel, options)
        : restored;
      const [, round] = values.sequence.split('.');
      const mayBeAcknowledged = message.cseqMethod === 'INVITE' && message.status < 300;
      if (round !== undefined && mayBeAcknowledged)
        options.accounts?.rounds.responded(message, Number(round));
      return { ...response, message, untranslated: response.message };
    },
  };
}

function withConvertedFields(
  response: SipMessage,
  channel: string,
  { trunks }: PipelineOptions,
): SipMessage {
  const [name, direction] = splitChannel(channel);
  const trunk = trunks?.named(name);
  if (trunk === undefined || response.cseqMethod === 'REGISTER') return response;
  const edits = new Edits(response);
  convertFields(edits, response, trunk, direction === 'outgoing' ? 'in' : 'out');
  return edited(response, edits);
}

function receiveUnrecorded(
  edits: Edits,
  { message, trunk, arrival }: SipRequest,
  { events, accounts }: PipelineOptions,
): Received | undefined {
  if (trunk === undefined) return undefined;
  const { caller, callee } = translateIncoming(edits, message, trunk);
  if (!edits.isEmpty) events.trunkUsed(trunk.name, 'numbersIn');
  const isSpaced = trunk.credentials !== undefined;
  const contact = trunk.advertise === undefined ? '' : contactAddress(arrival.listener);
  if (isSpaced && message.toTag !== undefined) restoreReference(edits, message, accounts?.rounds);
  const channel = channelIfConverted(trunk, 'incoming');
  const values = { sequence: '', from: caller[1], to: callee[1], contact, channel };
  if (edits.isEmpty && !isSpaced && contact === '') return channel === '' ? undefined : { values };
  const first = { callerTag: tagHash(message.fromTag), firstSequence: 0, firstRound: 0 };
  return {
    values,
    dialog: { ...first, isCarrierCaller: true, isSpaced, caller, callee, contact },
  };
}

function receiveInDialog(
  edits: Edits,
  request: SipRequest,
  { accounts }: PipelineOptions,
): Received | undefined {
  const { message, trunk } = request;
  const dialogs = readDialogTranslations(request);
  const channel = channelIfConverted(trunk, 'incoming');
  if (dialogs.length === 0 && channel === '') return undefined;
  if (trunk !== undefined) convertFields(edits, message, trunk, 'in');
  const dialog = dialogs.find((each) => !isToCarrier(each, message));
  if (dialog?.isSpaced === true) restoreReference(edits, message, accounts?.rounds);
  const names = dialog && fromCarrier(edits, message, dialog);
  return { values: { ...noSenderValues, ...names, contact: dialog?.contact ?? '', channel } };
}
