import { refusedPeers, refusalText } from '../../../cluster/view/old-peers.ts';
import type { Check, Evidence, Recorder, Sources, Verdict } from '../check.ts';

/** Reports the peers of releases with which this one shares no cluster. They cannot be told to stop. */
export const oldReleaseCheck: Check = { record: logOldPeers, judge: judgeReleases };

const advice = 'Stop it now, because it routes the requests that it receives differently.';

/** Logs each such peer once while it runs. */
function logOldPeers({ members, log }: Sources): Recorder {
  let logged = new Set<string>();
  return {
    sample: () => {
      const names = refusedPeers(members());
      for (const peer of names.filter((name) => !logged.has(name)))
        log.warn({ peer }, `${refusalText(peer)}. ${advice}`);
      logged = new Set(names);
    },
  };
}

function judgeReleases({ known }: Evidence): Verdict {
  return {
    problems: refusedPeers(known.members).map((name) => ({
      severity: 'critical',
      kind: 'peer',
      subject: name,
      text: refusalText(name),
      advice,
    })),
  };
}
