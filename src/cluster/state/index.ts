export { CatchUp, type AnnouncedState } from './catch-up.ts';
export type { ClusterRules, PreviousRules } from './cluster-rules.ts';
export * from './cluster-state.ts';
export type { StateFault } from './codec.ts';
export { differenceKinds, Differences } from './differences.ts';
export type { Entry } from './entry.ts';
export { readInstanceFlags, type InstanceFlags } from './instance-flags.ts';
export {
  combinedDigest,
  runsRules,
  judgeRules,
  RulesAgreement,
  type RulesRunner,
} from './mixed-rules.ts';
export { pinIn, readPin, type Pin } from './pin.ts';
export { readPolicy, type Policy } from './policy.ts';
export { Renewals } from './renewals.ts';
export { serverAddressText, ServerRoster, type KnownServers } from './server-roster.ts';
export type { RegisteredServer } from './server-entry.ts';
export { StoreComparison } from './store-comparison.ts';
export type { ChangeFault } from './state-map.ts';
