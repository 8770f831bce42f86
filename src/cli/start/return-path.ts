import { createSocket } from 'node:dgram';
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { isIP, isIPv6 } from 'node:net';
import { isLoopback } from '../../host/config/address.ts';
import { OptionError, type GivenServer } from './server-address.ts';

/** The address for `sip.internal`, and the SIP servers as that address reaches them. */
export interface ReturnPath {
  readonly address: string;
  readonly servers: readonly GivenServer[];
}

/**
 * Finds the address of this host to which SIP servers send their responses and in-dialog requests. That is the source
 * address of the kernel's route to them, and a loopback address if all of them are on loopback.
 *
 * @throws OptionError if a server has no address or route, or if no single address serves all of them
 */
export async function findReturnPath(given: readonly GivenServer[]): Promise<ReturnPath> {
  const found = await Promise.all(given.map(addressesOf));
  const family = found.every((all) => all.some((address) => isIP(address) === 4)) ? 4 : 6;
  const routes = await Promise.all(
    given.map(async (server, at) => {
      const target = found[at]!.find((address) => isIP(address) === family);
      if (target === undefined)
        throw new OptionError(
          server.option,
          'this server has only IPv4, and another has only IPv6',
          'give all SIP servers in one address family',
        );
      // The validation resolves no names, so it would take a name for loopback as another host.
      const host = isLoopback(target) && !isLoopback(server.host) ? target : server.host;
      return { server: { ...server, host }, source: await sourceTowards(target, server) };
    }),
  );
  const [first, ...others] = routes.filter(({ source }) => !isLoopback(source));
  const apart = others.find(({ source }) => source !== first?.source);
  if (first !== undefined && apart !== undefined)
    throw new OptionError(
      apart.server.option,
      `this host reaches the server from ${apart.source}, but ${first.server.host} from ${first.source}`,
      'use a configuration file, and set sip.internal to an address that all SIP servers reach',
    );
  return {
    address: first?.source ?? (family === 4 ? '127.0.0.1' : '::1'),
    servers: routes.map(({ server }) => server),
  };
}

/** @throws OptionError if the server's name does not resolve */
export async function addressesOf({ host, option }: GivenServer): Promise<string[]> {
  try {
    return (await lookup(host, { all: true })).map(({ address }) => address);
  } catch (error) {
    const message = `cannot resolve ${host} (${codeOf(error)})`;
    throw new OptionError(option, message, 'correct the name, or write an IP address');
  }
}

/** Connecting a UDP socket selects a route without sending a packet. */
async function sourceTowards(target: string, { port, option }: GivenServer): Promise<string> {
  const socket = createSocket(isIPv6(target) ? 'udp6' : 'udp4');
  try {
    socket.connect(port, target);
    await once(socket, 'connect');
    return socket.address().address;
  } catch (error) {
    const message = `this host has no route to ${target} (${codeOf(error)})`;
    throw new OptionError(option, message, 'correct the address, or connect to its network');
  } finally {
    socket.close();
  }
}

function codeOf(error: unknown): string {
  return (error as NodeJS.ErrnoException).code ?? String(error);
}
