import { hash64 } from '../../sip/index.ts';
import { banLimits } from './limits.ts';

/** A 401, 403 or 407 to a request with credentials, as its ingress peer saw it. */
export interface Failure {
  readonly account: string;
  /** A hash that tells the phones behind one address apart, and that a remote third party cannot know. */
  readonly phone: string;
  /** A hash that the request shares with its retry. */
  readonly exchange: string;
  readonly kind: 'challenge' | 'register-forbidden' | 'forbidden';
  readonly isRegister: boolean;
  /** Whether the request answered a fresh challenge, so that an outdated nonce cannot be the cause. */
  readonly isAnswer: boolean;
  /** Whether the server has recently sent any challenge, and whether it has recently accepted any credentials. */
  readonly isServerChallenging: boolean;
  readonly isServerAccepting: boolean;
}

/** The phones of each account that has registered from a source. */
export type Logins = ReadonlyMap<string, readonly string[]>;

/** A source, or one account at a source, whose failures have reached the threshold. */
export interface Finding {
  /** Undefined if the finding concerns the whole source. */
  readonly account: string | undefined;
  readonly failures: number;
  /** The hashes of the accounts (for a source) or of the phones (for an account) that keep working. */
  readonly spared: readonly string[];
  /** Whether registered phones of the account have caused the failures, so that not all of them are spared. */
  readonly isOwn: boolean;
}

/** Whether a request of this account and phone falls under a finding. */
export function covers(
  { account, spared }: Pick<Finding, 'account' | 'spared'>,
  of: Pick<Failure, 'account' | 'phone'>,
): boolean {
  if (account === undefined) return !spared.includes(hash64(of.account));
  return account === of.account && !spared.includes(of.phone);
}

/**
 * Decides what the failures of one source amount to.
 *
 * An account that reaches the threshold is banned at this source only. Its registered phones are spared. Each time that
 * their own failures reach the threshold, the phone with the most loses that protection, so a forgotten phone with an old
 * password does not lock out the user's other phones.
 *
 * The whole source is banned only for failures with several accounts that have never registered from it. Each of them adds
 * less than a third of the threshold, so a few wrong passwords ban no office.
 *
 * @param bans the findings that are already in force at this source
 * @param onTooManyLogins called if only `banLimits.sparedMax` prevents a finding for the whole source
 */
export function score(
  failures: readonly Failure[],
  logins: Logins,
  bans: readonly Finding[],
  threshold: number,
  onTooManyLogins: () => void,
): Finding[] {
  const findings: Finding[] = [];
  const shareMax = Math.max(1, Math.floor((threshold - 1) / 3));
  const banned = bans.flatMap(({ account }) => account ?? []);
  const shares = new Map(banned.filter((it) => !logins.has(it)).map((it) => [it, shareMax]));
  const reaches = (some: readonly Failure[]): boolean =>
    some.reduce((sum, it) => sum + weightOf(it, logins), 0) >= threshold * certain;
  for (const [account, all] of Map.groupBy(failures, (it) => it.account)) {
    const phones = logins.get(account) ?? [];
    if (reaches(all)) {
      const own = all.filter(({ phone }) => phones.includes(phone));
      const isOwn = reaches(own);
      const ban = bans.find((it) => it.account === account);
      const spared = isOwn ? withoutWorst(phones, own, ban) : phones;
      findings.push({ account, failures: all.length, isOwn, spared });
    }
    const share = all.filter((it) => weightOf(it, logins) === certain).length;
    if (share > 0 && !logins.has(account) && !shares.has(account))
      shares.set(account, Math.min(share, shareMax));
  }
  const total = [...shares.values()].reduce((sum, it) => sum + it, 0);
  if (total < threshold || shares.size < 2) return findings;
  const count = failures.filter(({ account }) => !logins.has(account)).length;
  if (count === 0) return findings;
  if (logins.size > banLimits.sparedMax) {
    onTooManyLogins();
    return findings;
  }
  const spared = sparedOf(undefined, logins);
  return [
    ...findings,
    { account: undefined, failures: Math.max(count, total), isOwn: false, spared },
  ];
}

/** Leaves out the phone with the most failures, and those that the ban in force has stopped sparing. */
function withoutWorst(
  phones: readonly string[],
  failures: readonly Failure[],
  ban: Finding | undefined,
): string[] {
  const [worst] = [...Map.groupBy(failures, ({ phone }) => phone)].reduce((most, each) =>
    each[1].length > most[1].length ? each : most,
  );
  return (ban?.spared ?? phones).filter((phone) => phone !== worst);
}

/** Returns the hashes that the ban of an account, or of the whole source, spares. */
export function sparedOf(account: string | undefined, logins: Logins): readonly string[] {
  return account === undefined
    ? Array.from(logins.keys(), (name) => hash64(name))
    : (logins.get(account) ?? []);
}

const certain = banLimits.doubtfulPerFailure;
const doubtful = 1;

/** Weighs a failure by how surely it shows a wrong password. */
function weightOf(failure: Failure, logins: Logins): number {
  const { kind, isRegister, isAnswer, isServerAccepting } = failure;
  const phones = logins.get(failure.account);
  const isRegisteredPhone = phones?.includes(failure.phone) === true;
  // A registered phone fails through no fault of its own if the server has lost its nonces or its user database. It
  // then repeats its REGISTER slowly, but may refresh dozens of subscriptions at once.
  if (kind === 'challenge')
    return !isRegisteredPhone || (isRegister && isAnswer && isServerAccepting) ? certain : doubtful;
  return weightOf403(failure, phones !== undefined, isRegisteredPhone);
}

/** A 403 has many causes other than a wrong password (RFC 3261 section 21.4.4). */
function weightOf403(
  { kind, isAnswer, isServerChallenging }: Failure,
  isLoggedIn: boolean,
  isRegisteredPhone: boolean,
): number {
  // A server whose ACL rejects everybody sends no challenges.
  if (!isLoggedIn) return isAnswer || isServerChallenging ? certain : doubtful;
  // A registered user has dialled a forbidden number.
  if (kind === 'forbidden') return isRegisteredPhone ? 0 : doubtful;
  return isAnswer && !isRegisteredPhone ? certain : doubtful;
}
