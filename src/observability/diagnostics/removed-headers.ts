import { sipHeaderReads, type RuleDocument, type RuleError } from '../../protocol/dcr/index.ts';
import { canonicalName, matchesHeader } from '../../protocol/sip/index.ts';

interface TrunkSettings {
  readonly name: string;
  readonly sources: readonly unknown[];
  readonly accept?: unknown;
  readonly incomingHeaders: { readonly set: object; readonly remove: readonly string[] };
}

/** The part of the configuration that determines which headers reach the rules. */
interface HeaderSettings {
  readonly trunks: readonly TrunkSettings[];
  readonly rules?: { readonly script?: string | undefined };
  readonly sip: { readonly sourceHeader?: string | undefined };
}

/**
 * Returns a warning for each header that the rules read and a trunk removes. Rules read a request after the trunk's
 * `incomingHeaders`, so such a rule never finds the header in the requests of that trunk.
 *
 * @param document the parsed rules, or undefined for a plug-in, whose headers are not known in advance
 */
export function removedHeaderWarnings(
  document: RuleDocument | undefined,
  { trunks, sip, rules }: HeaderSettings,
): RuleError[] {
  // A routing script may set any header before the rules read it.
  if (document === undefined || rules?.script !== undefined) return [];
  const byHeader = Map.groupBy(sipHeaderReads(document), ({ header }) => canonicalName(header));
  // The peer writes this header itself, whatever a trunk removes.
  if (sip.sourceHeader !== undefined) byHeader.delete(canonicalName(sip.sourceHeader));
  return [...byHeader].flatMap(([header, [first]]) => {
    const names = trunks.filter((trunk) => removes(trunk, header)).map(({ name }) => name);
    if (names.length === 0) return [];
    const from = `the ${names.length === 1 ? 'trunk' : 'trunks'} ${names.join(', ')}`;
    const text = `this rule cannot read ${first!.header} in requests from ${from}, because incomingHeaders removes that header first; stop removing it there, or give it a fixed value in incomingHeaders.set`;
    return { ...first!, file: document.file, text };
  });
}

/** Returns whether no request from the trunk has this header. `set` also removes names that differ only in `_` and `-`. */
function removes({ sources, accept, incomingHeaders }: TrunkSettings, header: string): boolean {
  const added = Object.keys(incomingHeaders.set).map((name) => canonicalName(name));
  if ((sources.length === 0 && accept === undefined) || added.includes(header)) return false;
  return [...incomingHeaders.remove, ...added].some((name) => matchesHeader(name, header));
}
