import type { TrunkUsage } from '../../sip-proxy/trunks/limits/settings.ts';

/** Formats the calls and limits of one direction of a trunk, such as `12 of 30, max 5/s`. */
export function usageText(usage: TrunkUsage | undefined): string {
  if (usage === undefined) return '-';
  const { calls, callsMax, callsPerSecond } = usage;
  const rate = callsPerSecond === undefined ? '' : `, max ${callsPerSecond}/s`;
  return `${calls}${callsMax === undefined ? '' : ` of ${callsMax}`}${rate}`;
}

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
