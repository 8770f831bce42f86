import { join } from 'node:path';
import { mayUseBundle } from '../suites.ts';
import './state-home.ts';

const bundle = process.env['SAILRING_TEST_BUNDLE'];

/** The entry point of the `sailring` command. It is the source, unless the full suite has built a bundle (`bundle.ts`). */
export const main: string =
  bundle !== undefined && mayUseBundle(process.argv[1]!)
    ? bundle
    : join(import.meta.dirname, '../../src/main.ts');
