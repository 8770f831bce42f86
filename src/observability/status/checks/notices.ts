import type { JudgedPeer, Check } from '../check.ts';
import { noticeText } from '../notice.ts';
import { peerNames } from '../peer-names.ts';
import type { Problem } from '../shape.ts';
import { namesText } from '../words.ts';

export const noticeCheck: Check = { judge: ({ peers }) => ({ problems: noticeProblems(peers) }) };

/** Lists each notice once, with the peers that have reported it. */
function noticeProblems(peers: readonly JudgedPeer[]): Problem[] {
  const nameOf = peerNames(peers.map(({ member }) => member));
  const all = peers.flatMap(({ member, reports }) =>
    reports.flatMap(({ findings }) => findings).map((notice) => ({ notice, at: nameOf(member) })),
  );
  return Array.from(Map.groupBy(all, ({ notice }) => notice.text).values(), (alike) => {
    const { notice, at: subject } = alike[0]!;
    const { severity, kind, advice } = notice;
    const text = noticeText(namesText(alike.map(({ at }) => at)), notice);
    return { severity, kind, subject, text, ...(advice === undefined ? {} : { advice }) };
  });
}
