import { isNewCall } from '../../../../cluster/calls/trunk-calls.ts';
import { parseNameAddress } from '../../../../protocol/sip/index.ts';
import { isEmergencyUri, type PossibleEmergency } from '../../emergency-call.ts';
import type { PipelineOptions } from '../../ports.ts';
import { dialledTrunk, trunkInTo, type Dialling } from '../dialled-trunk.ts';
import type { Trunk } from '../trunks.ts';
import { limitsOf } from './settings.ts';

/**
 * Returns the trunk with `callDurationMs` through which a server has dialled a new call. The limit also applies if a
 * redirection leads the call to a host that belongs to no trunk.
 */
export function timedTrunkOf(
  request: Dialling & PossibleEmergency,
  { trunks }: Pick<PipelineOptions, 'trunks' | 'view'>,
): Trunk | undefined {
  if (request.sender === undefined || !isNewCall(request.message)) return undefined;
  const trunk = trunks?.named(dialledTrunk(request) ?? trunkInTo(request));
  if (limitsOf(trunk, 'outgoing').callDurationMs === undefined) return undefined;
  // After a redirection, only the To header shows that an emergency number was dialled.
  const dialled = parseNameAddress(request.message.header('to') ?? '')?.uri ?? '';
  return isEmergencyUri(dialled, request.emergencyNumbers) ? undefined : trunk;
}
