export { tableLimits } from './limits.ts';
export { globalShard, hashedShardOf, hashedShards, hostOf, type TablePeer } from './placement.ts';
export { SharedTables } from './shared-tables.ts';
export type { SharedTable, TableChange } from './table.ts';
