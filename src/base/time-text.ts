export function durationText(ms: number): string {
  const seconds = Math.floor(ms / 1_000);
  if (seconds < 120) return `${seconds} s`;
  if (seconds < 7_200) return `${Math.floor(seconds / 60)} min`;
  if (seconds < 172_800) return `${Math.floor(seconds / 3_600)} h`;
  return `${Math.floor(seconds / 86_400)} days`;
}

export function responseTimeText(ms: number): string {
  if (ms >= 1_000) return `${(ms / 1_000).toFixed(1)} s`;
  return `${ms < 10 ? ms.toFixed(1) : Math.round(ms)} ms`;
}

export function isoText(unixMs: number): string {
  // eslint-disable-next-line no-restricted-globals -- this formats a given time and reads no clock
  return new Date(unixMs).toISOString();
}

/** Returns NaN if the text is no date. */
export function unixMsOf(date: string): number {
  // eslint-disable-next-line no-restricted-globals -- this parses a given time and reads no clock
  return Date.parse(date);
}
