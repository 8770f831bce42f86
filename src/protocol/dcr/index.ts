/**
 * Data Centric Rules (DCR) extract a routing key from a SIP or HTTP request, so that related calls and web requests
 * reach the same instance. The same elements also select the pool of instances that serves a request.
 *
 * A rule file passes through five steps: `xml-text.ts` decodes the bytes, `xml.ts` builds the element tree,
 * `structure.ts` checks it against the grammar, `rule-reader.ts` builds a rule document, and `compiled-rules.ts`
 * compiles that to closures. `plugin.ts` gives a JavaScript module the same interface. `prefix-table.ts` adds a table from
 * number prefixes to pools to either.
 *
 * Every peer must derive the same routing key from the same request. Evaluation is therefore stateless, and changes to
 * how values are normalized take effect only at a cluster protocol level that all peers support. Regular expressions
 * run in linear time, so a request cannot make a rule slow.
 *
 * An invalid file is rejected as a whole, with the line and column of each error. If no rule yields a value or a
 * plug-in throws, the caller uses the fallback key.
 */
export { parseRules } from './rule-reader.ts';
export type { RuleDocument } from './rule-document.ts';
export { compileRules } from './compiled-rules.ts';
export { constantPools } from './constant-pools.ts';
export { Coverage, type Branch } from './coverage.ts';
export { sipHeaderReads } from './header-reads.ts';
export { canonicalNumber, unresolvedNumbers } from './number.ts';
export {
  createPluginRules,
  isRulePlugin,
  type LiveSipSubject,
  type OnPluginFault,
  type PluginFault,
} from './plugin.ts';
export { nationalWarnings } from './prefix-national.ts';
export { readPrefixes } from './prefix-reader.ts';
export { withPrefixTable, type PrefixTable } from './prefix-table.ts';
export { ErrorList } from './error-list.ts';
export { declaredEncoding, decodeXml, withLineFeeds } from './xml-text.ts';
export { readXml, type XmlElement } from './xml.ts';
export { fileError, formatRuleError, formatRuleWarning, type RuleError } from './rule-error.ts';
export * from './rules.ts';
export * from './subject.ts';
export { hostOf } from './http-target.ts';
export { normalSpelling } from './key-normalizer.ts';
export { namesKey, unnamedPath } from './request-items.ts';
export { respelledText } from './key-readings.ts';
export { uniformCookie, uniformParameter, uniformTarget } from './uniform-text.ts';
