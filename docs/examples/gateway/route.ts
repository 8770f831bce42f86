/*
 * The routing script of a public gateway. It admits calls from the networks of the table `sources`, which other jobs
 * maintain, and sends each call to the servers of its source's group and of the port that it has come to.
 */
import pg from 'pg';
import type { SipDecision, SipScriptRequest } from 'sailring';

// The variables PGHOST, PGUSER, PGPASSWORD and PGDATABASE name the database.
const database = new pg.Pool({ max: 4, connectionTimeoutMillis: 2_000, query_timeout: 2_000 });
// The pool replaces an idle connection that breaks.
database.on('error', () => undefined);

const allowed = { Allow: 'INVITE, ACK, CANCEL, BYE, OPTIONS' };

export async function sip(request: SipScriptRequest): Promise<SipDecision | undefined> {
  if (request.server !== undefined) return undefined;
  if (request.method === 'OPTIONS') return { status: 200, headers: allowed };
  if (request.method !== 'INVITE') return { status: 405, headers: allowed };
  if (request.callee === '' && !request.isEmergency) return { status: 484 };

  const { rows } = await database.query<{ servers: string }>(
    'SELECT servers FROM sources WHERE network >>= $1 ORDER BY masklen(network) DESC LIMIT 1',
    [request.clientHost],
  );
  const [source] = rows;
  if (source === undefined) return { status: 403 };

  return {
    pool: `${source.servers}-${request.listener}`,
    headers: { 'X-Caller': request.caller, 'X-Callee': request.toUser },
  };
}

export const close = (): Promise<void> => database.end();
