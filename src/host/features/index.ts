import { acme } from './acme/index.ts';
import { bans } from './bans/index.ts';
import type { FeatureDefinition } from './feature.ts';
import { hep } from './hep/index.ts';
import { script } from './script/index.ts';

/** The features, in the order in which they are created and started. Stages at the same place run in this order too. */
export const featureDefinitions: readonly FeatureDefinition[] = [hep, acme, bans, script];
