import { relative } from 'node:path';
import { describeStore, memoryStore } from '../../base/store-address.ts';
import { programFile } from '../../host/package.ts';

/** The object that `sailring cluster --json` prints when the cluster is ready. */
export interface ClusterAddresses {
  readonly sip: { readonly udp: string; readonly tcp: string };
  /** The URL of the sprayer's HTTP port. */
  readonly http: string;
  readonly peers: readonly {
    readonly name: string;
    readonly pid: number;
    /** The peer's `host:port` for SIP on UDP and TCP. */
    readonly sip: string;
    /** The URL of the peer's HTTP listener. */
    readonly http: string;
    /** The URL of the peer's admin server. */
    readonly admin: string;
    /** The same URL with the peer's admin token, so that it opens the whole dashboard. */
    readonly dashboard: string;
    readonly gossip: string;
    readonly link: string;
    /** The `host:port` of Node's inspector, with `--inspect`. */
    readonly inspector?: string;
  }[];
}

/** The values for the example commands that are printed when the peers run the demo. */
export interface Trial {
  /** The path of the rule file. */
  readonly rules: string;
  /** The name of the peer that hosts the demo's conference "42", which the example commands use. */
  readonly home: string | undefined;
}

/** What the banner says besides the addresses. */
export interface ClusterFacts {
  readonly mode: string;
  /** It is undefined if the peers do not run the demo. */
  readonly trial: Trial | undefined;
  /** The store of the module's values, if the peers run a module. */
  readonly store: string | undefined;
  readonly hasOwnRules: boolean;
  readonly isWatched: boolean;
  /** The keys of the settings that the cluster does not use. */
  readonly ignoredKeys: readonly string[];
  /** The names of the trunks that have a gateway on another host. */
  readonly remoteTrunks: readonly string[];
}

/** Formats the start-up banner. */
export function clusterText(cluster: ClusterAddresses, facts: ClusterFacts): string {
  const { mode, trial } = facts;
  const count = cluster.peers.length;
  const peers = cluster.peers.map(
    ({ name, pid, sip, http, dashboard, inspector }) =>
      `  ${name.padEnd(8)} pid ${String(pid).padEnd(8)} sip ${sip}  http ${http}  admin ${dashboard}${inspector === undefined ? '' : `  inspector ${inspector}`}`,
  );
  // The trial asks the user to kill the peer that has the conference.
  const survivor = cluster.peers.find(({ name }) => name !== trial?.home) ?? cluster.peers[0];
  return [
    `sailring cluster ready: ${count} ${count === 1 ? 'peer' : 'peers'} behind a ${mode} sprayer`,
    '',
    `  SIP      ${cluster.sip.udp} (UDP and TCP)`,
    `  HTTP     ${cluster.http}`,
    ...peers,
    '',
    `Each admin URL opens a dashboard, and contains its password. For commands: export SAILRING_ADMIN=${survivor?.admin}`,
    '',
    ...(trial === undefined ? [] : toTry(cluster, trial)),
    `Ctrl-C stops everything. kill -USR2 ${process.pid} restarts all peers, one after another.`,
    ...notes(facts, count),
    '',
  ].join('\n');
}

function notes(facts: ClusterFacts, peerCount: number): readonly string[] {
  const { trial, store, hasOwnRules, isWatched, ignoredKeys, remoteTrunks } = facts;
  const lost = store === memoryStore ? 'its calls and values' : 'its calls';
  return [
    trial === undefined &&
      store !== undefined &&
      `The module's values are stored in: ${describeStore(store)}. Use --store to change that.`,
    trial === undefined &&
      !hasOwnRules &&
      "The conference example's rules select the sessions. Use --dcr FILE for your own.",
    ignoredKeys.length > 0 && `These settings do not apply here: ${ignoredKeys.join(', ')}.`,
    remoteTrunks.length > 0 &&
      `These trunks cannot reach other hosts, so give them a gateway on 127.0.0.1: ${remoteTrunks.join(', ')}.`,
    isWatched &&
      (peerCount > 1
        ? 'An edit restarts the peers, one after another.'
        : `An edit restarts the peer, which loses ${lost}. Use --peers 2 to keep them.`),
  ].filter((note) => note !== false);
}

function toTry({ sip, http, peers }: ClusterAddresses, { rules, home }: Trial): readonly string[] {
  const page = `'${http}/conference?ConferenceName=42'`;
  const look = `curl -s -H 'Accept: application/json' ${page}`;
  const victim = peers.length > 1 ? peers.find(({ name }) => name === home) : undefined;
  const death =
    victim === undefined
      ? []
      : [
          `# ${victim.name} has conference 42. Kill it, and the conference fails over with all its callers`,
          `kill -9 ${victim.pid}`,
          look,
          '',
        ];
  return [
    'Try in another terminal (sipp is in the Debian package sip-tester):',
    '',
    ...[
      '# three callers dial 42 and stay for ten minutes; the conference page lists them (also in a browser)',
      `sipp -sn uac ${sip.udp} -s 42 -m 3 -d 600000 -aa -nd -bg`,
      look,
      '',
      '# the conference calls a phone',
      'sipp -sn uas -i 127.0.0.1 -p 5070 -bg',
      `${look} -d call=sip:phone@127.0.0.1:5070`,
      '',
      ...death,
      '# the rule that routes the calls and the page to the same peer',
      `printf 'GET /conference?ConferenceName=42 HTTP/1.1\\r\\nHost: example.com\\r\\n\\r\\n' | ${program()} dcr explain ${relative(process.cwd(), rules)}`,
      '',
    ].map((line) => (line === '' ? '' : `  ${line}`)),
  ];
}

/** Returns the command line that runs this program from the current folder. */
function program(): string {
  return `${process.execPath} ${relative(process.cwd(), programFile())}`;
}
