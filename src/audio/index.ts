/** The entry point `sailring/audio`. `interface.ts` documents the API. */
export { withAudio } from './application.ts';
export { tone } from './sound/tone.ts';
export type * from './interface.ts';
