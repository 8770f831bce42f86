import type { Command } from 'commander';
import type { CliOutput, Done } from '../../output.ts';
import { wholeNumber } from '../../whole-number.ts';
import type { TryOptions } from './dcr-try.ts';
import { tryLimits } from './limits.ts';

/** Adds `sailring dcr try`. */
export function addTry(dcr: Command, out: CliOutput, done: Done): void {
  dcr
    .command('try')
    .summary('try a rule file on captures and access logs')
    .description(
      'Evaluates the rules for every request in text captures, web access logs or lists of URLs and SIP URIs. Shows how many requests each rule takes, the largest routing keys and the share of the busiest instance. No request is sent.',
    )
    .argument('<rules>', 'an XML rule file or a plug-in module')
    .argument('<file...>', 'files with requests, plain or gzip; - reads standard input')
    .option(
      '--instances <n>',
      'number of instances in each pool',
      (text: string) => wholeNumber(text, 1, tryLimits.instancesMax),
      tryLimits.instancesDefault,
    )
    .option('--against <rules>', 'show what changes compared with this rule file')
    .option('--listener <name>', 'name of the listener at which all requests have arrived')
    .option('--merge-similar-keys', 'derive routing keys as with rules.mergeSimilarKeys')
    .option('--json', 'print one JSON object')
    .addHelpText(
      'after',
      `
Examples:
  sailring dcr try draft.xml calls.txt access.log --instances 8
  sailring dcr try draft.xml access.log.2.gz --against rules.xml
  tcpdump -nAr calls.pcap | sailring dcr try draft.xml -`,
    )
    .action(async (rules: string, files: string[], options: TryOptions) => {
      const { dcrTry } = await import('./dcr-try.ts');
      done(await dcrTry(rules, files, options, out));
    });
}
