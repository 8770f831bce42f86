import { existsSync } from 'node:fs';
import { isIP } from 'node:net';
import { join, relative } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { networksOverlap } from '../../base/network.ts';
import { isLoopback, parseHostPort } from '../../host/config/address.ts';
import { possibleProcessNames, processErrors } from '../../host/config/index.ts';
import { hostDeployFiles, inputFiles } from './deploy-files.ts';
import { clientPorts } from './front-end-files.ts';
import { isNameTaken, localLogs } from './linked-logs.ts';
import { dataDirLine, hostFiles } from './peer-yaml.ts';
import { floatingAddresses, isRemote } from './set-up.ts';
import { audioAddressKey, lacksAudioAddress } from './settings-audio.ts';
import { isStandIn, unitFolders, type ResolvedHost, type Site } from './site.ts';
import { isHidden, isInside, writtenFolders } from './unit.ts';

/* Finds the settings of a host that the other generated files cannot follow. Each text continues "the configuration …". */

/** Returns the reasons why a host would not work as configured. */
export function conflicts(host: ResolvedHost, site: Site): string[] {
  return [
    ...processErrors(host.config, host.processes.length).map((text) => `has an error: ${text}`),
    ...nameConflicts(host, site),
    ...gossipConflicts(host, site),
    ...(isRemote(host) ? [...adminConflicts(host, site), ...sandboxConflicts(host)] : []),
    ...frontEndConflicts(host, site),
  ];
}

/** Returns what the operator has to complete by hand. */
export function gaps(host: ResolvedHost, site: Site, folder: string): string[] {
  const { processes, processPorts, admin } = host.config;
  const supplied = hostDeployFiles(host, site);
  const own = Object.values<string>(hostFiles).filter(
    (name) => !inputFiles.includes(name) || supplied.has(name),
  );
  const missing = host.readPaths
    .filter((path) => isInside(path, unitFolders.configuration))
    .map((path) => relative(unitFolders.configuration, path))
    .filter(
      (name) => !own.includes(name) && !supplied.has(name) && !existsSync(join(folder, name)),
    );
  const hasPlainSprayer = site.setUp.frontEnd !== 'haproxy' || processes === 'auto';
  const hasSprayer = site.setUp.frontEnd !== undefined || site.setUp.floating !== undefined;
  return [
    missing.length > 0 &&
      `names ${[...new Set(missing)].join(', ')}, which init does not write; copy each file into the host's folder`,
    processes === 'auto' &&
      'has "processes: auto", so prometheus.yml lists only the first worker process; set a number to scrape all',
    processes !== 1 &&
      processPorts === 'own' &&
      hasSprayer &&
      hasPlainSprayer &&
      'has "processPorts: own", so the generated files send all traffic to the first worker process; remove that key',
    admin.token !== undefined &&
      (admin.readToken === undefined || isStandIn(admin.readToken)) &&
      'has no admin.readToken that init can read, so Prometheus will get 401; set that key, and write its value to sailring-token',
    audioGap(host, site),
    publicPortGap(host, site),
    directReturnGap(host, site),
  ].filter((text) => text !== false);
}

function audioGap(host: ResolvedHost, { inputs }: Site): string | false {
  return (
    lacksAudioAddress(inputs.settings, host) &&
    `has the default address for audio, because ${audioAddressKey} in the settings does not name ${host.name}; add its address there`
  );
}

function publicPortGap({ config: { sip } }: ResolvedHost, { setUp }: Site): string | false {
  const port = parseHostPort(sip.publicAddress ?? '')?.port;
  return (
    setUp.floating !== undefined &&
    port !== undefined &&
    sip.listeners.length > 0 &&
    sip.listeners.every((listener) => listener.port !== port) &&
    `has no SIP listener on the public port ${port}; forward that port to ${sip.listeners[0]!.port}, or change sip.listeners`
  );
}

