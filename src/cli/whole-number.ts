import { InvalidArgumentError } from 'commander';

/** Parses the value of an option, or throws a usage error that names the range. */
export function wholeNumber(text: string, least: number, most: number): number {
  const value = /^\d{1,6}$/u.test(text) ? Number(text) : NaN;
  if (value >= least && value <= most) return value;
  throw new InvalidArgumentError(`Use a whole number from ${least} to ${most}.`);
}
