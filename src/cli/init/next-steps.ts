import { maySendFromInternal } from '../../host/config/sections/floating.ts';
import { join } from 'node:path';
import { formatHostPort } from '../../base/network.ts';
import { isWildcard } from '../../host/config/address.ts';
import { prometheusToken } from './deploy-files.ts';
import { enginePorts } from './engine-files.ts';
import { hostOpenings, serverOpenings } from './firewall.ts';
import { frontEndFiles } from './front-end-files.ts';
import { hostFiles } from './peer-yaml.ts';
import type { PrintedRecord } from './printed-record.ts';
import { quoted } from './quoted.ts';
import { type Host, authorityFolder, isRemote, sharedInternal } from './set-up.ts';
import { adminAddress, remoteHosts, type ResolvedHost, type Site } from './site.ts';
import { openedFolders } from './unit.ts';

/* The instructions that `sailring init` prints after it has written the files. A later run prints only new ones. */

/** What a run has changed. */
export interface Outcome {
  readonly output: string;
  readonly site: Site;
  /** The hosts that are new in the site. */
  readonly added: readonly ResolvedHost[];
  /** The hosts whose folders have to be installed, which include the added ones. */
  readonly changed: readonly ResolvedHost[];
  /** The paths of the written files. */
  readonly written: ReadonlySet<string>;
  /** The changed keys of each host that a reload cannot apply. */
  readonly restartKeys: ReadonlyMap<Host, readonly string[]>;
  readonly printed: PrintedRecord;
}

/** Returns the firewall openings that the previous run did not print. */
export function stepsToOpenPorts({ site, added, printed }: Outcome): string[] {
  const hosts = remoteHosts(site);
  const groups = Map.groupBy(hosts, (host) =>
    hostOpenings(host, site.setUp)
      .filter((text) => printed.add(`${host.address} ${text}`))
      .join('\n'),
  );
  groups.delete('');
  const joining = added.length < site.hosts.length ? added.filter(isRemote) : [];
  return [
    ...[...groups].flatMap(([text, group]) =>
      paragraph(
        `Open these ports in the firewall of ${group.length === hosts.length ? 'each host' : group.map(({ name }) => name).join(', ')}:`,
        text.split('\n'),
      ),
    ),
    ...paragraph(
      'Open these ports of your servers to all peers:',
      unprinted(printed, hosts.flatMap(serverOpenings)),
    ),
    ...paragraph(
      'So that ringing calls outlive a peer, let the firewalls and ACLs of your SIP servers also admit requests from:',
      unprinted(printed, sharedSource(site)),
    ),
    ...paragraph(
      'Before you start the peers, set up the inner sprayer as docs/deploy/sprayer.md describes:',
      unprinted(printed, innerSprayer(site)),
    ),
    ...paragraph(
      'Allow these addresses in the firewalls of the other hosts and of your servers:',
      joining.map(({ address }) => address),
    ),
  ];
}

function sharedSource({ hosts, setUp }: Site): string[] {
  const address = sharedInternal(setUp);
  const isSource = maySendFromInternal(hosts[0]!.config.sip.floating);
  return isSource && address !== undefined ? [address] : [];
}

/** Each worker process sends from a port of its own, to which the servers respond. */
function innerSprayer({ hosts, setUp: { sprayerInternal: address } }: Site): string[] {
  if (address === undefined) return [];
  const { config, processes } = hosts[0]!;
  const ports = processes.map(({ sip }) => `${sip.internal.port}/udp`).join(' ');
  const further =
    config.processes === 'auto' ? ', and the UDP port of each further worker process,' : '';
  return [
    `forward ${config.sip.internal.port}/tcp ${ports}${further} of ${address} to the hosts, with direct server return`,
    ...hosts.map(({ name }) => `add ${address} to the interface lo of ${name}, without ARP`),
  ];
}