function directReturnGap({ address, config }: ResolvedHost, { setUp }: Site): string | false {
  const virtual = parseHostPort(setUp.publicAddress ?? '')?.host ?? address;
  return (
    setUp.frontEnd !== undefined &&
    virtual !== address &&
    [...config.sip.listeners, ...config.http.listeners].some((it) => it.address === virtual) &&
    `listens on ${virtual}, but the files for ${setUp.frontEnd} send traffic to each host's own address; do not use them with direct server return`
  );
}

function nameConflicts({ name, config: { processes } }: ResolvedHost, { hosts }: Site): string[] {
  const names = possibleProcessNames(name).slice(1, processes === 'auto' ? undefined : processes);
  return hosts
    .filter((other) => names.includes(other.name))
    .map(
      (other) =>
        `has a worker process with the name of the host ${other.name}; rename that host, or lower "processes"`,
    );
}

function gossipConflicts({ name, config: { gossip } }: ResolvedHost, { hosts }: Site): string[] {
  const others = hosts.filter((other) => other.name !== name);
  if (others.length > 0 && gossip.listen.port === 0)
    return ['has gossip.listen.port 0, which the seeds cannot name; set a fixed port'];
  const excluded = others
    .map(({ address }) => address)
    .filter((address) => isIP(address) !== 0)
    .filter((address) => !gossip.allow.some((network) => networksOverlap(network, address)));
  if (gossip.allow.length === 0 || excluded.length === 0) return [];
  return [`does not accept gossip from ${excluded.join(', ')}; add each address to gossip.allow`];
}

function adminConflicts({ config: { admin } }: ResolvedHost, { setUp }: Site): string[] {
  if (admin.listen.port === 0)
    return [
      'has admin.listen.port 0, where "systemctl reload" and the health checks cannot find the peer; set a fixed port',
    ];
  const isLocal = isLoopback(admin.listen.address);
  const isLocalEnough = floatingAddresses(setUp).length > 0 && admin.token !== undefined;
  if (!isLocal || setUp.isAdminOpen !== true) return [];
  if (isLocalEnough && setUp.frontEnd === undefined) return [];
  return [
    'has its admin server on loopback, where Prometheus and health checks cannot reach it; set admin.listen, admin.token and admin.readToken, or add --overwrite to regenerate the file',
  ];
}

function sandboxConflicts(host: ResolvedHost): string[] {
  const unwritable = writtenFolders(host.config).filter(({ canOpen }) => !canOpen);
  return [
    ...unwritable.map(({ key, folder }) =>
      key === 'dataDir'
        ? `has a dataDir that the systemd unit cannot write to; to use the unit, write "${dataDirLine(host).text.split(' #')[0]}"`
        : `has ${key} in ${folder}, which the systemd unit cannot write to; use a path in ${unitFolders.logs}`,
    ),
    ...localLogs(host.config)
      .filter((log) => isNameTaken(log, host))
      .map(
        ({ key, name }) =>
          `writes ${key} to ${name}, which is one of the host's own files; choose another name`,
      ),
    ...[...new Set(host.readPaths.filter(isHidden))].map(
      (path) =>
        `names ${path}, which the systemd unit hides from the peer; copy the file into the host's folder, and name it without a path`,
    ),
  ];
}

function frontEndConflicts(host: ResolvedHost, { setUp: { frontEnd }, hosts }: Site): string[] {
  if (frontEnd === undefined) return [];
  const [first] = hosts as [ResolvedHost];
  const ports = clientPorts(host.config);
  const needsOneAdminPort = frontEnd !== 'haproxy';
  return [
    !isDeepStrictEqual(ports, clientPorts(first.config)) &&
      `has other listeners than ${first.name}, whose ports ${frontEnd} uses for all hosts; give all hosts the same listeners`,
    needsOneAdminPort &&
      host.config.admin.listen.port !== first.config.admin.listen.port &&
      `has another admin port than ${first.name}, whose port the health script uses for all hosts; use one port`,
    frontEnd === 'nftables' &&
      ports.some(({ hasProxyProtocol }) => hasProxyProtocol) &&
      'has a listener with proxyProtocol, which nftables does not send; remove that key, because nftables keeps the addresses of the clients',
  ].filter((text) => text !== false);
}
