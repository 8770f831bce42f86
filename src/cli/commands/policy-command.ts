import { Option, type Command } from 'commander';
import type { ApiBody } from '../../host/admin/index.ts';
import {
  algorithms,
  httpAlgorithms,
  type Algorithm,
  type HttpAlgorithm,
} from '../../base/algorithm.ts';
import { AdminClient, withAdminOptions, type AdminOptions } from '../admin-client.ts';
import type { CliOutput, Done } from '../output.ts';

interface SetOptions extends AdminOptions {
  readonly algorithm?: Algorithm;
  readonly httpAlgorithm?: HttpAlgorithm;
}

/** Adds `sailring policy`, which overrides the load-balancing algorithm of all peers. */
export function addPolicy(program: Command, out: CliOutput, done: Done): void {
  const policy = program
    .command('policy')
    .summary('show or override the load-balancing algorithm')
    .description(
      'Shows or overrides the algorithm that selects an instance for initial SIP requests that match no rule, and for new HTTP sessions without a routing key. The override takes precedence over the configuration on all peers, and survives restarts.',
    )
    .addHelpText(
      'after',
      '\nExamples:\n  sailring policy show\n  sailring policy set --algorithm round-robin\n  sailring policy set --http-algorithm least-connections\n  sailring policy clear',
    );

  const showCommand = policy
    .command('show')
    .summary('show the override')
    .description('Shows the algorithms that override the configuration on all peers.');
  withAdminOptions(showCommand).action(async (options: AdminOptions) => {
    const client = new AdminClient(options, out);
    done(await client.show('/policy', (body) => shown(body as ApiBody<'PolicyAnswer'>)));
  });

  const setCommand = policy
    .command('set')
    .summary('override the algorithm on all peers')
    .description(
      'Overrides the SIP algorithm, the HTTP algorithm or both on all peers. Active calls and sessions stay on their instances.',
    )
    .addOption(
      new Option('--algorithm <name>', 'the algorithm for calls that match no rule').choices(
        algorithms,
      ),
    )
    .addOption(
      new Option('--http-algorithm <name>', 'the algorithm for new HTTP sessions').choices(
        httpAlgorithms,
      ),
    );
  withAdminOptions(setCommand).action(async (options: SetOptions) => {
    const { algorithm, httpAlgorithm } = options;
    if ((algorithm ?? httpAlgorithm) === undefined)
      setCommand.error(
        "error: required option '--algorithm <name>' or '--http-algorithm <name>' not specified",
      );
    const client = new AdminClient(options, out);
    const body = JSON.stringify({ algorithm, httpAlgorithm });
    const set = { method: 'PUT', path: '/policy', body } as const;
    done(await client.send(set, changedText(shown({ policy: options }))));
  });

  const clearCommand = policy
    .command('clear')
    .summary('remove the override')
    .description('Removes the override, so that each peer uses its configured algorithms again.');
  withAdminOptions(clearCommand).action(async (options: AdminOptions) => {
    const client = new AdminClient(options, out);
    const clear = { method: 'DELETE', path: '/policy' } as const;
    const what = 'each peer uses its configured sip.algorithm';
    done(await client.send(clear, changedText(what)));
  });
}

function changedText(what: string): (body: unknown) => string {
  return (body) => `${what}; cluster state ${(body as ApiBody<'PolicyChanged'>).digest}`;
}

function shown({ policy: { algorithm, httpAlgorithm } }: ApiBody<'PolicyAnswer'>): string {
  const used = [algorithm, httpAlgorithm && `${httpAlgorithm} for HTTP`].filter(Boolean);
  return used.length === 0
    ? 'no override: each peer uses its configured sip.algorithm'
    : `all peers use ${used.join(', and ')}`;
}
