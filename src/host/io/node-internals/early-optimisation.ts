import { setFlagsFromString } from 'node:v8';
import { isTestedNode } from './tested-versions.ts';

/** The numbers of calls after which V8 compiles a function again. Its defaults are 400, 3,000 and 500. */
const optimisationFlags: readonly string[] = [
  '--invocation-count-for-maglev=50',
  '--invocation-count-for-turbofan=400',
  '--minimum-invocations-after-ic-update=50',
];

/**
 * Makes V8 optimise busy code sooner, which otherwise takes a quarter of an hour at ordinary rates. Call it after the start,
 * whose code runs only once, and whose compile cache is valid only for the flags with which it was written.
 */
export function optimiseEarly(): void {
  if (isTestedNode) for (const flag of optimisationFlags) setFlagsFromString(flag);
}
