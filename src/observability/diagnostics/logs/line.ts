import { isoText } from '../../../base/time-text.ts';
import { own } from '../../../base/own-text.ts';
import { parseUri } from '../../../protocol/sip/index.ts';
import { recordLimits } from './limits.ts';

/** Writes one record as a line. It never blocks and never throws. Members that are undefined are left out. */
export type WriteRecord = (record: object) => void;

/** The destinations of the logs that are turned on. */
export interface RecordOutputs {
  readonly access?: WriteRecord | undefined;
  readonly calls?: WriteRecord | undefined;
}

/** Returns a copy of a client's text that is short enough for a line, and does not keep its message in memory. */
export function clipped(text: string): string {
  const { textCharactersMax } = recordLimits;
  return own(text.length > textCharactersMax ? `${text.slice(0, textCharactersMax - 1)}…` : text);
}

export function isoTime(unixMs: number | undefined): string | undefined {
  return unixMs === undefined ? undefined : isoText(unixMs);
}

/** Returns the time between two events. It is never negative, although two peers' clocks may have measured them. */
export function elapsedMs(
  fromMs: number | undefined,
  toMs: number | undefined,
): number | undefined {
  if (fromMs === undefined || toMs === undefined) return undefined;
  return Math.max(0, Math.round(toMs - fromMs));
}

/** Returns the scheme, user and host of a URI. Its password, parameters and headers may be secrets. */
export function shownUri(text: string): string {
  if (/^urn:service:[\w.-]+$/iu.test(text)) return clipped(text);
  const uri = parseUri(text);
  if (uri === undefined) return '';
  const { scheme, user, host = '' } = uri;
  if (scheme === 'tel') return clipped(`tel:${user ?? ''}`);
  if (scheme !== 'sip' && scheme !== 'sips') return clipped(`${scheme}:`);
  return clipped(user === undefined ? `${scheme}:${host}` : `${scheme}:${user}@${host}`);
}
