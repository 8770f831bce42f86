import { isLoopback, isWildcard } from '../../host/config/address.ts';
import { defaultPorts } from '../../host/config/ports.ts';
import { heartbeatListener, type HeartbeatListener } from './heartbeats.ts';
import { type Line, type Value, comment, line, numberOf } from './lines.ts';
import { type OldBalancer, listed } from './setting.ts';
import { hostPort, serverHost } from './sip-lines.ts';

/**
 * Generates the `instances` section: the networks from which servers may register, and the servers that the Restcomm
 * file lists.
 */
export function serverLines(old: OldBalancer): Line[] {
  const { value: address, from } = serverHost(old);
  const heartbeats = heartbeatListener(old);
  const near = [address, heartbeats?.address.value ?? address]
    .filter((each) => !isLoopback(each) && !isWildcard(each))
    .map(networkOf);
  const sources = { value: ['127.0.0.0/8', '::1', ...new Set(near)], from };
  const isReached = areExtraServersReached(old);
  const extra = extraLines(old);
  const list = [...(isReached ? extra : extra.map(comment)), ...groupLines(old).map(comment)];
  const head = line`  list:`;
  return [
    line`instances:`,
    ...registerLines(sources, heartbeats),
    ...(list.length === 0 ? [] : [isReached && extra.length > 0 ? head : comment(head)]),
    ...list,
  ];
}

function registerLines(sources: Value, heartbeats: HeartbeatListener | undefined): Line[] {
  if (heartbeats === undefined)
    return [line`  register: { from: ${sources} } # networks from which servers may register`];
  const from = heartbeats.port;
  const port = { value: from ? numberOf(from.value) : defaultPorts.heartbeat, from };
  return [
    line`  register:`,
    line`    from: ${sources} # networks from which servers may register`,
    line`    listen: { address: ${heartbeats.address}, port: ${port} } # HTTP heartbeats of the servers`,
  ];
}

/**
 * Returns the /24 or /64 network of the balancer's address, as a guess at where the servers are. The Restcomm balancer
 * accepted registrations from any address, so its configuration names no network.
 */
function networkOf(address: string): string {
  return address.includes(':') ? `${address}/64` : address.replace(/\.\d+$/u, '.0/24');
}

/**
 * Returns whether the servers in `extraServerNodes` can send responses to the peer. They cannot if they run on other
 * hosts and the peer's address for servers is a loopback address.
 */
export function areExtraServersReached(old: OldBalancer): boolean {
  const isHere = isLoopback(serverHost(old).value);
  return !isHere || extraServers(old).every(({ host }) => isLoopback(host));
}

function extraServers(old: OldBalancer): { host: string; port: string }[] {
  return listed(old.get('extraServerNodes')?.value ?? '').map((server) => {
    const [, host = server, port = '5060'] = /^(\[.*\]|[^:]+):(\d+)$/u.exec(server) ?? [];
    return { host, port };
  });
}

/**
 * Converts `extraServerNodes`. Restcomm sent these servers no initial requests except in performance testing mode, so
 * outside that mode they become standby servers.
 */
function extraLines(old: OldBalancer): Line[] {
  const from = old.get('extraServerNodes');
  return extraServers(old).map(({ host, port }, at) => {
    const sip = { value: hostPort(host, port), from };
    return old.isOn('performanceTestingMode')
      ? line`    - { name: ${`extra-${at + 1}`}, sip: ${sip} }`
      : line`    - { name: ${`extra-${at + 1}`}, sip: ${sip}, priority: 9 }`;
  });
}

/** Converts `subclusterMap`, written as `( a, b ) ( c )`. It has no ports, so Restcomm's default of 5080 is assumed. */
function groupLines(old: OldBalancer): Line[] {
  const groups = old.get('subclusterMap')?.value.match(/\([^()]*\)/gu) ?? [];
  const servers = groups.flatMap((group, at) =>
    listed(group.slice(1, -1)).map((host) => ({ host, group: `group-${at + 1}` })),
  );
  return servers.map(({ host, group }, at) => {
    const name = `server-${at + 1}`;
    return line`    - { name: ${name}, sip: ${hostPort(host, '5080')}, group: ${group} }`;
  });
}
