import type { Ban } from './ban-list.ts';
import type { Note } from '../../../observability/status/shape.ts';
import { namesText } from '../../../observability/status/words.ts';

/**
 * Names the sources of failed logins. Scanners reach every public SIP address all day, so they are never a problem of
 * the site. Account names are left out, because the sender chose them.
 */
export function guesserNotes(bans: readonly Ban[]): Note[] {
  const manual = new Set(bans.filter(({ kind }) => kind === 'manual').map((it) => it.address));
  const found = bans.filter(({ kind, address }) => kind !== 'manual' && !manual.has(address));
  return Array.from(Map.groupBy(found, groupOf), ([group, all]) => {
    const sources = namesText(all.map(({ address }) => address));
    const failures = `${all.reduce((sum, ban) => sum + ban.failures, 0)} failed logins`;
    const text = {
      reported: `password guessing from ${sources}: ${failures}, and no ban`,
      automatic: `password guessing from ${sources}: banned after ${failures}`,
      phone: `wrong password at ${sources}: ${failures} of one account`,
    }[group];
    const remedy =
      group === 'reported'
        ? 'Set sip.protection.ban to {} to ban such sources, also at private addresses.'
        : 'If one is yours, correct the password in its phone; "sailring ban remove ADDRESS" ends a ban.';
    return { text, advice: `"sailring ban list" shows the accounts. ${remedy}` };
  });
}

function groupOf({ isLonePhone, kind }: Ban): 'phone' | 'reported' | 'automatic' {
  return isLonePhone ? 'phone' : kind === 'reported' ? kind : 'automatic';
}
