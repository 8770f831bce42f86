import type { TestContext } from 'node:test';
import { commandFacts } from './commands.ts';
import { configFacts } from './config.ts';
import { logFacts } from './logs.ts';
import { metricFacts } from './metrics.ts';
import { observePeer } from './peer.ts';
import { routeFacts } from './routes.ts';
import { compile } from './tree.ts';
import { typeFacts } from './types.ts';

/**
 * Computes the public surface of a source tree, which is the working copy or an unpacked release.
 *
 * @returns the sorted facts (see `../facts.ts`), and the tree's cluster protocol level
 */
export async function surfaceOf(
  t: TestContext,
  tree: string,
): Promise<{ facts: string[]; level: number }> {
  const peer = await observePeer(t, tree);
  const program = compile(tree);
  const facts = [
    ...peer.facts,
    ...routeFacts(peer.openApi),
    ...(await commandFacts(tree)),
    ...(await configFacts(tree)),
    ...(await metricFacts(tree)),
    ...logFacts(program),
    ...typeFacts(tree, program),
  ];
  return { facts: [...new Set(facts)].sort(), level: peer.level };
}
