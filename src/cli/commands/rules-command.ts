import type { Command } from 'commander';
import type { ApiBody } from '../../host/admin/index.ts';
import { AdminClient, withAdminOptions, type AdminOptions } from '../admin-client.ts';
import type { CliOutput, Done } from '../output.ts';

/** The response to `GET /rules`. */
type RulesAnswer = ApiBody<'Rules'>;

/** Adds `sailring rules`, which shows or replaces the rules of all peers through any one of them. */
export function addRules(program: Command, out: CliOutput, done: Done): void {
  const rules = program
    .command('rules')
    .summary('show or replace the routing rules of a running cluster')
    .description(
      'Shows or replaces the routing rules (Data Centric Rules) of a running cluster, through any peer. Rules set here take precedence over rules.file on all peers, and survive restarts. To check or test a rule file offline, use "sailring dcr".',
    )
    .showHelpAfterError('To check or test a rule file offline, use "sailring dcr".')
    .addHelpText(
      'after',
      '\nExamples:\n  sailring rules show\n  sailring rules set conference.xml\n  sailring rules rollback\n  sailring rules clear',
    );

  const showCommand = rules
    .command('show')
    .summary('show the active rules of a peer')
    .description(
      'Shows the active rules of a peer, their source, and the members whose rules differ.',
    )
    .option('--previous', 'show the rules to which "sailring rules rollback" returns');
  withAdminOptions(showCommand).action(async (options: AdminOptions & { previous?: boolean }) => {
    const client = new AdminClient(options, out);
    const text = options.previous === true ? shownPrevious : shown;
    done(await client.show('/rules', (body) => text(body as RulesAnswer)));
  });

  const setCommand = rules
    .command('set')
    .summary('apply a rule file to all peers')
    .description(
      'Applies an XML rule file to all peers. An invalid file is rejected and changes nothing. Plug-in modules cannot be distributed this way; set rules.file on each peer instead.',
    )
    .argument('<file>', 'an XML rule file');
  withAdminOptions(setCommand).action(async (file: string, options: AdminOptions) => {
    const { printWarnings, readText } = await import('./rules-file.ts');
    const text = await readText(file, out);
    if (text === undefined) {
      done(1);
      return;
    }
    printWarnings(text, file, out);
    const client = new AdminClient(options, out);
    const path = `/rules?file=${encodeURIComponent(file)}`;
    const set = { method: 'PUT', path, body: text } as const;
    done(await client.send(set, changedText('all peers now use rules', out)));
  });

  const rollbackCommand = rules
    .command('rollback')
    .summary('return to the previous rules')
    .description(
      'Returns all peers to the rules that were in force before the latest change, which may be their rule files. A second rollback undoes the first. To read those rules first, use "sailring rules show --previous".',
    );
  withAdminOptions(rollbackCommand).action(async (options: AdminOptions) => {
    const client = new AdminClient(options, out);
    const rollback = { method: 'POST', path: '/rules/rollback' } as const;
    const what = 'the previous rules are in force again; this peer uses rules';
    done(await client.send(rollback, changedText(what, out)));
  });

  const clearCommand = rules
    .command('clear')
    .summary('return to the rule file of each peer')
    .description(
      'Removes the rules set by "sailring rules set", so that each peer uses its rules.file again.',
    );
  withAdminOptions(clearCommand).action(async (options: AdminOptions) => {
    const client = new AdminClient(options, out);
    const clear = { method: 'DELETE', path: '/rules' } as const;
    const what = 'each peer uses its own rules.file again; this peer uses rules';
    done(await client.send(clear, changedText(what, out)));
  });
}

function changedText(what: string, out: CliOutput): (body: unknown) => string {
  return (body) => {
    const { rules, digest, warnings = [] } = body as ApiBody<'RulesChanged'>;
    for (const warning of warnings) out.err(`${warning}\n`);
    return `${what} ${rules}; cluster state ${digest}`;
  };
}

function shown({ source, digest, clusters, odd, isOverdue, text, running }: RulesAnswer): string {
  const origins = {
    none: 'no rules, so it hashes the Call-ID or the client address',
    file: `rules ${digest} from its rules.file`,
    cluster: `rules ${digest}, set for the whole cluster`,
  };
  const lines = [`the peer uses ${origins[source]}`];
  if (clusters !== undefined && clusters !== digest)
    lines.push(`the cluster uses rules ${clusters}`);
  if (odd.length > 0) lines.push(`members with different rules: ${odd.join(', ')}`);
  if (isOverdue)
    lines.push('the peer is not ready, because its rules differ from those of the cluster');
  const rules = running ?? text;
  if (rules !== null) lines.push('', rules.trimEnd());
  return lines.join('\n');
}

function shownPrevious({ previous }: RulesAnswer): string {
  if (previous === undefined) return 'the cluster has stored no previous rules';
  return previous.text?.trimEnd() ?? 'before the latest change, each peer used its own rules.file';
}
