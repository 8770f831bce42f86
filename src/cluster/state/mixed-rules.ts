import { hash } from 'node:crypto';
import type { InstanceStatus } from '../view/index.ts';
import { compareText } from './entry.ts';
import { mostCommon } from './majority.ts';

/** A live member and the rules that it runs. */
export interface RulesRunner {
  readonly name: string;
  /** The start time of the member's process, in seconds. */
  readonly epoch: number;
  /** A peer that has only remote servers is always `disabled`. The default is `ready`. */
  readonly status?: InstanceStatus;
  /** The announced digest of the member's rules, or undefined if it announces none. */
  readonly rules: string | undefined;
}

/** The rules that count as the cluster's, and the members that run different rules. */
export interface RulesVerdict {
  /** The digest of the cluster's rules, or undefined while no ready member announces any. */
  readonly clusters: string | undefined;
  /** The sorted names of the ready members whose routing rules differ from the cluster's. */
  readonly odd: readonly string[];
}

/** The number of characters of an announced digest that stand for the rules if a peer also has a prefix table or a script. */
const rulesPartLength = 4;

/**
 * Combines the digest of the rules with those of the prefix table and the routing script, so that peers of all releases
 * notice a difference in any of them. A single further digest is used as it is, which peers of 1.0.0 do too.
 */
export function combinedDigest(rules: string, further: readonly (string | undefined)[]): string {
  const [first, ...others] = further.filter((digest) => digest !== undefined);
  if (first === undefined) return rules;
  const rest = others.length === 0 ? first : hash('sha256', first + others.join(''), 'base64url');
  return rules.slice(0, rulesPartLength) + rest.slice(0, rulesPartLength);
}

/** Whether a member's announced digest stands for the rules with this digest, whatever the member's other files are. */
export function runsRules(announced: string | undefined, digest: string): boolean {
  return announced?.startsWith(digest.slice(0, rulesPartLength)) === true;
}

/**
 * Determines which routing rules count as the cluster's rules. These are the {@link mostCommon} rules among the ready
 * members. If some of them run the rules that were set at run time, only those members count, and they can differ only in
 * their prefix tables and scripts. At least one member therefore always runs the cluster's rules.
 *
 * @param ready the live members that are ready
 * @param clusterDigest the announced digest of the rules in the cluster state
 */
export function judgeRules(
  ready: readonly RulesRunner[],
  clusterDigest: string | undefined,
): RulesVerdict {
  const following = ready.filter(
    ({ rules }) => clusterDigest !== undefined && runsRules(rules, clusterDigest),
  );
  const clusters = mostCommon(following.length > 0 ? following : ready, ({ rules }) => rules);
  const odd = ready.filter(({ rules }) => rules !== undefined && rules !== clusters);
  return { clusters, odd: odd.map(({ name }) => name).sort(compareText) };
}

/** Tracks whether this peer runs the cluster's rules, and for how long it has not. */
export class RulesAgreement {
  #verdict: RulesVerdict = { clusters: undefined, odd: [] };
  #oddSinceMs = Infinity;

  get verdict(): RulesVerdict {
    return this.#verdict;
  }

  /**
   * Determines the cluster's rules again and compares this peer's rules with them. Peers that have only remote servers are
   * compared if no member is ready. A difference among them is reported, but takes none of them out of service.
   *
   * @param own announced digest of the rules that this peer runs
   */
  update(
    own: string,
    living: readonly RulesRunner[],
    clusterDigest: string | undefined,
    nowMs: number,
  ): void {
    const { ready, disabled = [] } = Object.groupBy(living, ({ status = 'ready' }) => status);
    this.#verdict = judgeRules(ready ?? disabled, clusterDigest);
    const { clusters } = this.#verdict;
    const isOdd = ready !== undefined && clusters !== undefined && clusters !== own;
    this.#oddSinceMs = isOdd ? Math.min(this.#oddSinceMs, nowMs) : Infinity;
  }

  /** Whether this peer's rules have differed from the cluster's for at least `graceMs`. */
  isOddFor(graceMs: number, nowMs: number): boolean {
    return nowMs - this.#oddSinceMs >= graceMs;
  }
}
