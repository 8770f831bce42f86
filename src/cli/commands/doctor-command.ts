import type { Command } from 'commander';
import { withAdminOptions, type AdminOptions } from '../admin-client.ts';
import { defaultConfigFile } from '../admin-target.ts';
import type { CliOutput, Done } from '../output.ts';

/** Adds `sailring doctor`, which tests a site as its clients reach it. */
export function addDoctor(program: Command, out: CliOutput, done: Done): void {
  const command = program
    .command('doctor')
    .summary('test the addresses, certificates and files of a site')
    .description(
      'Sends OPTIONS to each public and floating address and each listener, checks the certificates and the DNS name, and compares the rules and settings of the peers. Run it on the host of a peer. The exit code is 1 if a check fails.',
    )
    .option(
      '-c, --config <file>',
      `configuration file of this host (default: ${defaultConfigFile})`,
    );
  withAdminOptions(command)
    .addHelpText('after', `\nExample:\n  sudo sailring doctor -c ${defaultConfigFile}`)
    .action(async (options: AdminOptions) => {
      const { doctor } = await import('../doctor/doctor.ts');
      done(await doctor(options, out));
    });
}
