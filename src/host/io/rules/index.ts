export {
  isPluginFile,
  loadRules,
  readRulesText,
  rulesDigest,
  rulesText,
  type LoadedRules,
} from './load-rules.ts';
export { loadPrefixes, type LoadedPrefixes } from './load-prefixes.ts';
