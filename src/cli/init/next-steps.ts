import { join } from 'node:path';
import { isLoopback } from '../../config/address.ts';
import { listenAddresses } from '../../config/sockets.ts';
import { prometheusToken } from './deploy-files.ts';
import { enginePorts } from './engine-files.ts';
import { frontEndFiles } from './front-end-files.ts';
import { hostFiles } from './peer-yaml.ts';
import { quoted } from './quoted.ts';
import { type Host, authorityFolder, isRemote } from './set-up.ts';
import { adminAddress, type ResolvedHost, type Site } from './site.ts';
import { openedFolders } from './unit.ts';

/* The instructions that `sailring init` prints after it has written the files. */

/** Returns the commands that bring new or changed folders to their hosts. */
export function stepsToInstall(
  output: string,
  hosts: readonly ResolvedHost[],
  { setUp }: Site,
): string[] {
  const remote = hosts.filter(isRemote);
  const local = hosts.filter((host) => !isRemote(host));
  return [
    ...paragraph('Open these ports in the firewall of each host:', portLines(remote)),
    ...(setUp.hasEngines ? stepsForEngines(output, remote, local) : []),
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
      [...new Set(remote.flatMap(({ config }) => openedFolders(config)))],
    ),
    ...paragraph(
      'Start each peer in a terminal of its own:',
      local.map((host) => `sailring start -c ${configurationOf(output, host)}`),
    ),
  ];
}

function stepsForEngines(
  output: string,
  remote: readonly Host[],
  local: readonly Host[],
): string[] {
  const addresses = remote.map(({ address, media }) => media?.address ?? address);
  const steps = [
    'sudo apt install rtpengine-daemon',
    `open ${enginePorts.control}/udp only to the other hosts, because it has no authentication`,
    `open ${enginePorts.media}/udp to your servers and to clients, which must reach ${addresses.join(', ')} (otherwise add --rtpengine-public or --rtpengine-nat)`,
    "let the SIP server use plain RTP on other ports, at the host's own address and not on loopback",
  ];
  return [
    ...paragraph(
      'Prepare each host for rtpengine, as docs/guides/media.md describes:',
      remote.length === 0 ? [] : steps,
    ),
    ...paragraph(
      'Install the package rtpengine-daemon, stop its service, and start each engine in a terminal of its own:',
      local.map(
        ({ name }) =>
          `rtpengine -f -E --config-file ${quoted(join(output, name, hostFiles.engine))}`,
      ),
    ),
  ];
}

function portLines(hosts: readonly ResolvedHost[]): string[] {
  const sockets = hosts
    .flatMap(({ processes }) => processes.flatMap(listenAddresses))
    .filter(({ listen }) => !isLoopback(listen.address) && listen.port !== 0);
  const groups = Map.groupBy(sockets, ({ section, path }) => {
    if (path[1] === 'listeners') return 'clients';
    if (section === 'admin') return 'operators, Prometheus and health checks';
    return section === 'gossip' || section === 'link' ? 'the other hosts' : 'your servers';
  });
  return [...groups].map(([sources, group]) => {
    const ports = group.flatMap(({ listen, transports }) =>
      transports.map((each) => `${listen.port}/${each}`),
    );
    return `to ${sources}: ${[...new Set(ports)].join(' ')}`;
  });
}

/** Returns the steps that connect the servers, the front end and the monitoring. */
export function stepsToConnect(output: string, site: Site): string[] {
  const first = site.hosts[0]!;
  const paths = (names: Iterable<string>): string[] =>
    [...names].map((name) => quoted(join(output, name)));
  const proxy = first.config.sip.floating?.internal;
  const tokenFile = first.readPaths.some((path) => path.endsWith(`/${hostFiles.adminToken}`))
    ? `in ${quoted(join(output, authorityFolder, hostFiles.adminToken))}`
    : 'admin.token';
  const login =
    first.config.admin.token === undefined ? '' : ` (any user name; the password is ${tokenFile})`;
  return [
    ...paragraph('On any host, check that all peers are ready and all links are up:', [
      isRemote(first)
        ? 'sudo sailring status'
        : `sailring status -c ${configurationOf(output, first)}`,
    ]),
    ...paragraph(
      'Set the outbound proxy of every SIP server to:',
      proxy === undefined ? [] : [proxy],
    ),
    ...paragraph(
      'Install these files on the front end, as docs/guides/front-ends.md describes:',
      paths(frontEndFiles(site).keys()),
    ),
    ...paragraph(
      'Copy these files to /etc/prometheus, or merge them with yours:',
      paths(['prometheus.yml', 'alerts.yaml', prometheusToken]),
    ),
    '',
    `Dashboard: http://${adminAddress(first)}/${login}`,
  ];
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
