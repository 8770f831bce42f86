import { readFileSync, writeFileSync } from 'node:fs';
import { manualCases, manualPage, withTables } from './manual.ts';
import { playCard } from './play.ts';

/* Rewrites the failure tables of the manual: `npm run docs:failures`. */

const card = await playCard(manualCases);
writeFileSync(manualPage, withTables(readFileSync(manualPage, 'utf8'), card));
