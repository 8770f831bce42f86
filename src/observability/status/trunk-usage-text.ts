import { registrationText } from '../../proxy/sip-proxy/trunks/account/account-status.ts';
import type { TrunkUsage } from '../../proxy/sip-proxy/trunks/limits/settings.ts';
import type { TrunkStatus } from '../../proxy/sip-proxy/trunks/trunk-monitor.ts';

/** Formats the calls and limits of one direction of a trunk, such as `12 of 30, max 5/s`. */
export function usageText(usage: TrunkUsage | undefined): string {
  if (usage === undefined) return '-';
  const { calls, callsMax, callsPerSecond } = usage;
  const rate = callsPerSecond === undefined ? '' : `, max ${callsPerSecond}/s`;
  return `${calls}${callsMax === undefined ? '' : ` of ${callsMax}`}${rate}`;
}

/** Formats the number format of a trunk and its converted requests, such as `GB digits: 12 in, 30 out`. */
export function numbersText(numbers: TrunkStatus['numbers']): string {
  return numbers === undefined ? '-' : `${numbers.format}: ${numbers.in} in, ${numbers.out} out`;
}

/** Returns the rows of the table of registrations and numbers, for the trunks that have either. */
export function accountRows(
  trunks: readonly Pick<TrunkStatus, 'name' | 'registration' | 'numbers'>[],
): string[][] {
  return trunks
    .filter(({ registration, numbers }) => (registration ?? numbers) !== undefined)
    .map(({ name, registration, numbers }) => [
      name,
      registrationText(registration),
      numbersText(numbers),
    ]);
}

export const accountHeader = ['trunk', 'registration', 'converted numbers'];

export function borderRows(trunks: readonly Pick<TrunkStatus, 'name' | 'border'>[]): string[][] {
  return trunks.flatMap(({ name, border }) => (border === undefined ? [] : [[name, border]]));
}

export const borderHeader = ['trunk', 'border'];

/** Formats the calls that the limits of a trunk have rejected, such as `3 in, 41 out`. */
export function rejectedText({
  incoming,
  outgoing,
}: Partial<Record<'incoming' | 'outgoing', TrunkUsage>>): string {
  const parts = Object.entries({ in: incoming, out: outgoing }).flatMap(([direction, usage]) => {
    const count = usage === undefined ? 0 : usage.rejected.callsMax + usage.rejected.callsPerSecond;
    return count === 0 ? [] : `${count} ${direction}`;
  });
  return parts.join(', ') || '0';
}
