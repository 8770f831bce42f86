/**
 * Preloaded into each peer of the soak test. With the real limits, bounded tables fill for hours, which looks like a
 * leak. These limits let them reach their steady size in the first third of a run.
 */
import { leaseLimits, registrationLimits } from '../../src/cluster/affinity/limits.ts';
import { keyLimits } from '../../src/base/limits.ts';
import { dialogLimits } from '../../src/cluster/calls/limits.ts';
import { overviewLimits } from '../../src/observability/status/limits.ts';
import { traceLimits } from '../../src/observability/diagnostics/trace/limits.ts';
import { httpLimits } from '../../src/protocol/http/limits.ts';
import { applicationLimits } from '../../src/sessions/module/limits.ts';
import { windowLimits } from '../../src/proxy/overload/limits.ts';
import { sessionLimits } from '../../src/sessions/replication/limits.ts';
import { stampLimits } from '../../src/cluster/routing/limits.ts';
import { banLimits } from '../../src/host/features/bans/limits.ts';
import {
  forwardingLimits,
  pipelineLimits,
  slowLinkLimits,
} from '../../src/proxy/sip-proxy/limits.ts';
import { transactionLimits } from '../../src/protocol/sip/limits.ts';

function override<Limits extends object>(
  limits: Limits,
  values: Partial<Record<keyof Limits, number>>,
): void {
  Object.assign(limits, values);
}

// These tables get shorter lifetimes and keep room to spare, so an entry that never expires still shows as growth.
override(dialogLimits, { earlyMs: 40_000, confirmedMs: 60_000 });
override(leaseLimits, {
  sessionMs: 30_000,
  scanMs: 10_000,
  repeatMs: 20_000,
  lifeMs: 60_000,
  // After a stall, a peer allocates a table of this size at once. The real size takes 4 MiB.
  keysMax: 16_384,
});
override(applicationLimits, { sessionIdleMs: 45_000, sessionAfterCallMs: 30_000 });
override(overviewLimits, { historyMs: 120_000 });

// These caches evict entries when they are full.
override(keyLimits, { digestsRemembered: 128 });
override(stampLimits, { signaturesRemembered: 128, callsRemembered: 128 });
override(forwardingLimits, { callsRemembered: 128, targetsRemembered: 128 });
override(dialogLimits, { registeredFlowsMax: 128 });
override(slowLinkLimits, { lookupsRemembered: 128 });
override(httpLimits, { digestsOfCandidatesMax: 128 });
override(windowLimits, { sipRequestsMax: 512 });
override(transactionLimits, { invitesRemembered: 256, othersRemembered: 256 });
override(sessionLimits, { tombstonesMax: 256 });
override(leaseLimits, { relayedKeysMax: 128 });
override(registrationLimits, { pendingMax: 128 });
override(banLimits, { attemptsMax: 256 });
override(pipelineLimits, { returnableRequestsMax: 32 });
override(traceLimits, { callsKept: 512, requestsKept: 512, httpRequestsKept: 512 });
