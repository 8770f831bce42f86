import type { UriParts } from './subject.ts';

/** Returns the value of the first parameter with this case-sensitive name. */
export function parameterOf(
  parameters: UriParts['parameters'],
  wanted: string,
): string | undefined {
  for (const [name, value] of parameters) if (name === wanted) return value;
  return undefined;
}
