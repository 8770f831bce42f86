import { isIP } from 'node:net';
import { formatHostPort } from '../../base/network.ts';
import { isWildcard, parseHostPort } from './address.ts';
import type { Config, ListenAddress, OtherProcess } from './config.ts';
import { processLimits } from './limits.ts';
import { findsOthers } from './sections/discovery.ts';
import type { ReplaceableConfig } from './difference.ts';
import { formatPath } from './problem.ts';
import { socketsConflict, listenAddresses } from './sockets.ts';

/** Returns the name of the instance that a peer or worker process serves. */
export function instanceOf({ name, instance = name }: Pick<Config, 'name' | 'instance'>): string {
  return instance;
}

/**
 * Derives the configuration of one worker process. The first process keeps the peer's name and ports. If the
 * application is an external server, all processes deliver to the instance of the first process. If it is an embedded
 * module, each process is an instance of its own.
 * @param number the number of the process, from 1
 * @param count the total number of processes
 */
export function processConfig(config: Config, number: number, count: number): Config {
  const { name, gossip, link, sip, http, admin, instances, application, processPorts } = config;
  const offset = (number - 1) * processLimits.portStep;
  const forClients = <Listen extends ListenAddress>(listen: Listen): Listen =>
    processPorts === 'shared' ? { ...listen, isShared: true } : withPortOffset(listen, offset);
  const others = othersOf(config, number, count);
  // A worker process that restarts rejoins the cluster through the other worker processes of its peer.
  const siblings = others.slice(0, processLimits.seeds).map((other) => other.gossip);
  const seeds = [...gossip.seeds, ...siblings];
  const allow = gossip.allow.length === 0 ? [] : [...gossip.allow, ...ownAddresses(config)];
  const common = {
    others,
    sip: { ...sip, listeners: sip.listeners.map(forClients) },
    http: { ...http, listeners: http.listeners.map(forClients) },
  };
  if (number === 1) return { ...config, ...common, gossip: { ...gossip, allow, seeds } };
  const internal = {
    ...withPortOffset(sip.internal, offset),
    ...advertiseWithOffset(sip.internal, offset),
  };
  const further: ReplaceableConfig = {
    ...config,
    name: processName(name, number),
    furtherWorker: { number, dataDir: config.dataDir },
    others,
    ...(application.kind === 'upstream' ? { instance: name } : {}),
    gossip: {
      ...gossip,
      listen: withPortOffset(gossip.listen, offset),
      ...advertiseWithOffset(gossip, offset),
      allow,
      seeds,
    },
    link: {
      ...link,
      listen: withPortOffset(link.listen, offset),
      ...advertiseWithOffset(link, offset),
    },
    sip: { ...common.sip, internal },
    http: common.http,
    admin: { ...admin, listen: withPortOffset(admin.listen, offset) },
    instances: { ...instances, register: { from: instances.register.from } },
  };
  // Only the first worker process saves the cluster state to disk. The other processes receive the state by gossip.
  delete further.dataDir;
  return further;
}

/** Returns the reasons why the peer cannot run `count` processes, each with its remedy. */
export function processErrors(config: Config, count: number): string[] {
  if (count === 1) return [];
  const errors: string[] = [];
  const first = listenAddresses(processConfig(config, 1, count));
  for (let number = 2; number <= count; number++) {
    const process = processConfig(config, number, count);
    for (const later of listenAddresses(process)) {
      const { port } = later.listen;
      const where = `${formatPath(later.path)} of ${process.name}`;
      const earlier = first.find((other) => socketsConflict(other, later));
      const isTaken = earlier !== undefined && !(later.listen.isShared && earlier.listen.isShared);
      if (port > 65_535) errors.push(`${where} would need port ${port}: choose a lower one`);
      else if (isTaken) errors.push(portConflict(where, formatPath(earlier.path), port));
    }
  }
  return errors;
}

function portConflict(one: string, other: string, port: number): string {
  return `${one} and ${other} both use port ${port}: each process uses ports ${processLimits.portStep} above those of the previous one, so give one of them another port`;
}

/** Returns the member name of a worker process. Processes are numbered from 1. */
export function processName(peer: string, number: number): string {
  return number === 1 ? peer : `${peer}.${number}`;
}

/** Returns the member names that a peer's worker processes can have, starting with the peer's own name. */
export function possibleProcessNames(peer: string): string[] {
  return Array.from({ length: processLimits.max }, (_, at) => processName(peer, at + 1));
}

function othersOf(config: Config, number: number, count: number): OtherProcess[] {
  const { address, port } = config.admin.listen;
  const loopback = address === '0.0.0.0' ? '127.0.0.1' : '::1';
  const host = isWildcard(address) ? loopback : address;
  return Array.from({ length: count }, (_, at) => at + 1)
    .filter((other) => other !== number)
    .map((other) => {
      const offset = (other - 1) * processLimits.portStep;
      return {
        name: processName(config.name, other),
        admin: formatHostPort(host, port + offset),
        gossip: gossipAddress(config, offset),
      };
    });
}

/**
 * Returns the IP addresses from which this peer's worker processes send gossip to each other. These addresses must be
 * allowed too, because `gossip.allow` may list only the other peers.
 */
function ownAddresses({ gossip }: Config): string[] {
  const { address } = gossip.listen;
  if (!isWildcard(address)) return [address];
  const named = parseHostPort(gossip.advertise ?? '')?.host ?? '';
  return ['127.0.0.1', '::1', ...(isIP(named) === 0 ? [] : [named])];
}

/**
 * Returns whether a starting process has joined its cluster once it is in contact with the member `peer`. Another
 * worker process of the same peer does not count until it has joined itself. The exception is a peer without discovery
 * and without seeds other than its own worker processes.
 * @param hasJoined whether `peer` has itself joined the cluster
 */
export function leadsToCluster(
  { name, others = [], gossip }: Pick<Config, 'name' | 'others' | 'gossip'>,
  peer: string,
  hasJoined: boolean,
): boolean {
  if (peer === name) return false;
  if (hasJoined || !others.some((other) => other.name === peer)) return true;
  return !seeksOtherPeers({ others, gossip });
}

/** Whether a process has discovery, or seeds besides the other worker processes of its peer. */
export function seeksOtherPeers({
  others = [],
  gossip,
}: Pick<Config, 'others' | 'gossip'>): boolean {
  const isSibling = (seed: string): boolean => others.some((other) => other.gossip === seed);
  return !gossip.seeds.every(isSibling) || findsOthers(gossip.discovery);
}

/** Returns whether other worker processes listen on the same client ports. */
export function sharesPorts({ sip, http }: Config): boolean {
  return [...sip.listeners, ...http.listeners].some(({ isShared }) => isShared === true);
}

/** Adds an offset to a port. Port 0 stays 0, because it selects any free port. */
function withPortOffset<Listen extends ListenAddress>(listen: Listen, offset: number): Listen {
  return { ...listen, port: listen.port === 0 ? 0 : listen.port + offset };
}

function advertiseWithOffset(
  { advertise }: { advertise?: string },
  offset: number,
): { advertise?: string } {
  const named = parseHostPort(advertise ?? '');
  return named === undefined ? {} : { advertise: formatHostPort(named.host, named.port + offset) };
}

/** Returns the gossip address of the worker process whose ports are `offset` above the configured ones. */
function gossipAddress({ gossip }: Config, offset: number): string {
  const { listen, advertise } = gossip;
  const address = isWildcard(listen.address) ? '127.0.0.1' : listen.address;
  const { host, port } = parseHostPort(advertise ?? '') ?? { host: address, port: listen.port };
  return formatHostPort(host, port + offset);
}
