/**
 * Whether bulk tests use their full sizes. `npm test` runs them small. A file `NAME.slow.test.ts` sets the variable and
 * imports `NAME.test.ts`, so that the full or the release suite repeats them at full size.
 */
export const isFullSize = process.env['SAILRING_FULL'] === '1';
