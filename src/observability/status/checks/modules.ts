import type { Check, Evidence, Verdict } from '../check.ts';
import type { Note, Overview } from '../shape.ts';
import { namesText } from '../words.ts';

/*
 * Shows an unfinished deployment of an application module. Its findings are notes, because every rolling deployment
 * passes through them, and a drain can take minutes for each peer.
 */

export interface ModuleVersions {
  /** Versions are compared within a pool, because each pool may have a module of its own. */
  readonly pool: string;
  readonly running: string;
  /** The version on disk at the last reload. */
  readonly installed: string;
}

declare module '../report.ts' {
  interface PeerReport {
    /** Omitted by peers that run the demo or no module. */
    readonly module?: ModuleVersions;
  }
}

const subject = 'the application module';

export const moduleCheck: Check = { judge: judgeModules };

export function moduleNotes({ notes = [] }: Overview): Note[] {
  return notes.filter(({ text }) => text.startsWith(subject));
}

function judgeModules({ peers }: Evidence): Verdict {
  const all = peers.flatMap(({ row: { name }, reports }) =>
    reports.flatMap(({ module }) => (module === undefined ? [] : [{ ...module, name }])),
  );
  const namesOf = (some: typeof all): string => namesText(some.map(({ name }) => name));
  const notes: Note[] = [];
  for (const ofPool of Map.groupBy(all, ({ pool }) => pool).values()) {
    const versions = Array.from(
      Map.groupBy(ofPool, ({ running }) => running),
      ([version, alike]) => `version ${version} runs at ${namesOf(alike)}`,
    );
    if (versions.length > 1)
      notes.push({
        text: `${subject} differs between the peers: ${versions.join('; ')}`,
        advice:
          'To finish the deployment, install the same files and npm packages on each host, and restart one peer at a time.',
      });
  }
  const outdated = all.filter(({ running, installed }) => running !== installed);
  if (outdated.length > 0)
    notes.push({
      text: `${subject} has changed on disk at ${namesOf(outdated)}, where the previous version still runs`,
      advice: 'Run "sailring check", and restart one peer at a time.',
    });
  return { notes };
}
