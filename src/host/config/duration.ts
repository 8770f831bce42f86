export const unitMs = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 } as const;
/** Three decimals are not allowed, because `1.000s` may mean one second or a thousand. */
export const durationPattern = /^(?:\d{1,12}(?:\.\d{1,2})? ?(?:ms|s|m|h|d) ?){1,5}$/u;
const durationPart = /([\d.]+) ?(ms|s|m|h|d)/gu;

/** Converts a duration such as `30s` or `1h 30m` to milliseconds, or returns undefined for other text. */
export function parseDurationMs(text: string): number | undefined {
  if (!durationPattern.test(text)) return undefined;
  let hundredthsOfMs = 0;
  for (const [, amount, unit] of text.matchAll(durationPart))
    hundredthsOfMs += Math.round(Number(amount) * 100) * unitMs[unit as keyof typeof unitMs];
  return hundredthsOfMs / 100;
}
