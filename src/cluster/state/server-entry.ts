import { isRecord } from '../../base/is-record.ts';
import { isPoolName } from '../../base/pool.ts';
import type { Server, ServerAddress } from '../../base/server.ts';
import { isWeight } from './instance-flags.ts';
import type { Json, JsonObject } from './json.ts';

/** The cluster state entry of a server that registered itself. */
export interface RegisteredServer {
  readonly server: Omit<Server, 'machine' | 'hasDerivedName'>;
  /**
   * A counter that peers raise periodically while the server is alive. The registration is removed if it stops growing.
   */
  readonly renewal: number;
}

const texts: readonly string[] = ['jvmRoute', 'group', 'heir'];
const counts: readonly string[] = ['priority', 'callsMax'];

/** Returns the value to store for a server. The name is omitted because it is part of the state key. */
export function writeServer({ server, renewal }: RegisteredServer): JsonObject {
  const members = Object.entries(server as object).filter(([name]) => name !== 'name');
  return Object.fromEntries<Json | undefined>([...members, ['renewal', renewal]]);
}

/**
 * Validates a stored {@link RegisteredServer}, or returns undefined if it is invalid. Unknown properties are omitted.
 */
export function readServer(name: string, value: unknown): RegisteredServer | undefined {
  if (!isRecord(value)) return undefined;
  const { weight, renewal, status } = value;
  const sip = readAddress(value['sip']);
  const http = readAddress(value['http']);
  if (sip === undefined && http === undefined) return undefined;
  const transport = readTransport(value['sip']);
  const server = {
    name,
    ...(sip === undefined ? {} : { sip: { ...sip, transport } as const }),
    ...(http === undefined ? {} : { http }),
    weight: isWeight(weight) ? weight : 1,
    ...pick(value, texts, (one) => typeof one === 'string' && /^[A-Za-z0-9._-]{1,64}$/.test(one)),
    ...pick(value, ['pool'], (one) => typeof one === 'string' && isPoolName(one)),
    ...pick(value, counts, (one) => Number.isSafeInteger(one) && (one as number) > 0),
    ...(status === 'draining' ? ({ status } as const) : {}),
  };
  return { server, renewal: Number.isSafeInteger(renewal) ? (renewal as number) : 0 };
}

function readTransport(sip: unknown): 'udp' | 'tcp' | 'tls' {
  const transport = isRecord(sip) ? sip['transport'] : undefined;
  return transport === 'tcp' || transport === 'tls' ? transport : 'udp';
}

function readAddress(value: unknown): ServerAddress | undefined {
  if (!isRecord(value)) return undefined;
  const { host, port } = value;
  if (typeof host !== 'string' || !/^[A-Za-z0-9:._-]{1,253}$/.test(host)) return undefined;
  const isPort = Number.isInteger(port) && (port as number) > 0 && (port as number) < 65_536;
  return isPort ? { host, port: port as number } : undefined;
}

function pick(
  value: Readonly<Record<string, unknown>>,
  names: readonly string[],
  isFit: (one: unknown) => boolean,
): Partial<Server> {
  return Object.fromEntries(
    names.filter((name) => isFit(value[name])).map((name) => [name, value[name]]),
  );
}
