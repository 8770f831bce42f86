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
      'Shows the problems of "sailring status" and the ports that other hosts reach. It also checks the files, the DNS name, the public address, and the listeners and certificates of this host. Run it on the host of a peer. The exit code is 1 if a check fails or the status has a problem. A skipped check proves nothing, and does not change the exit code.',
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
