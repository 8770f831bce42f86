import { readFileSync, writeFileSync } from 'node:fs';
import { manualCases, manualPage, withTable } from './manual.ts';
import { playCard } from './play.ts';

/* Rewrites the failure table of the manual: `npm run docs:failures`. */

const card = await playCard(manualCases);
writeFileSync(manualPage, withTable(readFileSync(manualPage, 'utf8'), card));
