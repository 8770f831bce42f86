import { randomInt } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { connect, isIPv6 } from 'node:net';
import { decodeDnsReply, encodeDnsQuery } from './dns-message.ts';
import type { DnsAnswer, DnsReply, DnsType } from './dns-message.ts';
import { ResolvConfFile, type SystemDns } from './resolv-conf.ts';

export interface DnsServer {
  readonly host: string;
  readonly port: number;
}

export type DnsTransport = 'udp' | 'tcp';

/** Sends a DNS query. The promise rejects if no server responds or if `signal` aborts. */
export type QueryDns = <Type extends DnsType>(
  name: string,
  type: Type,
  signal: AbortSignal,
) => Promise<DnsAnswer<Type>>;

/** The NAPTR records of a name, which may be an empty list, and the time for which they may be cached. */
export type NaptrAnswer = Omit<DnsAnswer<'NAPTR'>, 'alias'>;

/** Queries NAPTR records. The promise rejects if no server responds or if `signal` aborts. */
export type QueryNaptr = (name: string, signal: AbortSignal) => Promise<NaptrAnswer>;

type Wire = <Reply>(
  query: Buffer,
  server: DnsServer,
  read: (bytes: Buffer) => Reply | undefined,
  signal: AbortSignal,
) => Promise<Reply>;

/**
 * Creates a function that queries NAPTR records; see {@link createDnsQuery}.
 *
 * @param servers the name servers, or an empty list to use the system's current ones
 */
export function createNaptrQuery(
  servers: readonly string[],
  stepMs: number,
  system: SystemDns = new ResolvConfFile(),
): QueryNaptr {
  return async (name, signal) => {
    const query = createDnsQuery(servers.length > 0 ? servers : system.current.servers, stepMs);
    const { records, ttlSeconds } = await query(name, 'NAPTR', signal);
    return { records, ttlSeconds };
  };
}

/**
 * Creates a function that queries DNS servers over UDP with EDNS, and over TCP after a truncated response. Node's
 * resolver is not used because it does not report the TTL of most record types, which the caches need. The servers are
 * queried at staggered times, and the first answer wins.
 *
 * @param servers name servers as `host`, `host:port` or `[v6]:port`
 * @param stepMs the time without an answer after which the next server is queried as well
 */
export function createDnsQuery(servers: readonly string[], stepMs: number): QueryDns {
  const parsed = servers.map(parseDnsServer);
  return async (name, type, signal) => {
    signal.throwIfAborted();
    // `AbortSignal.any` is avoided because it leaks an entry on the outer signal for each query.
    const stop = new AbortController();
    const stopped = (): void => stop.abort();
    signal.addEventListener('abort', stopped);
    const attempts = parsed.map(async (server, index) => {
      await delay(index * stepMs, stop.signal);
      return sendQuery(name, type, server, stop.signal);
    });
    try {
      return await Promise.any(attempts);
    } finally {
      signal.removeEventListener('abort', stopped);
      stop.abort();
    }
  };
}

/** Parses `host`, `host:port`, `[v6]`, `[v6]:port` or a bare IPv6 address. The default port is 53. */
export function parseDnsServer(text: string): DnsServer {
  if (isIPv6(text)) return { host: text, port: 53 };
  const parts = /^(?:\[([^\]]+)\]|([^:]+))(?::(\d{1,5}))?$/.exec(text);
  const host = parts?.[1] ?? parts?.[2];
  if (host === undefined)
    throw new Error(`"${text}" is not a valid DNS server; expected host:port`);
  return { host, port: Number(parts?.[3] ?? 53) };
}

/** Queries one server. The promise rejects if the server returns an error or if `signal` aborts. */
export async function sendQuery<Type extends DnsType>(
  name: string,
  type: Type,
  server: DnsServer,
  signal: AbortSignal,
  transport: DnsTransport = 'udp',
): Promise<DnsAnswer<Type>> {
  const exchange = (isTcp: boolean, hasEdns: boolean): Promise<DnsReply<Type>> => {
    // A random id and a random source port protect the query against forged responses (RFC 5452).
    const id = randomInt(0x1_0000);
    const read = (bytes: Buffer): DnsReply<Type> | undefined => {
      const reply = decodeDnsReply(bytes, id, name, type, isTcp);
      return reply.kind === 'foreign' ? undefined : reply;
    };
    signal.throwIfAborted();
    return (isTcp ? overTcp : overUdp)(
      encodeDnsQuery(id, name, type, hasEdns),
      server,
      read,
      signal,
    );
  };
  const isUdp = transport === 'udp';
  let reply = await exchange(!isUdp, isUdp);
  if (reply.kind === 'unsupported' && isUdp) reply = await exchange(false, false);
  if (reply.kind === 'truncated') {
    reply = await exchange(true, false).catch((cause: unknown) => {
      const remedy = 'allow TCP to the name server';
      throw new Error(`the response is too long for UDP, and TCP failed; ${remedy}`, { cause });
    });
  }
  if (reply.kind === 'answer') return reply.answer;
  throw new Error(`${server.host} gave no answer: ${reply.kind}`);
}

const overUdp: Wire = (query, server, read, signal) =>
  new Promise((resolve, reject) => {
    const socket = createSocket({ type: isIPv6(server.host) ? 'udp6' : 'udp4', signal });
    let isOpen = true;
    const close = (): void => {
      if (isOpen) socket.close();
      isOpen = false;
    };
    const failed = (error: Error): void => {
      reject(error);
      close();
    };
    const sent = (error: Error | null): void => {
      if (error !== null) failed(error);
    };
    socket.on('error', failed);
    socket.on('close', () => {
      isOpen = false;
      reject(new Error('closed'));
    });
    socket.on('message', (bytes) => {
      const reply = read(bytes);
      if (reply === undefined) return;
      resolve(reply);
      close();
    });
    // Connect the socket, so that the kernel drops datagrams from other addresses.
    socket.connect(server.port, server.host, (error?: Error) => {
      // Connecting can fail, for example without a route, although Node's types declare no error argument.
      if (error !== undefined) failed(error);
      else socket.send(query, sent);
    });
  });

const overTcp: Wire = (query, server, read, signal) =>
  new Promise((resolve, reject) => {
    const socket = connect({ port: server.port, host: server.host, signal });
    let received = Buffer.alloc(0);
    socket.on('error', reject);
    socket.on('close', () => reject(new Error('closed')));
    socket.on('data', (chunk: Buffer) => {
      received = Buffer.concat([received, chunk]);
      if (received.length < 2 || received.length < 2 + received.readUInt16BE(0)) return;
      const reply = read(received.subarray(2, 2 + received.readUInt16BE(0)));
      if (reply !== undefined) resolve(reply);
      socket.destroy();
    });
    const length = Buffer.alloc(2);
    length.writeUInt16BE(query.length);
    socket.write(Buffer.concat([length, query]));
  });

function delay(delayMs: number, signal: AbortSignal): Promise<void> {
  if (delayMs === 0) return Promise.resolve();
  return new Promise((resolve, reject) => {
    const timer = setTimeout(resolve, delayMs);
    signal.addEventListener('abort', () => {
      clearTimeout(timer);
      reject(new Error('stopped'));
    });
  });
}
