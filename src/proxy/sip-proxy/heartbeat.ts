import type { Server } from '../../base/server.ts';
import { isPoolName } from '../../base/pool.ts';
import { parseAddress } from '../../base/network.ts';
import { parseSipMessage } from '../../protocol/sip/index.ts';
import { answerRequest } from './local-response.ts';

/** A parsed Restcomm SIP heartbeat, by which a server registers itself, and the response to it. */
export interface Heartbeat {
  /** The server that the heartbeat describes; undefined if the heartbeat names no port or an invalid pool. */
  readonly server: Server | undefined;
  readonly answer: Buffer;
}

const headers: readonly string[] = ['mobicents-heartbeat', 'restcomm-heartbeat'];
const missingPort = 'Without udpPort, tcpPort Or httpPort';
const letterO = 0x4f;
const letterI = 0x49;
const letterF = 0x46;

/**
 * Parses an OPTIONS or INFO with a heartbeat header. Its body lists the server's properties: `ip`, `udpPort`,
 * `tcpPort`, `httpPort`, `jvmRoute`, `version` and `GRACEFUL_SHUTDOWN`. Sailring adds `pool`.
 *
 * @param address the source address of the message
 * @returns undefined for any other message, usually without parsing it
 */
export function heartbeat(message: Buffer, address: string): Heartbeat | undefined {
  const isOptions = message[0] === letterO;
  const isInfo = message[0] === letterI && message[2] === letterF;
  if (!isOptions && !isInfo) return undefined;
  if (!message.includes('eartbeat')) return undefined;
  const parsed = parseSipMessage(message);
  if (!parsed.ok) return undefined;
  const request = parsed.message;
  if (request.method !== 'OPTIONS' && request.method !== 'INFO') return undefined;
  if (headers.every((name) => request.header(name) === undefined)) return undefined;
  const fields = propertiesOf(request.body.toString('latin1'));
  const server = serverOf(fields, address);
  const error = poolOf(fields) === undefined ? 'With Invalid Pool Name' : missingPort;
  const [status, reason] =
    server === undefined ? ([400, `Heartbeat ${error}`] as const) : ([200, 'OK'] as const);
  const answer = answerRequest(request, undefined, { status, reason, cause: 'heartbeat' });
  return { server, answer };
}

/**
 * Builds a server from the properties of a heartbeat. Its name has the same form as that of a server discovered by DNS,
 * so that both methods yield the same instance.
 *
 * @param address the source address of the heartbeat
 * @returns undefined if the properties name no port or an invalid pool
 */
export function serverOf(fields: ReadonlyMap<string, string>, address: string): Server | undefined {
  const host = hostOf(fields.get('ip'), address);
  const [udp, tcp, http] = ['udpPort', 'tcpPort', 'httpPort'].map((name) =>
    portOf(fields.get(name)),
  );
  const port = udp ?? tcp;
  const first = port ?? http;
  const pool = poolOf(fields);
  if (first === undefined || pool === undefined) return undefined;
  const transport = udp === undefined ? 'tcp' : 'udp';
  const version = fields.get('version');
  const isLeaving = [fields.get('GRACEFUL_SHUTDOWN'), fields.get('graceful-shutdown')].includes(
    'true',
  );
  return {
    name: `${host.replaceAll(':', '-')}_${first}`,
    ...(port === undefined ? {} : { sip: { host, port, transport } }),
    ...(http === undefined ? {} : { http: { host, port: http } }),
    ...textOf('jvmRoute', fields.get('jvmRoute'), /^[A-Za-z0-9_-]{1,64}$/),
    weight: 1,
    ...pool,
    // The version becomes the failover group, so that sessions move to a server of the same version.
    ...textOf('group', version === '0' ? undefined : version, /^[A-Za-z0-9._-]{1,16}$/),
    ...(isLeaving ? { status: 'draining' } : {}),
  };
}

/** Returns undefined for an invalid name, because ignoring it would put a tenant's server into the default pool. */
function poolOf(fields: ReadonlyMap<string, string>): Pick<Server, 'pool'> | undefined {
  const pool = fields.get('pool')?.toLowerCase();
  if (pool === undefined) return {};
  return isPoolName(pool) ? { pool } : undefined;
}

/**
 * Returns the server's address. Many servers report a loopback or wildcard address, which the source address replaces.
 */
function hostOf(value: string | undefined, address: string): string {
  const isOpen =
    value === undefined || parseAddress(value) === undefined || /^(?:0\.0\.0\.0|::)$/.test(value);
  return isOpen || (isLocal(value) && !isLocal(address)) ? address : value;
}

function isLocal(address: string): boolean {
  return address === '::1' || address.startsWith('127.');
}

function portOf(value: string | undefined): number | undefined {
  const port = /^\d{1,5}$/.test(value ?? '') ? Number(value) : 0;
  return port > 0 && port < 65_536 ? port : undefined;
}

function textOf(
  name: 'jvmRoute' | 'group',
  value: string | undefined,
  form: RegExp,
): Partial<Server> {
  return value !== undefined && form.test(value) ? { [name]: value } : {};
}

/**
 * Parses Java properties: `name=value`, `name: value` or `name value` on each line, with backslash escapes in values.
 */
function propertiesOf(text: string): ReadonlyMap<string, string> {
  const lines = text
    .split(/[\r\n]+/)
    .map((line) => /^\s*([^\s=:#!]+)\s*[=:]?\s*(.*?)\s*$/.exec(line));
  return new Map(
    lines.flatMap((found) =>
      found === null ? [] : [[found[1]!, found[2]!.replaceAll(/\\(.)/g, '$1')] as const],
    ),
  );
}
