import { fromE164, internationalPrefix, toE164 } from '../../../base/number-formats.ts';
import type { TrunkRoute } from '../request.ts';
import type { OutboundRoute } from '../settings.ts';

/** A shorter number is an extension or a room, unless it is an emergency number or a route lists it. */
const fullNumber = /^(?:\+\d+|\d{7,})$/u;

/** A route, and its prefix that has matched. The prefix is empty for the route of all other numbers. */
export interface RouteMatch {
  readonly prefix: string;
  readonly route: OutboundRoute | undefined;
}

interface ListedPrefix extends RouteMatch {
  /** The position among all prefixes of the configuration. Of two equally long matches, the earlier one wins. */
  readonly position: number;
}

/** The spellings of a dialled number that a prefix may begin, and how well a prefix matches. */
interface Spellings {
  readonly forms: readonly string[];
  /** Returns a rank that grows with the length of a prefix, or -Infinity if it does not match the dialled number. */
  rankOf(prefix: string): number;
}

const tables = new WeakMap<readonly OutboundRoute[], RouteTable>();
const noRoutes: readonly OutboundRoute[] = [];

/** Indexes the `outbound` routes, so that the cost of a call does not grow with the number of routes and prefixes. */
export class RouteTable {
  /** The trunks of the routes without prefixes. */
  readonly generalTrunks: readonly string[];
  /** Those trunks, followed by the trunks of all other routes. */
  readonly allTrunks: readonly string[];
  readonly #general: OutboundRoute | undefined;
  readonly #prefixes = new Map<string, ListedPrefix>();
  readonly #prefixLengths: readonly number[];

  /** Returns the table of a configuration. A reload brings a new list of routes, and thus a new table. */
  static of(routes = noRoutes): RouteTable {
    return tables.get(routes) ?? tables.getOrInsert(routes, new RouteTable(routes));
  }

  private constructor(routes: readonly OutboundRoute[]) {
    const general = routes.filter(({ prefixes }) => prefixes === undefined);
    this.#general = general[0];
    this.generalTrunks = general.flatMap(({ trunks }) => trunks);
    this.allTrunks = [...new Set([...general, ...routes].flatMap(({ trunks }) => trunks))];
    for (const route of routes)
      for (const prefix of route.prefixes ?? [])
        this.#prefixes.getOrInsert(prefix, { prefix, route, position: this.#prefixes.size });
    this.#prefixLengths = [...new Set(this.#prefixes.keys().map(({ length }) => length))];
  }

  /** Finds the route with the longest prefix. An emergency number among the prefixes stands only for itself. */
  longestMatch(
    dialled: string,
    country: TrunkRoute['country'],
    emergencyNumbers?: ReadonlySet<string>,
  ): RouteMatch {
    if (!fullNumber.test(dialled))
      return { prefix: dialled, route: this.#prefixes.get(dialled)?.route };
    const spellings = inOneForm(dialled, country);
    let best: ListedPrefix = { prefix: '', route: this.#general, position: -1 };
    let bestRank = -Infinity;
    for (const form of spellings.forms)
      for (const length of this.#prefixLengths) {
        const listed = this.#prefixes.get(form.slice(0, length));
        if (listed === undefined || emergencyNumbers?.has(listed.prefix)) continue;
        const rank = spellings.rankOf(listed.prefix);
        if (rank > bestRank || (rank === bestRank && listed.position < best.position))
          [best, bestRank] = [listed, rank];
      }
    return best;
  }
}

/** Measures the prefixes against a number that has no known form. A server may leave the `+` out. */
function asDialled(dialled: string): Spellings {
  const forms = [dialled, dialled.replace(/^(?:00|(?=[1-9]))/u, '+')];
  return {
    forms,
    rankOf: (prefix) => (forms.some((it) => it.startsWith(prefix)) ? prefix.length : -Infinity),
  };
}

/** Measures each prefix by the digits that it leaves. In Britain, 020, 004420 and +4420 are then the same prefix. */
function inOneForm(dialled: string, country: TrunkRoute['country']): Spellings {
  const e164 = country && toE164(dialled, country, 'national');
  if (country === undefined || e164 === undefined) return asDialled(dialled);
  const national = fromE164(e164, country, 'national');
  const international = fromE164(e164, country, 'international');
  const abroad = internationalPrefix(country);
  return {
    forms: [e164, national, international, dialled],
    rankOf: (prefix) => {
      // The international prefix alone stands for foreign numbers only.
      const local = prefix === abroad ? [national] : [national, international];
      const forms = [e164, ...(prefix.startsWith('0') ? local : []), dialled];
      const form = forms.find((it) => it.startsWith(prefix));
      return form === undefined ? -Infinity : prefix.length - form.length;
    },
  };
}
