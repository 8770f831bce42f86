import { suggest } from '../../base/suggest.ts';
import type { EmbeddedApplication } from './interface.ts';

type Name = keyof EmbeddedApplication;
type Kind = 'handler' | 'setting';

const kinds: Readonly<Record<Name, Kind>> = {
  sip: 'handler',
  http: 'handler',
  fetch: 'handler',
  alarm: 'handler',
  ended: 'handler',
  relayHeaders: 'handler',
  relaySdp: 'handler',
  intercept: 'handler',
  refreshed: 'handler',
  resumed: 'handler',
  credentials: 'handler',
  stop: 'handler',
  sipHeaders: 'setting',
  probeIntervalMs: 'setting',
};

/** One other letter turns a name of this length into an ordinary word, as in `step` and `skip`. */
const shortNameCharactersMax = 4;

/** Returns the warnings about members of an application that will not have the effect that their author expects. */
export function mistakesIn(application: EmbeddedApplication): string[] {
  const warnings = misspellingsIn(application);
  if (application.http === undefined && typeof application.fetch === 'object')
    warnings.push(
      'the fetch handler is not a function, so HTTP requests get 404; return { fetch: app.fetch }',
    );
  return warnings;
}

/**
 * Returns a warning for each member of an application that resembles a handler or a setting which the application lacks.
 * All handlers are optional, so neither the compiler nor the peer would otherwise notice the mistake.
 */
function misspellingsIn(application: EmbeddedApplication): string[] {
  return Array.from(membersOf(application)).flatMap(([name, kind]) => {
    const known = (Object.keys(kinds) as Name[]).filter((it) => kinds[it] === kind);
    const meant = suggest(name, known) as Name | undefined;
    if (meant === undefined || meant in application || isOtherWord(name, meant)) return [];
    return `the application has "${name}", which the peer does not use, and no ${kind} "${meant}"; if you meant that ${kind}, rename it to "${meant}"`;
  });
}

function isOtherWord(name: string, meant: Name): boolean {
  const isShort = meant.length <= shortNameCharactersMax;
  return isShort && Array.from(name.toLowerCase()).some((letter) => !meant.includes(letter));
}

/** Lists the members of an object and of its classes, and runs no getter. */
function membersOf(application: object): Map<string, Kind> {
  const members = new Map<string, Kind>();
  for (let owner: object | null = application; owner; owner = Reflect.getPrototypeOf(owner))
    for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(owner)))
      members.getOrInsert(name, typeof value === 'function' ? 'handler' : 'setting');
  return members;
}
