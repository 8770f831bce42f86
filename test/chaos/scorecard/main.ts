import { parseArgs } from 'node:util';
import { parse } from 'yaml';
import { formatCard } from './card.ts';
import { regressions } from './compare.ts';
import { cases, defaultBriefMs, playCard } from './play.ts';
import { recordedCard } from './recorded.ts';
import { setbacks } from './setbacks.ts';

/*
 * Prints the scorecard of this checkout, or the cases whose names match a regular expression:
 *
 *   npm run scorecard -- [OPTION...] [PATTERN]
 *
 *   --settings YAML  gives `sailring init` further keys, such as 'health: { pauseMs: 8000 }'
 *   --brief-ms N     sets the length of the faults that end
 *   --compare        also lists the cells that are worse than in the last release without a reason
 */

const {
  values,
  positionals: [pattern = ''],
} = parseArgs({
  allowPositionals: true,
  options: {
    compare: { type: 'boolean', default: false },
    settings: { type: 'string', default: '{}' },
    'brief-ms': { type: 'string', default: String(defaultBriefMs) },
  },
});
const played = cases.filter(({ name }) => new RegExp(pattern, 'u').test(name));
const briefMs = Number(values['brief-ms']);
if (played.length === 0) throw new Error(`no case matches "${pattern}"; try "${cases[0]!.name}"`);
if (!(briefMs > 0)) throw new Error(`--brief-ms ${values['brief-ms']} is not a positive number`);
const card = await playCard(played, { settings: parse(values.settings) as object, briefMs });
process.stdout.write(formatCard(card));
if (values.compare)
  for (const line of regressions(card, recordedCard().card, setbacks))
    console.log(`worse: ${line}`);
