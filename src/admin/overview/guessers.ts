import { isManyForPhone, type Ban } from '../../sip-proxy/bans/ban-list.ts';
import type { Note, Problem } from './shape.ts';
import { namesText } from './words.ts';

/**
 * Names the sources of failed logins. Only a guesser without a ban is a problem. Scanners reach every public SIP address
 * all day, so a ban that raised the severity would keep the alerts firing while the protection works as intended.
 * Account names are left out, because the sender chose them.
 */
export function judgeGuessers(bans: readonly Ban[]): { problems: Problem[]; notes: Note[] } {
  const manual = new Set(bans.filter(({ kind }) => kind === 'manual').map((it) => it.address));
  const found = bans.filter(({ kind, address }) => kind !== 'manual' && !manual.has(address));
  const guessers = found.filter((ban) => !mayBePhone(ban));
  const problems = describe(
    guessers.filter(({ kind }) => kind === 'reported'),
    (sources, failures) => `password guessing from ${sources}: ${failures}, and no ban`,
    'Run "sailring ban add ADDRESS", or set sip.protection.ban to ban such sources automatically.',
  ).map((it): Problem => ({ severity: 'warning', kind: 'guessing', subject: '', ...it }));
  const notes = [
    ...describe(
      guessers.filter(({ kind }) => kind === 'automatic'),
      (sources, failures) => `password guessing from ${sources}: banned after ${failures}`,
      'No action is needed. "sailring ban list" shows the accounts, and "sailring ban remove ADDRESS" ends a ban.',
    ),
    ...describe(
      found.filter(mayBePhone),
      (sources, failures) => `wrong password at ${sources}: ${failures} of one account`,
      '"sailring ban list" shows the account. Correct the password in its phone.',
    ),
  ];
  return { problems, notes };
}

/** A phone at home has no working phone beside it, so only the rate tells its wrong password from guessing. */
function mayBePhone({ isLonePhone, kind, account, failures }: Ban): boolean {
  const isSlow = kind === 'reported' && !isManyForPhone({ failures });
  return isLonePhone || (isSlow && account !== undefined);
}

function describe(
  bans: readonly Ban[],
  textOf: (sources: string, failures: string) => string,
  advice: string,
): Note[] {
  if (bans.length === 0) return [];
  const failures = bans.reduce((sum, ban) => sum + ban.failures, 0);
  const text = textOf(namesText(bans.map(({ address }) => address)), `${failures} failed logins`);
  return [{ text, advice }];
}
