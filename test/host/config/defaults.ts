import assert from 'node:assert/strict';
import { checkShape } from '../../../src/host/config/schema.ts';

const empty = checkShape({});
assert.ok(empty.ok);

/** The defaults of all keys, for tests that build a component without a configuration file. */
export const configDefaults = empty.settings;
export const healthDefaults = configDefaults.health;
