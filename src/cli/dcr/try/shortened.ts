import { own } from '../../../base/own-text.ts';
import { tryLimits } from './limits.ts';

/** Leaves out the middle of a long text. The result is a copy, so that it does not keep the input in memory. */
export function shortened(text: string, lengthMax: number = tryLimits.shownCharactersMax): string {
  if (text.length <= lengthMax) return own(text);
  const half = Math.floor(lengthMax / 2);
  return own(`${text.slice(0, half)}…${text.slice(1 - half)}`.toWellFormed());
}
