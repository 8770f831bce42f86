import type { ApiBody } from '../../host/admin/index.ts';
import type { Overview } from '../../observability/status/shape.ts';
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
  readonly status: Queried<ApiBody<'Status'>>;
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
    query<ApiBody<'Status'>>(options, '/status'),
    query<Overview>(options, '/overview'),
    query<{ config: Settings }>(options, '/config'),
  ]);
  const isServed = overview.body?.problems !== undefined;
  return { status, overview: isServed ? overview.body : undefined, running: config.body?.config };
}
