import type { KeyDigest } from '../../base/key-digest.ts';
import { PeerRequest } from '../messages/index.ts';
import { callName } from './call-names.ts';
import { at, type Call } from './call-state.ts';
import type { Dialogs, ListedCall } from './dialogs.ts';
import type { InstanceAudit } from './instance-audit.ts';
import { callQueryLimits } from './limits.ts';
import { channelsOf } from './trunk-calls.ts';
import { splitChannel } from './trunk-legs.ts';

/** An operator's request to list, check or forget the calls that match all of its filters. */
export interface CallQuery {
  readonly action: 'list' | 'check' | 'forget';
  readonly instance?: string | undefined;
  readonly trunk?: string | undefined;
  /** The digests that a routing key has in the pools. */
  readonly digests?: readonly KeyDigest[] | undefined;
  readonly callId?: string | undefined;
}

export interface FoundCall extends ListedCall {
  readonly instance: string;
  readonly canBeAsked: boolean;
  readonly trunks: string[];
}

/** The number of an instance's calls that match a query, and the oldest of them. */
export type FoundCalls = readonly [instance: string, count: number, oldest: readonly FoundCall[]];

/** A peer replies for the instances whose shard it owns. */
export const callsRequest = new PeerRequest<CallQuery, readonly FoundCalls[]>(
  'POST',
  '/calls',
  callQueryLimits.replyBytesMax,
);

/** Applies a query to the calls of one instance, and returns them as they were before. */
export function applyQuery(query: CallQuery, dialogs: Dialogs, audit: InstanceAudit): FoundCalls {
  const { instance } = dialogs;
  const wantedName = query.callId && callName(Buffer.from(query.callId).toString('latin1'));
  const found = [...dialogs.all()].filter(
    ([name, call]) =>
      (wantedName ?? name) === name &&
      query.digests?.includes(call[at.digest]) !== false &&
      (query.trunk === undefined || trunksOf(call).includes(query.trunk)),
  );
  const oldest = dialogs.oldest(callQueryLimits.listedMax, found).map(([name, call]) => ({
    ...dialogs.listed([name, call]),
    instance,
    canBeAsked: audit.isEnabled && audit.allowedProbesOf(call).size > 0,
    trunks: trunksOf(call),
  }));
  for (const [name] of found) {
    if (query.action === 'check') audit.check(name);
    if (query.action === 'forget') audit.end(name, 'operator');
  }
  return [instance, found.length, oldest];
}

function trunksOf(call: Call): string[] {
  return [...new Set(channelsOf(call).map((channel) => splitChannel(channel)[0]))];
}
