import type { Overview } from '../../admin/overview/shape.ts';
import type { PeerStatus } from '../../admin/status.ts';
import { formatHostPort, isLoopback, parseHostPort } from '../../config/address.ts';
import { AdminClient, type AdminOptions } from '../admin-client.ts';
import { cliLimits } from '../limits.ts';
import type { CliOutput } from '../output.ts';
import type { Settings } from './targets.ts';

/** The body of a response of an admin server, or the reason why there is none. */
export interface Queried<Body> {
  readonly body?: Body;
  readonly error: string;
}

export interface OwnPeer {
  readonly status: Queried<PeerStatus>;
  readonly overview: Overview | undefined;
  readonly running: Settings | undefined;
}

/** Returns an output that appends each error line to `lines`, and discards the rest. */
export function errorsInto(lines: string[]): CliOutput {
  return {
    out: () => undefined,
    err: (text) => void lines.push(text.replace(/^sailring: error: /u, '').trim()),
    readStdin: () => Promise.resolve(Buffer.alloc(0)),
  };
}

async function query<Body>(options: AdminOptions, path: string): Promise<Queried<Body>> {
  const errors: string[] = [];
  const client = new AdminClient(options, errorsInto(errors), cliLimits.doctorTimeoutMs);
  const body = (await client.request('GET', path))?.body as Body | undefined;
  const error = errors[0] ?? 'the admin address does not belong to a peer';
  return body === undefined ? { error } : { body, error };
}

export async function queryOwnPeer(options: AdminOptions): Promise<OwnPeer> {
  const [status, overview, config] = await Promise.all([
    query<PeerStatus>(options, '/status'),
    query<Overview>(options, '/overview'),
    query<{ config: Settings }>(options, '/config'),
  ]);
  return { status, overview: overview.body, running: config.body?.config };
}

export interface OtherPeer {
  readonly host: string;
  readonly settings: Settings;
}

/** Queries another peer at the admin port of this one. Returns the reason if its settings cannot be read. */
export async function queryOtherPeer(
  { name, address }: Overview['peers'][number],
  { admin }: Settings,
  options: AdminOptions,
): Promise<OtherPeer | string> {
  const host = parseHostPort(address)?.host ?? address;
  const obstacle = obstacleTo(host, admin, options);
  if (obstacle !== undefined) return obstacle;
  const there = { ...options, admin: `http://${formatHostPort(host, admin.listen.port)}` };
  const config = await query<{ config?: Settings }>(there, '/config');
  const settings = config.body?.config;
  if (settings?.name !== name) return `it cannot be queried at ${there.admin}`;
  return { host, settings };
}

function obstacleTo(
  host: string,
  admin: Settings['admin'],
  options: AdminOptions,
): string | undefined {
  if (isLoopback(admin.listen.address) && !isLoopback(host))
    return 'admin.listen is a loopback address, so other hosts cannot be queried';
  // The token of the default file is sent to other servers only if the user has named that file.
  if (admin.token !== undefined && (options.config ?? options.tokenFile) === undefined)
    return 'pass the configuration file with --config, so that its token is sent to the other peers';
  return undefined;
}
