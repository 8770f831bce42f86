import type { Algorithm } from '../../../base/algorithm.ts';
import { CallLimits } from '../../../cluster/calls/call-limits.ts';
import { CallTracker } from '../../../cluster/calls/call-tracker.ts';
import { TrunkCalls } from '../../../cluster/calls/trunk-calls.ts';
import { countsCalls } from '../../../proxy/sip-proxy/trunks/limits/settings.ts';
import type { Config } from '../../config/index.ts';
import { CallAudit } from '../call-audit.ts';
import { CallTracking } from '../call-tracking.ts';
import type { Common } from './inputs.ts';
import type { Parts } from './parts.ts';

interface EarlierParts extends Pick<
  Parts,
  'dispatcher' | 'stamper' | 'presence' | 'tables' | 'servers' | 'affinity'
> {
  readonly algorithm: (pool?: string) => Algorithm;
}

type Calls = Pick<Parts, 'tracker' | 'trunkCalls' | 'calls' | 'tracking' | 'audit'>;

/** A reload replaces the list of trunks, which may be long. */
const limitedNames = new WeakMap<Config['trunks'], ReadonlySet<string>>();

function limitedNamesOf(trunks: Config['trunks']): ReadonlySet<string> {
  return new Set(trunks.filter(countsCalls).map(({ name }) => name));
}

/** Builds the parts that track, count and audit the calls of all instances. */
export function buildCalls(common: Common, earlier: EarlierParts): Calls {
  const { config, later, reactions } = common;
  const { dispatcher, stamper, presence, tables, servers, affinity, algorithm } = earlier;
  const hasWorkers = config.others !== undefined && config.application.kind === 'upstream';
  const tracker = new CallTracker({
    ...{ ...common, tables },
    coverage: hasWorkers ? 'some' : 'all',
    keysOf: (name) => affinity.keysOf(name),
    isStopping: () => later.life().isStopping,
    limitedTrunks: () => limitedNames.getOrInsertComputed(config.trunks, limitedNamesOf),
    ownerOf: (digest) => affinity.keyOverrides.ownerOf(digest, common.view()),
    opaqueNames: stamper.opaqueNames,
    onRestart: reactions.serverRestarted,
    onReturn: reactions.serverReturned,
    onClosedReport: reactions.closedPortReported,
    onTrunkCall: reactions.trunkCallChanged,
    onTrunkCallEnded: reactions.trunkCallEnded,
  });
  const tracked = { ...common, tables, tracker };
  const trunkCalls = new TrunkCalls(tracked);
  const limits = new CallLimits({ ...tracked, algorithm, onChange: reactions.healthChanged });
  const tracking = new CallTracking({ ...tracked, servers, presence, stamper });
  const audit = new CallAudit({
    ...{ ...tracked, dispatcher, servers, presence, trunkCalls, limits, affinity },
    ownStatus: () => later.life().status,
  });
  return { tracker, trunkCalls, calls: limits, tracking, audit };
}
