import { restLength } from '../../protocol/ring/index.ts';
import { prefixLength } from './entry-index.ts';
import { sessionLimits } from './limits.ts';

/*
 * The limits of one session, in the terms of a module's author. The prefix of an entry's name shows its kind
 * (`module/session-entries.ts`), and each kind is counted by itself, so alarms and calls take no room from the values.
 * Only the characters are counted together, because a whole session must fit into one replication message.
 */

interface CountedEntries {
  readonly size: number;
  readonly characters: number;
  get(name: string): string | undefined;
  namesWith(prefix: string): ReadonlySet<string>;
  growth(name: string, text: string): number;
}

const nouns: Readonly<Record<string, string>> = { 'v:': 'value', 't:': 'value', 'w:': 'alarm' };

/** The values that the peer stores for itself, which do not count. */
const peerValues = ['sailring:contacts', 'sailring:cookie'];

/** Returns an error message if setting the entry would exceed a limit. */
export function limitErrorOf(
  entries: CountedEntries,
  name: string,
  text: string,
): string | undefined {
  const { textCharactersMax, entriesMax, sessionCharactersMax } = sessionLimits;
  const excess = ownName(name).length - sessionLimits.nameCharactersMax;
  if (excess > 0) {
    const allowed = sessionLimits.nameCharactersMax - prefixLength;
    return `the name of the ${nounOf(name)} has ${allowed + excess} characters; shorten it to at most ${allowed}`;
  }
  if (text.length > textCharactersMax)
    return `${cannotSet(name)}: it has ${text.length} characters as JSON; shorten it to at most ${textCharactersMax}, or split it`;
  if (entries.size >= entriesMax && entries.get(name) === undefined && isKindFull(entries, name))
    return `${cannotSet(name)}: the session has the maximum of ${entriesMax} values; delete some, or use more routing keys`;
  const growth = entries.growth(name, text);
  if (growth > 0 && entries.characters + growth > sessionCharactersMax)
    return `${cannotSet(name)}: the session would exceed ${sessionCharactersMax} characters in its names, values, alarms and calls; store less, or use more routing keys`;
  return undefined;
}

/** Begins the message of a write that has failed. */
export function cannotSet(name: string): string {
  const own = ownName(name);
  const isModules = nouns[own.slice(0, prefixLength)] !== undefined;
  return `cannot set the ${nounOf(name)} "${isModules ? own.slice(prefixLength) : own}"`;
}

function isKindFull(entries: CountedEntries, name: string): boolean {
  const prefix = name.slice(0, prefixLength);
  const names = entries.namesWith(prefix);
  const exempt = new Set(peerValues.map((value) => prefix + value));
  return (
    !exempt.has(name) && names.size - exempt.intersection(names).size >= sessionLimits.entriesMax
  );
}

function nounOf(name: string): string {
  return nouns[ownName(name).slice(0, prefixLength)] ?? 'session entry';
}

/** Removes the prefix that an entry of a guest has in a shared record (`module/collisions/guest-session.ts`). */
function ownName(name: string): string {
  return name.startsWith('g:') ? name.slice(prefixLength + restLength) : name;
}
