import { durationText, responseTimeText } from '../../../base/time-text.ts';

/** The text of a figure that is unknown, as opposed to zero. */
const unknown = '–';

/** Formats a count or a rate, with a decimal only where it matters. */
export function amount(value: number | null): string {
  if (value === null) return unknown;
  return value.toLocaleString('en-US', { maximumFractionDigits: value < 10 ? 1 : 0 });
}

/** Formats a ratio. A ratio above zero is never shown as "0 %". */
export function percent(ratio: number | null): string {
  if (ratio === null) return unknown;
  return ratio > 0 && ratio < 0.001 ? '< 0.1 %' : `${amount(ratio * 100)} %`;
}

export function responseTime(ms: number | null): string {
  return ms === null ? unknown : responseTimeText(ms);
}

export function duration(ms: number | null): string {
  return ms === null ? unknown : durationText(Math.max(0, ms));
}

/**
 * Returns the colour of an instance. The colour depends only on the name, so it is the same on every peer and does not
 * change when other instances fail. Steps of the golden ratio keep consecutive names apart. The hues exclude red, amber
 * and green, which show states.
 */
export function colourOf(name: string): string {
  const hash = Buffer.from(name).reduce((sum, byte) => (sum * 31 + byte) % 1_000_003, 0);
  return `hsl(${Math.round(180 + ((hash * 0.618_034) % 1) * 135)} 62% 54%)`;
}
