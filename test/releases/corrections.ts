/**
 * The facts of the previous release that today's code corrects on purpose. Each pattern matches lines that
 * `surface.test.ts` would report. `CHANGELOG.md` must state each of them.
 */
export const corrections: readonly (readonly [breaks: RegExp, reason: string])[] = [];
