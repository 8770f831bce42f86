import { isIP } from 'node:net';
import { networkInterfaces } from 'node:os';
import { InvalidArgumentError, type Command } from 'commander';
import { formatHostPort } from '../../base/network.ts';
import { isLoopback, isWildcard } from '../../host/config/address.ts';
import { printError, type CliOutput, type Done } from '../output.ts';

interface SprayOptions {
  readonly address: string;
  readonly sipPort: number;
  readonly httpPort: number;
  readonly proxyProtocol?: boolean;
}

/** Adds `sailring spray`, which runs the built-in sprayer in front of peers that run elsewhere. */
export function addSpray(program: Command, out: CliOutput, done: Done): void {
  program
    .command('spray')
    .summary('run a layer-4 load balancer in front of peers')
    .description(
      'Distributes UDP clients, SIP connections and HTTP connections round robin over the peers that accept TCP connections on their SIP port. The peers see the address of this sprayer instead of the addresses of clients, except on connections with --proxy-protocol.',
    )
    .argument('<peers...>', 'IP addresses of the peers', (text, earlier: string[] | undefined) => [
      ...(earlier ?? []),
      ipAddress(text),
    ])
    .option('--address <ip>', 'address to listen on', ipAddress, '127.0.0.1')
    .option('--sip-port <port>', 'SIP port of the sprayer and of the peers', port, 5060)
    .option('--http-port <port>', 'HTTP port of the sprayer and of the peers', port, 8080)
    .option(
      '--proxy-protocol',
      'name each TCP client to the peers, whose listeners need proxyProtocol',
    )
    .addHelpText('after', '\nExample:\n  sailring spray --address 0.0.0.0 172.28.0.11 172.28.0.12')
    .action(async (peers: string[], options: SprayOptions) => {
      done(await spray(peers, options, out));
    });
}

/** Runs the sprayer until SIGTERM or SIGINT, and returns the exit code. */
async function spray(
  peers: readonly string[],
  { address, sipPort, httpPort, proxyProtocol = false }: SprayOptions,
  out: CliOutput,
): Promise<number> {
  const conflict = addressConflict(peers, address);
  if (conflict !== undefined) {
    printError(out, conflict);
    return 1;
  }
  const { Sprayer } = await import('../../host/io/sprayer/sprayer.ts');
  const { Counters } = await import('../../base/counters.ts');
  const sprayer = new Sprayer({
    // A retransmission must reach the peer that has the transaction, or that peer waits for it when it stops.
    mode: 'flow',
    sip: { address, port: sipPort },
    http: { address, port: httpPort },
    peers: peers.map((peer) => ({
      sip: formatHostPort(peer, sipPort),
      http: formatHostPort(peer, httpPort),
    })),
    counters: new Counters(),
    sendsProxyHeader: proxyProtocol,
  });
  try {
    const { sip, http } = await sprayer.start();
    out.out(`sprayer ready: SIP on ${sip.udp}, HTTP on ${http}, peers ${peers.join(' ')}\n`);
  } catch (error) {
    const remedy = 'free the port, or change --address, --sip-port or --http-port';
    printError(out, `the sprayer cannot listen (${(error as Error).message}); ${remedy}`);
    return 1;
  }
  await new Promise((resolve) => process.once('SIGTERM', resolve).once('SIGINT', resolve));
  await sprayer.stop();
  return 0;
}

/** Returns why the sprayer cannot serve these peers from this address, or undefined if it can. */
function addressConflict(peers: readonly string[], address: string): string | undefined {
  const own = peers.find((peer) => peer === address || (isWildcard(address) && isLocal(peer)));
  if (own !== undefined)
    return `the sprayer would forward to itself at ${own}; set --address to an address that no peer has`;
  if (new Set(peers.map((peer) => isIP(peer))).size > 1)
    return 'the peers have both IPv4 and IPv6 addresses; list addresses of one family';
  return undefined;
}

function isLocal(ip: string): boolean {
  const interfaces = Object.values(networkInterfaces()).flat();
  return isLoopback(ip) || interfaces.some((one) => one?.address === ip);
}

function ipAddress(text: string): string {
  if (isIP(text) !== 0) return text;
  throw new InvalidArgumentError('Write an IP address without a port, such as 172.28.0.11.');
}

function port(text: string): number {
  if (/^[1-9]\d*$/u.test(text) && Number(text) <= 65_535) return Number(text);
  throw new InvalidArgumentError('Write a port from 1 to 65535.');
}