/** Returns the commands that bring new or changed folders to their hosts. */
export function stepsToInstall(outcome: Outcome): string[] {
  const { output, site, added, changed, printed } = outcome;
  const remote = changed.filter(isRemote);
  const local = changed.filter((host) => !isRemote(host));
  const folders = remoteHosts(site).flatMap(({ address, config }) =>
    openedFolders(config).filter((folder) => printed.add(`${address} ${folder}`)),
  );
  return [
    ...stepsForEngines(outcome),
    ...paragraph(
      'Copy each folder to its host:',
      remote.map(
        ({ name, address }) => `scp -rp ${quoted(join(output, name))} ${remoteHost(address)}:`,
      ),
    ),
    ...paragraph(
      'On each host, install the folder in /etc/sailring and start or reload the services:',
      remote.map(
        ({ name, address }) =>
          `sudo sh ${quoted(join(name, hostFiles.installer))}    # on ${address}`,
      ),
    ),
    ...paragraph(
      'On each host, create these folders, let the user sailring write to them, and restart the peer:',
      [...new Set(folders)],
    ),
    ...paragraph(
      'Reload each running peer:',
      local
        .filter((host) => !added.includes(host))
        .map((host) => `sailring reload -c ${configurationOf(output, host)}`),
    ),
    ...stepsToRestart(outcome),
    ...paragraph(
      'Start each peer in a terminal of its own:',
      local
        .filter((host) => added.includes(host))
        .map((host) => `sailring start -c ${configurationOf(output, host)}`),
    ),
  ];
}

function stepsToRestart({ restartKeys }: Outcome): string[] {
  const groups = Map.groupBy(restartKeys, ([, keys]) => keys.join(', '));
  groups.delete('');
  return paragraph(
    'Then restart these peers one at a time, because a reload cannot apply their changed keys:',
    [...groups].map(([keys, hosts]) => `${hosts.map(([{ name }]) => name).join(', ')}: ${keys}`),
  );
}

function stepsForEngines({ output, site, written }: Outcome): string[] {
  const hosts = site.hosts.filter(({ name }) => written.has(join(output, name, hostFiles.engine)));
  const remote = hosts.filter(isRemote);
  const addresses = remote.map(({ address, media }) => media?.address ?? address);
  const steps = [
    'sudo apt install rtpengine-daemon',
    `open ${enginePorts.control}/udp only to the other hosts, because it has no authentication`,
    `clients must reach ${enginePorts.media}/udp at ${addresses.join(', ')} (otherwise add --rtpengine-public or --rtpengine-nat)`,
    "let the SIP server use plain RTP on other ports, at its host's own address and not on loopback",
  ];
  return [
    ...paragraph(
      `Prepare ${remote.map(({ name }) => name).join(', ')} for rtpengine, as docs/guides/media.md describes:`,
      remote.length === 0 ? [] : steps,
    ),
    ...paragraph(
      'Install the package rtpengine-daemon, stop its service, and start each engine in a terminal of its own:',
      hosts
        .filter((host) => !isRemote(host))
        .map(
          ({ name }) =>
            `rtpengine -f -E --config-file ${quoted(join(output, name, hostFiles.engine))}`,
        ),
    ),
  ];
}

/** Returns the steps that connect the servers, the front end and the monitoring. */
export function stepsToConnect({ output, site, added, written, printed }: Outcome): string[] {
  const first = site.hosts[0]!;
  const paths = (names: Iterable<string>): string[] =>
    [...names]
      .map((name) => join(output, name))
      .filter((path) => written.has(path))
      .map(quoted);
  const tokenFile = first.readPaths.some((path) => path.endsWith(`/${hostFiles.adminToken}`))
    ? `in ${quoted(join(output, authorityFolder, hostFiles.adminToken))}`
    : 'admin.token';
  const login =
    first.config.admin.token === undefined ? '' : ` (any user name; the password is ${tokenFile})`;
  const dashboard = `Dashboard: http://${adminAddress(first)}/`;
  const status = isRemote(first)
    ? 'sudo sailring status'
    : `sailring status -c ${configurationOf(output, first)}`;
  return [
    ...paragraph(
      'On any host, check that all peers are ready and all links are up:',
      added.length === 0 ? [] : [status],
    ),
    ...paragraph(
      'Set the outbound proxy of every SIP server to:',
      unprinted(printed, outboundProxy(site)),
    ),
    ...paragraph(
      'Install these files on the sprayer, as deploy/README.md describes:',
      paths(frontEndFiles(site).keys()),
    ),
    ...paragraph(
      'Copy these files to /etc/prometheus, or merge them with yours:',
      paths(['prometheus.yml', 'alerts.yaml', prometheusToken]),
    ),
    ...(printed.add(dashboard) ? ['', dashboard + login] : []),
  ];
}

