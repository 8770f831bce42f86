import { featureLevels } from '../../../cluster/features.ts';
import { Edits } from '../../../sip/index.ts';
import type { PipelineOptions } from '../../ports.ts';
import { withMessage, type SipRequest } from '../../request.ts';
import type { SipStage } from '../../stage.ts';
import { advertising } from '../advertised-names.ts';
import { contactAddress, restoreTarget } from './advertised-contact.ts';
import { convertIdentities, convertNumbers } from './numbers.ts';
import {
  isToCarrier,
  isUnrecorded,
  readDialogTranslations,
  readSenderValues,
  tagHash,
} from './parameters.ts';
import {
  fromCarrier,
  edited,
  Translation,
  withSenderValues,
  type Received,
} from './translation.ts';

/*
 * Lets a carrier and a server each see their own values in a call: the numbers (numbers.ts), the CSeq of a call whose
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
        : receiveInDialog(edits, request);
      if (received === undefined) return request;
      if (received.values.contact !== '' && message.toTag !== undefined)
        restoreTarget(edits, message);
      const translated = { ...request, arrival, translation: new Translation(options, received) };
      if (edits.isEmpty) return translated;
      return withMessage(translated, edited(message, edits), options);
    },
    response: (response) => {
      const values = readSenderValues(response.message);
      if (values === undefined) return response;
      const message = withSenderValues(response.message, values);
      const [, round] = values.sequence.split('.');
      const mayBeAcknowledged = message.cseqMethod === 'INVITE' && message.status < 300;
      if (round !== undefined && mayBeAcknowledged)
        options.accounts?.rounds.responded(message, Number(round));
      return { ...response, message };
    },
  };
}

function receiveUnrecorded(
  edits: Edits,
  { message, trunk, arrival }: SipRequest,
  { view, events }: PipelineOptions,
): Received | undefined {
  if (trunk === undefined) return undefined;
  const { caller, callee } = convertNumbers(edits, message, trunk, 'in');
  if (!edits.isEmpty) events.trunkUsed(trunk.name, 'numbersIn');
  const isSpaced = trunk.credentials !== undefined && view().level >= featureLevels.trunkAccounts;
  const contact = trunk.advertise === undefined ? '' : contactAddress(arrival.listener);
  if (edits.isEmpty && !isSpaced && contact === '') return undefined;
  const first = { callerTag: tagHash(message), firstSequence: 0, firstRound: 0 };
  return {
    values: { sequence: '', from: caller[1], to: callee[1], contact },
    dialog: { ...first, isCarrierCaller: true, isSpaced, caller, callee, contact },
  };
}

function receiveInDialog(edits: Edits, request: SipRequest): Received | undefined {
  const { message, trunk } = request;
  const dialogs = readDialogTranslations(request);
  if (dialogs.length === 0) return undefined;
  const dialog = dialogs.find((each) => !isToCarrier(each, message));
  const values = { sequence: '', from: '', to: '', contact: dialog?.contact ?? '' };
  if (dialog === undefined) return { values };
  if (trunk !== undefined) convertIdentities(edits, message, trunk, 'in');
  return { values: { ...values, ...fromCarrier(edits, message, dialog) } };
}
