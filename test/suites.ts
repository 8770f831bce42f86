import { globSync, readFileSync } from 'node:fs';
import { join, matchesGlob } from 'node:path';
import type { Suite } from './support/suite.ts';

/*
 * Assigns each test file to the suites, and says how it runs there. A new file is in the quick suite unless it needs
 * another program, its name ends in `.slow.test.ts`, or a list below names it.
 */

/** These files run on virtual time or do not use a clock, so it does not matter how little of a processor they get. */
const longComputations = [
  'architecture',
  'index',
  'bench/growth',
  'dcr/released-pairs',
  'gossip/swim',
  'recovery/{engines,live-calls,recover}',
  'scenarios/suite',
  'sip/torture-mutations',
  'sim/{gossip,overload}/*',
  'sim/{bans,broken,call-probes,call-records,differing-views,failover,held-keys,http-overload,http-pools,instances}',
  'sim/{key-schemes,long-ringing,matrix,media-calls,media-engines,notices,overview,paths,polled-rooms,pool-histories,random}',
  'sim/{restart,rooms,sessions,shared-state,site-hops,site-status,slow-links,suspicion,trunk-accounts,trunk-limits}',
];

/** The quick suite runs a sample of these simulations, and the other suites run them whole. */
const sampled = ['chaos/chaos', 'scenarios/scenarios'];

/** These files take seconds on real sockets, or start real peers, which rightly fail over if the machine stalls. */
const slowInRealTime = [
  '{e2e,interop}/**/*',
  '**/*.slow',
  'cli/local-cluster/cluster',
  'docs/conference-example',
  'releases/surface',
];

/** These files would take the full suite beyond its time limit, and smaller tests in it cover the same code. */
const beforeRelease = [
  'e2e/{faults-crowd,http-identity,lost-calls,many-tunnels,outages,runbook}',
  'e2e/comparison/comparison',
  'sim/overload/{fifty-peers,healthy-servers,three-peers}',
  'sim/gossip/faults',
  'sim/long-ringing',
];

/** These files judge losses under load, so no other test may compete with their peers. */
const underLoad = [
  'e2e/{conference,dialogs,faults,mixed-versions,outliving,rolling-restart,upstream}',
  'e2e/comparison/comparison',
];

/** The quick suite runs the files of each entry in one process, which saves loading the source for each of them. */
const sharedProcesses = [
  'sim',
  '{sip-proxy,overload,media,availability,recovery}',
  '{sip,http,http-proxy,routing,ring,base,dcr}',
  '{cluster,gossip,calls,affinity,legacy,core,diagnostics}',
  '{config,bench,releases,docs}',
  '{cli,admin}',
  '{module,replication,testing,demo}',
];

/** A file that measures its process, replaces its clock or has a hook around every test needs a process of its own. */
const needsOwnProcess = /useIdleClock|heapUsed|memory\.ts'|'node:v8'|^(?:before|after)Each\(/mu;

/** The files of a suite. */
export interface Plan {
  /** Each list of files shares one process. These run together with `parallel`. */
  readonly shared: readonly (readonly string[])[];
  readonly parallel: readonly string[];
  /** These run one at a time. */
  readonly serial: readonly string[];
  /** These run beside all others, in the processor time that those leave idle. */
  readonly background: readonly string[];
}

const root = join(import.meta.dirname, '..');
const textOf = (file: string): string => readFileSync(join(root, file), 'utf8');
const isIn = (patterns: readonly string[], file: string): boolean =>
  patterns.some((pattern) => matchesGlob(file, `test/${pattern}.test.ts`));

const testFiles: readonly string[] = globSync('test/**/*.test.ts', { cwd: root }).sort();

function isSlowInRealTime(file: string): boolean {
  return isIn(slowInRealTime, file) || /require(?:Tool|Namespaces)\(/u.test(textOf(file));
}

export function planOf(suite: Suite): Plan {
  const all = testFiles.filter((file) => suite === 'release' || !isIn(beforeRelease, file));
  const realTime = all.filter(isSlowInRealTime);
  if (suite !== 'quick') {
    return {
      shared: [],
      parallel: realTime.filter((file) => !isIn(underLoad, file)),
      serial: realTime.filter((file) => isIn(underLoad, file)),
      background: all.filter((file) => isIn([...longComputations, ...sampled], file)),
    };
  }
  const files = all.filter((it) => !realTime.includes(it) && !isIn(longComputations, it));
  const shared = sharedProcesses.map((folders) =>
    files.filter((file) => isIn([`${folders}/**/*`], file) && !needsOwnProcess.test(textOf(file))),
  );
  const parallel = files.filter((file) => !shared.flat().includes(file));
  return { shared, parallel, serial: [], background: [] };
}
