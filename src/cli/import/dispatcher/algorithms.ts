import type { Algorithm } from '../../../base/algorithm.ts';

/** How an algorithm of Kamailio's `ds_select_dst()` translates, and which columns of the list it reads. */
export interface DispatcherAlgorithm {
  readonly sip: Algorithm;
  /** The report line. */
  readonly note: string;
  /** The lines of the rules that return the text that Kamailio hashes. */
  readonly rules?: readonly string[];
  readonly usesPriority?: true;
  /** Whether only the first available destination gets calls, even among destinations of equal priority. */
  readonly isSerial?: true;
  /** Whether the weights are percentages, which Kamailio completes or cuts to a sum of 100. */
  readonly usesPercentages?: true;
  readonly usesMaxload?: true;
  /** The attributes that may hold the weight. A set uses the first one that any of its destinations has. */
  readonly weights?: readonly string[];
}

/** The list does not name the algorithm, so every column is imported unless the user names it. */
export const unknownAlgorithm: DispatcherAlgorithm = {
  sip: 'consistent-hash',
  note: 'the list does not name it, so all priorities, weights and limits were imported; Kamailio selects by priority only with algorithms 8 and 13, so pass the number from ds_select_dst() with --algorithm',
  usesPriority: true,
  usesMaxload: true,
  weights: ['rweight', 'weight'],
};

/** Kamailio hashes the user and the host of a URI, without its parameters and its default port. */
function hashed(name: 'From' | 'To' | 'Request-URI'): DispatcherAlgorithm {
  const [user, host] = ['user', 'host'].map((part) =>
    name === 'Request-URI'
      ? `<request-uri return="request.uri.${part}"><match>.</match></request-uri>`
      : `<header name="${name}" return="request.${name}.uri.${part}"><exist/></header>`,
  ) as [string, string];
  return {
    sip: 'consistent-hash',
    note: `imported as rules that return the user and host of the ${name === 'Request-URI' ? name : `${name} URI`}`,
    rules: ['<and separator="@">', `  ${user}`, `  ${host}`, '</and>', user, host],
  };
}
const same = (sip: Algorithm): DispatcherAlgorithm => ({
  sip,
  note: `imported as sip.algorithm: ${sip}`,
});
const replaced = (what: string): DispatcherAlgorithm => ({
  sip: 'round-robin',
  note: `Sailring has no ${what}, so it was replaced by round robin`,
});
const byHand = (what: string): DispatcherAlgorithm => ({
  sip: 'consistent-hash',
  note: `the Call-ID is hashed until you add a rule that returns ${what}`,
});

/** The algorithms by their numbers in Kamailio. */
export const dispatcherAlgorithms: readonly DispatcherAlgorithm[] = [
  same('consistent-hash'),
  hashed('From'),
  hashed('To'),
  hashed('Request-URI'),
  same('round-robin'),
  byHand('the authentication user'),
  replaced('random selection'),
  byHand('the value of hash_pvar'),
  {
    sip: 'round-robin',
    note: 'imported as priorities; as in Kamailio, one server gets all calls, and the last destination wins among equal priorities',
    usesPriority: true,
    isSerial: true,
  },
  { ...same('round-robin'), weights: ['weight'], usesPercentages: true },
  { ...same('least-calls'), usesMaxload: true },
  { ...same('round-robin'), weights: ['rweight'] },
  replaced('parallel forking'),
  { ...replaced('selection by latency'), usesPriority: true },
];
