export * from './change-batch.ts';
export * from './digest-kind.ts';
export * from './minority.ts';
export * from './pool-digest.ts';
export * from './quorum.ts';
export * from './ramp-up.ts';
export * from './ring.ts';
export * from './ring-without.ts';