/** Without a floating address, a sidecar server uses its own peer, and a remote server may use any. */
function outboundProxy({ hosts, setUp }: Site): string[] {
  const floating = hosts[0]!.config.sip.floating?.internal;
  if (floating !== undefined) return [floating];
  const isSidecar = setUp.servers.sip !== undefined;
  if (!isSidecar && !setUp.servers.remote?.includes('sip')) return [];
  const proxies = hosts.map(({ address, config }) => {
    const { advertise, address: bound, port } = config.sip.internal;
    return advertise ?? formatHostPort(isWildcard(bound) ? address : bound, port);
  });
  return isSidecar
    ? proxies.map((proxy, at) => `${proxy} on ${hosts[at]!.name}`)
    : [proxies.join(' or ')];
}

function unprinted(printed: PrintedRecord, lines: readonly string[]): string[] {
  return [...new Set(lines)].filter((text) => printed.add(text));
}

/** Points to the procedure that retires a host without losing calls, and says which of its secrets stay valid. */
export function stepsToRemove({ name, address }: Host, { setUp }: Site): string[] {
  return [
    '',
    ...(setUp.hasEngines
      ? [
          `First run "sailring engine drain ${name} --wait", because its rtpengine relays calls of all hosts.`,
        ]
      : []),
    `Retire ${name} as "Remove a host" in docs/operate/runbook.md describes: drain and stop it before you install the new files on the other hosts, and then run "sailring instance forget ${name}" on one of them.`,
    `The link certificate of ${name}, and its copies of the keys and tokens, stay valid. Erase the disk of ${address}, or replace these secrets as docs/operate/security.md describes.`,
  ];
}

/** Returns the commands that copy renewed certificates to their hosts. */
export function stepsToRenew(output: string, hosts: readonly Host[]): string[] {
  const remote = hosts.filter(isRemote);
  const files = [hostFiles.authority, hostFiles.certificate];
  return [
    ...paragraph(
      'Copy the certificates to each host:',
      remote.map(
        ({ name, address }) =>
          `scp -p ${files.map((file) => quoted(join(output, name, file))).join(' ')} ${remoteHost(address)}:${name}/`,
      ),
    ),
    ...paragraph(
      'On each host that runs the systemd unit, install them:',
      remote.map(
        ({ name, address }) =>
          `sudo install -m 640 -g sailring ${files.map((file) => `${name}/${file}`).join(' ')} /etc/sailring/    # on ${address}`,
      ),
    ),
    '',
    'Running peers load them within a minute, without a restart.',
  ];
}

/** Returns the warning to keep the `authority` folder private. */
export function authorityWarning(output: string): string {
  return `Keep ${quoted(join(output, authorityFolder))} private and do not copy it to the hosts: anyone with its ca.key can impersonate a peer.`;
}

function paragraph(heading: string, lines: readonly string[]): string[] {
  return lines.length === 0 ? [] : ['', heading, ...lines.map((text) => `  ${text}`)];
}

function configurationOf(output: string, { name }: Host): string {
  return quoted(join(output, name, hostFiles.configuration));
}

function remoteHost(address: string): string {
  return address.includes(':') ? `'[${address}]'` : address;
}
