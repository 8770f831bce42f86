import {
  type Document,
  type YAMLMap,
  isAlias,
  isMap,
  isScalar,
  isSeq,
  parseDocument,
  visit,
} from 'yaml';
import { parseHostPort } from '../../host/config/address.ts';
import { YamlSource } from '../../host/config/index.ts';
import type { Host } from './set-up.ts';

/* Edits to a configuration file that keep its comments. */

/** These keys would contradict the generated certificates and keepalived files, so `--settings` cannot add them. */
const generatedOnly = new Set([
  'link.insecure',
  'gossip.insecure',
  'sip.floating',
  'sip.floating.public',
  'sip.floating.internal',
]);

/** @throws if the text is not a YAML map */
export function parseSettings(settings: string): YAMLMap {
  const added = parseDocument(settings);
  // The message comes from `YamlSource`, because that of the parser quotes the line, which may hold a secret.
  const [error] = added.errors.length > 0 ? new YamlSource(settings, '').yamlProblems() : [];
  if (error !== undefined)
    throw new Error(
      `--settings is not valid YAML in line ${error.line}: ${error.message}; ${error.remedy}`,
    );
  if (!isMap(added.contents))
    throw new Error('--settings has no configuration keys; write them as in peer.yaml');
  return added.contents;
}

/** Adds the keys of `settings` that the configuration lacks. Generated values take precedence. */
export function withSettings(
  configuration: string,
  settings: string,
  hosts: readonly Host[] = [],
): string {
  const [document, added] = [parseDocument(configuration), parseSettings(settings)];
  if (hosts.length > 1) dropHostKeys(added, hosts);
  const source = parseDocument(settings);
  addMissing(document.contents as YAMLMap, added, '', source);
  restoreAnchors(document, source);
  return document.toString({ lineWidth: 0 });
}

/** Replaces each alias with its value if the anchor has not been copied, or now comes later in the file. */
function restoreAnchors(document: Document, settings: Document): void {
  visit(document, {
    Alias: (_key, alias) => (alias.resolve(document) ? undefined : alias.resolve(settings)),
  });
}

/** Drops the values that can be right for only one host, as in a file that was copied from that host. */
function dropHostKeys(settings: YAMLMap, hosts: readonly Host[]): void {
  const paths = [
    ['gossip', 'advertise'],
    ['link', 'advertise'],
    ['admin', 'listen', 'address'],
    ['sip', 'internal', 'address'],
    ['sip', 'internal', 'advertise'],
  ];
  for (const path of paths) {
    const value = settings.getIn(path);
    if (typeof value !== 'string') continue;
    const named = parseHostPort(value)?.host ?? value;
    const isOfPeer = path[0] === 'gossip' || path[0] === 'link';
    if (isOfPeer || hosts.some(({ address }) => address === named)) settings.deleteIn(path);
  }
}

function addMissing(target: YAMLMap, source: YAMLMap, prefix: string, settings: Document): void {
  for (const pair of source.items) {
    const key = String(pair.key);
    const present: unknown = target.get(key, true);
    if (present === undefined && generatedOnly.has(prefix + key)) continue;
    const value = isAlias(pair.value) ? pair.value.resolve(settings)?.clone() : pair.value;
    if (present === undefined) target.add(pair);
    // A map with `file` or `env` is a single value.
    else if (isMap(present) && isMap(value) && !present.has('file') && !present.has('env'))
      addMissing(present, value, `${prefix}${key}.`, settings);
  }
}

/** Adds entries to `gossip.seeds`, removes those of the given hosts, and leaves the rest of the text as it is. */
export function withSeeds(
  configuration: string,
  added: readonly string[],
  removedHosts: readonly string[],
): string {
  const seeds = parseDocument(configuration).getIn(['gossip', 'seeds'], true);
  if (!isSeq(seeds) || !seeds.range) return configuration;
  const all = seeds.items.map((item) => (isScalar(item) ? item.value : undefined));
  const kept = all
    .filter((seed) => typeof seed === 'string')
    .filter((seed) => !removedHosts.includes(parseHostPort(seed)?.host ?? ''));
  const missing = added.filter((seed) => !kept.includes(seed));
  const isUnchanged = kept.length === all.length && missing.length === 0;
  if (isUnchanged || all.includes(undefined)) return configuration;
  const [start, end] = seeds.range;
  const list = `[${[...kept, ...missing].map((seed) => `'${seed.replaceAll("'", "''")}'`).join(', ')}]`;
  // A list in block style may start in the column of its key, where a list in brackets must not.
  const replacement = seeds.flow === true ? list : `  ${list}\n`;
  return configuration.slice(0, start) + replacement + configuration.slice(end);
}
