import type { JudgedPeer, Check } from '../check.ts';
import { peerNames } from '../peer-names.ts';
import type { Problem } from '../shape.ts';
import { namesText } from '../words.ts';

export const fileCheck: Check = { judge: ({ peers }) => ({ problems: fileProblems(peers) }) };

/** Names the peers that run with their previous configuration, because the one on disk is invalid. */
function fileProblems(peers: readonly JudgedPeer[]): Problem[] {
  const nameOf = peerNames(peers.map(({ member }) => member));
  const errors = peers.flatMap(({ member, reports }) =>
    reports.flatMap(({ fileError: error }) =>
      error === undefined ? [] : [{ error, at: nameOf(member) }],
    ),
  );
  return Array.from(
    Map.groupBy(errors, ({ error }) => error),
    ([error, alike]) => ({
      severity: 'warning',
      kind: 'file',
      subject: alike[0]!.at,
      text: `INVALID FILE on disk at ${namesText(alike.map(({ at }) => at))}: ${error}`,
      advice:
        'The previous settings stay in force, but the next restart will fail. Correct the file, and run "sailring reload".',
    }),
  );
}
