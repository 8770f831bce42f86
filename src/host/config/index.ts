export type * from './config.ts';
export {
  applicationAddresses,
  applicationSources,
  sessionKeeperOf,
} from './sections/application.ts';
export {
  changedOwnHealth,
  differentKeys,
  copyKey,
  copyListenerKeys,
  hasSipServers,
  isLiveChange,
  type ReplaceableConfig,
} from './difference.ts';
export { loadEnvFile } from './env-file.ts';
export { findsOthers } from './sections/discovery.ts';
export { configuredPools } from './configured-pools.ts';
export { dnsNamesOf } from './sections/instances.ts';
export {
  declaredPools,
  optionalPoolsOf,
  poolFallbacksOf,
  poolHealth,
  poolSettings,
} from './sections/pools.ts';
export { storeOf, usesDefaultStore } from './sections/session-store.ts';
export type { ConfigError, KeyPath, Problem } from './problem.ts';
export { formatPath, formatProblem, formatWarning, valueError } from './problem.ts';
export { type ConfigResult, loadConfig, parseConfig } from './parse.ts';
export type { ConfigWorld } from './resolve.ts';
export { readRegistration } from './registration.ts';
export { configReference } from './reference.ts';
export { checkTlsFiles } from './tls-files.ts';
export * from './processes.ts';
export { configJsonSchema, isReloadable } from './schema.ts';
export { effectiveConfig, shownConfig } from './shown.ts';
export { YamlSource } from './yaml-source.ts';
export { decodeYaml } from './yaml-text.ts';
