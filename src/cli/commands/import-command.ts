import { isIP } from 'node:net';
import { type Command, InvalidArgumentError } from 'commander';
import { type DispatcherAlgorithm, dispatcherAlgorithms } from '../import/dispatcher/algorithms.ts';
import type { ImportOptions } from '../import/import-file.ts';
import type { CliOutput, Done } from '../output.ts';

/** Adds `sailring import`, which converts the configuration of a Restcomm load balancer or a Kamailio dispatcher. */
export function addImport(program: Command, out: CliOutput, done: Done): void {
  program
    .command('import')
    .summary('convert a Restcomm configuration or a Kamailio dispatcher list')
    .description(
      'Reads lb.properties or lb-configuration.xml of a Restcomm (Mobicents) load balancer, or dispatcher.list of Kamailio, and writes the equivalent peer configuration. It also reads the dispatcher table as SQL, CSV or db_text, and the output of `kamcmd dispatcher.list`. A report on standard error shows how each key or destination was converted.',
    )
    .argument('<file>', 'lb.properties, lb-configuration.xml, dispatcher.list or a dispatcher dump')
    .option('-o, --output <file>', 'where to write the configuration (default: standard output)')
    .option(
      '--algorithm <number>',
      'for dispatcher.list: the algorithm in ds_select_dst()',
      algorithmOf,
    )
    .option(
      '--address <ip>',
      'for dispatcher.list: the address on which the peer listens',
      addressOf,
    )
    .addHelpText(
      'after',
      `
A rule file and a stamp key are written next to the output if they are needed, or to the
current folder without --output. No existing file is overwritten except that of --output.

Example:
  sailring import lb.properties --output peer.yaml && sailring start -c peer.yaml`,
    )
    .action(async (file: string, options: ImportOptions) => {
      const { importFile } = await import('../import/import-file.ts');
      done(importFile(file, options, out));
    });
}

function algorithmOf(text: string): DispatcherAlgorithm {
  const algorithm = /^\d+$/u.test(text) ? dispatcherAlgorithms[Number(text)] : undefined;
  if (algorithm !== undefined) return algorithm;
  throw new InvalidArgumentError(
    `Write a number from 0 to ${dispatcherAlgorithms.length - 1}, such as 4 for round robin.`,
  );
}

function addressOf(text: string): string {
  if (isIP(text) !== 0) return text;
  throw new InvalidArgumentError('Write an IP address without a port, such as 192.0.2.11.');
}
