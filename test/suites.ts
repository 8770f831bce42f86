import { globSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { shareIoProcesses } from './host/io/shared-processes.ts';
import type { Suite } from './support/suite.ts';

/*
 * Assigns each test file to the suites, and says how it runs there. A new file is in the quick suite unless it needs
 * another program, its name ends in `.slow.test.ts`, or a list below names it.
 */

/** These files run on virtual time or do not use a clock, so it does not matter how little of a processor they get. */
const longComputations = [
  'architecture',
  'index',
  'audio/moves',
  'host/config/{largest,mistyped-secrets}',
  'host/features/acme/year-of-faults',
  'bench/growth',
  'chaos/{chaos,database,installed,known-defects,scorecard,single-faults,voice}',
  'cli/init-{layouts,overwrite,site}',
  'cluster/recorded/complete',
  'hops/digest',
  'protocol/dcr/released-pairs',
  'protocol/gossip/swim',
  'sessions/recovery/{engines,hang-up,imitations,live-calls,no-harm,recover,resume-points}',
  'sessions/store/{calls,foreign-contexts,races,repeated-invite,returns,stored-calls}',
  'releases/wire',
  'sessions/replication/replicated-store',
  'scenarios/{scenarios,suite}',
  'protocol/sip/{scanner-build,torture-mutations}',
  'sim/{gossip,overload}/*',
  'sim/own-sessions/{collisions,guards,key-texts,modules}',
  'sim/{absent-peers,call-batches,call-chart,closed-pages,crashing-sessions,full-instances,joined-calls,lasting-silence}',
  'sim/{session-gate,trunk-account-faults,trunk-routes,trunk-topology,weak-evidence}',
  'sim/{bans,broken,call-probes,call-records,differing-views,failover,held-keys,http-overload,http-pools,instances}',
  'sim/{key-schemes,long-ringing,matrix,media-calls,media-engines,notices,overview,paths,polled-rooms,pool-histories,random}',
  'sim/{restart,rooms,sessions,shared-state,silent-home,site-hops,site-status,slow-links,suspicion,trunk-accounts,trunk-limits}',
];

/** These files take seconds on real sockets, or start real peers, which rightly fail over if the machine stalls. */
const slowInRealTime = [
  '{e2e,interop}/**/*',
  '**/*{.slow,-without-koffi}',
  'cli/{doctor/doctor,local-cluster/{cluster,development},reload,start/process-output}',
  'docs/{conference-example,shipped-tests}',
  'host/peer/tunnel-memory',
  'releases/surface',
];

/** These files would take the full suite beyond its time limit, and smaller tests in it cover the same code. */
const beforeRelease = [
  'e2e/{faults-crowd,http-identity,lost-calls,many-tunnels,outages,runbook}',
  'e2e/comparison/comparison',
  'sim/overload/{fifty-peers,healthy-servers,three-peers}',
  'sim/gossip/faults',
  'sim/long-ringing',
  // `sim/matrix` and `sim/random` send CANCEL, ACK and in-dialog requests while the ring changes.
  'e2e/dialogs',
  // `chaos/chaos` kills, pauses and partitions peers under load, and `sim/gossip/properties` checks who is declared dead.
  'e2e/faults',
  // `sim/http-detours` and `sim/web-handover` send web requests while their peer dies or drains.
  'e2e/http-kill',
  // `sim/instances` has servers that are dead, are silent or respond with 503.
  'e2e/failing-servers',
  // The scenario `call` and `sim/matrix` spray calls over the peers, and `e2e/sip-behaviour` still runs SIPp.
  'e2e/sip-calls',
  // `sim/sessions` kills the instances of a module between any two hops of a call.
  'e2e/outliving',
  // `sim/restart` and `sim/web-handover` restart all peers in turn, and `chaos/chaos` restarts peers during calls.
  'e2e/rolling-restart',
  // `chaos/single-faults` fires alarms and sends requests between sessions while peers crash and restart in turn.
  'e2e/alarms',
  // `sim/session-handover` drains a module, and `cli/module-check/` and `cli/reload` run the same commands.
  'e2e/containers/module-deployment',
  // `sim/own-sessions/modules` takes a call and a cookie session across a change of the cluster protocol level.
  'e2e/module-upgrade',
  // `sim/own-sessions/cookies` takes the logins of a named pool across that change, and `chaos/database` restarts its peers.
  'e2e/pool-upgrade',
  // `sessions/catalog/` and `cli/sessions` copy sessions between memory and a database.
  'e2e/store-change',
  // `chaos/chaos` checks web sessions while peers join and leave, and `e2e/http-pools-browser` still runs Chromium.
  'e2e/http-browser',
  // `chaos/single-faults` kills a peer during calls, and `docs/first-steps` and `e2e/processes` still kill real ones.
  'e2e/kill',
  // `chaos/single-faults` and `sim/restart` end calls while a peer is away or has just started.
  'e2e/{newcomer,returning-peer}',
  // `cluster/state/` and `host/core/shared-state` spread the state and the rules, and `host/io/state/` tests the file.
  'e2e/cluster-state',
  // `host/core/membership` loses the majority, and `sessions/replication/stored-values` the server of a session.
  'e2e/{kept-values,minority}',
  // `proxy/sip-proxy/calls` routes the requests that name another call.
  'e2e/belonging',
  // `testing/registrar` takes the same module through a crash and a drain.
  'e2e/registrar',
  // The scenarios have sidecar servers, and `e2e/sip-servers` and `e2e/sessions` still run real ones.
  'e2e/upstream',
  // These histories record the harm that a release has. `chaos/chaos` plays those that must show none.
  'chaos/known-defects',
  // `chaos/chaos` plays histories with the same faults, and judges them by the same checks.
  'chaos/real-processes',
  // `scenarios/scenarios` plays the same scenarios, and `e2e/generated-site` runs the files of `sailring init`.
  'scenarios/real-processes',
  // The quick suite runs the same tests at a smaller size.
  'host/io/http/{aborted-exchanges,hostile-clients,smuggling-mutations}.slow',
  'host/io/{link,state,upstream-http}/*.slow',
  // `e2e/http-memory` sends long bodies over the same path, and `e2e/sessions` follows cookies through real peers.
  'e2e/{cookies,streaming}',
  // This file downloads packages, so a fault of the registry would reject a good commit.
  'installed-package',
];

/**
 * The full suite starts peers from a bundle, except in these files. They test the README's commands, worker processes
 * or code that a peer loads, all of which depend on where the program's files are.
 */
const needsSource = [
  'docs/*',
  'e2e/{bad-input,command-line,logs,processes,site-status}',
  'e2e/{chat-example,module-errors,module-start,prepaid-example,registrar,rtpengine-example}',
];

/** These files judge losses under load or run many peers at once, so no other test may compete with their peers. */
const underLoad = [
  'e2e/{alarms,conference,dialogs,faults,faults-crowd,mixed-versions,outliving,rolling-restart,runbook,upstream}',
  'e2e/comparison/comparison',
  'e2e/containers/{kubernetes,module-deployment}',
  'scenarios/real-processes',
];

/** The quick suite runs the files of each entry in one process, which saves loading and optimising the source for each of them. */
const sharedProcesses = [
  '{sim,sessions/recovery,testing}',
  '{base,proxy,protocol/{sip,http,ring,dcr},cluster/{routing,availability}}',
  '{cluster,protocol/gossip,host/core,observability,sessions}',
  '{host/{config,admin,peer},cli,bench,releases,docs}',
];

/**
 * The full suite does the same for these simulations, which then also share the code that V8 has optimised. Shared
 * processes start first and in this order, so that the longest simulation does not run alone at the end.
 */
const sharedSimulations = [
  'chaos/{database,installed,scorecard,single-faults,voice}',
  '{chaos/chaos,scenarios/*}',
  'sim/[i-z]*',
  'sim/[a-h]*',
  '{audio,sessions/{recovery,store},sim/own-sessions}/*',
  'sim/overload/*',
  '{cli,host/config}/*',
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
  /** These run beside all others, in the processor time that those leave idle. Each list shares one process. */
  readonly background: readonly (readonly string[])[];
}

const root = join(import.meta.dirname, '..');
const textOf = (file: string): string => readFileSync(join(root, file), 'utf8');
const filesByPattern = new Map<string, readonly string[]>();

/** Expands each pattern once, because `matchesGlob` would compile it again for each file. */
function filesOf(pattern: string): readonly string[] {
  const files =
    filesByPattern.get(pattern) ?? globSync(`test/${pattern}.test.ts`, { cwd: root }).sort();
  filesByPattern.set(pattern, files);
  return files;
}

const isIn = (patterns: readonly string[], file: string): boolean =>
  patterns.some((pattern) => filesOf(pattern).includes(file));

function isSlowInRealTime(file: string): boolean {
  return isIn(slowInRealTime, file) || /require(?:Tool|Namespaces)\(/u.test(textOf(file));
}

export const mayUseBundle = (file: string): boolean => !isIn(needsSource, relative(root, file));

/** Returns for each pattern the files that match no earlier one and share a process, and the remaining files. */
function share(files: readonly string[], patterns: readonly string[]): [string[][], string[]] {
  const shared = patterns.map((pattern) =>
    files.filter(
      (file) =>
        patterns.find((it) => isIn([it], file)) === pattern && !needsOwnProcess.test(textOf(file)),
    ),
  );
  const rest = files.filter((file) => !shared.flat().includes(file));
  return [shared.filter((list) => list.length > 0), rest];
}

export function planOf(suite: Suite): Plan {
  const all = filesOf('**/*').filter((file) => suite === 'release' || !isIn(beforeRelease, file));
  const realTime = all.filter(isSlowInRealTime);
  if (suite !== 'quick') {
    const long = all.filter((file) => isIn(longComputations, file));
    const [together, alone] = share(long, suite === 'full' ? sharedSimulations : []);
    return {
      shared: [],
      parallel: realTime.filter((file) => !isIn(underLoad, file)),
      serial: realTime.filter((file) => isIn(underLoad, file)),
      background: [...together, ...alone.map((file) => [file])],
    };
  }
  const files = all.filter((it) => !realTime.includes(it) && !isIn(longComputations, it));
  const io = shareIoProcesses(files, textOf);
  const [shared, parallel] = share(
    files.filter((file) => !io.flat().includes(file)),
    sharedProcesses.map((folders) => `${folders}/**/*`),
  );
  return { shared: [...shared, ...io], parallel, serial: [], background: [] };
}
