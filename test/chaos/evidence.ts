import type { MediaViolation } from '../scenarios/invariants/media.ts';
import type { Rig } from '../scenarios/rig/rig.ts';
import type { Nemesis, Outage } from './faults.ts';
import type { History } from './history.ts';
import type { Insight } from './insight.ts';
import type { Verdicts } from './verdicts.ts';
import type { TrackedCall, Workload } from './workload.ts';

/** What the checks and the exceptions may read. */
export interface Evidence {
  readonly rig: Rig;
  readonly workload: Workload;
  readonly nemesis: Nemesis;
  readonly insight: Insight;
}

/** The result of playing a history. */
export interface Outcome extends Verdicts {
  readonly history: History;
  readonly outages: readonly Outage[];
  readonly callIds: readonly string[];
  /** The calls that a server had when it died, and that did not go on elsewhere. No check judges their loss. */
  readonly lostWithServer: readonly string[];
  /** What the history has done, by name. A series adds these numbers up. */
  readonly totals?: Readonly<Record<string, number>>;
  /** Returns the messages of a call as readable lines. */
  readonly trace: (callId: string) => string;
}

export type ViolationKind =
  | 'split-conference'
  | 'caller-misses-conference'
  | 'caller-misses-ringing-call'
  | 'connection-misses-room'
  | 'caller-misses-registrar'
  | 'session-moved'
  | 'new-call-fails'
  | 'request-fails'
  | 'register-fails'
  | 'page-fails'
  | 'tables-differ'
  | 'count-too-low'
  | 'count-too-high'
  | 'trunk-count-leaks'
  | 'live-call-ended'
  | 'live-call-hung-up'
  | 'live-call-duplicated'
  | 'lost-call-silent'
  | 'moved-call-silent'
  | 'repair-late'
  | 'call-too-long'
  | 'lost-call-rings'
  | 'point-leaks'
  | 'topology-leaks'
  | 'point-ignored'
  | 'wrong-point'
  | 'dialled-again'
  | 'wrong-state'
  | 'answered-twice'
  | 'left-ringing'
  | 'bye-missed'
  | 'bye-misses-carrier'
  | 'wrong-number'
  | 'wrong-cseq'
  | 'password-leaks'
  | 'wrong-registration'
  | 'key-stays-at-draining'
  | 'drain-never-ends'
  | 'wrong-bans'
  | 'wrong-manual-bans'
  | 'stamp-rejected'
  | 'rejected-request-served'
  | 'split-decision'
  | 'honest-request-banned'
  | 'write-lost'
  | 'write-repeated'
  | 'read-fails'
  | 'request-waits'
  | 'new-call-waits'
  | 'rings-until-limit'
  | 'bye-fails'
  | 'ended-missed'
  | 'ended-twice'
  | 'alarm-missed'
  | 'alarm-early'
  | 'alarm-late'
  | 'alarm-repeated'
  | 'alarm-at-former-primary'
  | 'deleted-alarm-fires'
  | 'wrong-origin'
  | 'write-in-other-session'
  | 'former-cookie-opens'
  | 'login-lost'
  | 'broadcast-missed'
  | 'read-stale'
  | 'write-without-cause'
  | 'charged-twice'
  | 'charge-missed'
  | 'memory-leaks'
  | MediaViolation['kind']
  | 'defect';

/** A possible cause of a violation: something that happened at an instance in a period. */
export interface Suspect {
  readonly instance: string;
  readonly fromMs: number;
  /** Infinity for a request that got no final response. */
  readonly toMs: number;
  readonly call?: TrackedCall;
  /** Whether the instance has never had the call. */
  readonly isPhantom?: boolean;

  /** The request that went astray. */
  readonly method?: string;
}

export interface Violation {
  readonly kind: ViolationKind;
  readonly text: string;
  readonly suspects?: readonly Suspect[];
  /** The number of suspects that exceptions must cover to excuse the violation. Default: 1. */
  readonly amount?: number;
  /** The call whose messages the report shows. By default it is that of a suspect that no exception covers. */
  readonly callId?: string | undefined;
  /** Set if a request has failed during the faults. Only a single fault must not cause that. */
  readonly isOfService?: true;
}
