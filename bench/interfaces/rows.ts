/**
 * The rows of the benchmark, in the order in which they run. A subject stays running from its first row to its last. Its
 * SIP rows come after its web rows, because a peer frees a SIP transaction 32 s later.
 */
import { grpcCalls, http1Requests, http2Requests } from './h2load.ts';
import type { Load } from './load.ts';
import {
  answeredCalls,
  bridgedCalls,
  callsAfterExit,
  callsToSlowServers,
  proxiedCalls,
  registrations,
  tlsCalls,
} from './phones.ts';
import * as the from './subjects.ts';
import type { Subject } from './subjects.ts';
import {
  counterWrites,
  fetchesInTurn,
  proxiedRequests,
  sizedPosts,
  webSocketEchoes,
} from './web-clients.ts';

export interface Row {
  readonly subject: Subject;
  readonly reference?: Subject;
  /** The highest acceptable ratio to the reference. */
  readonly target?: number;
}

/** The subjects of an operation's rows alternate in each round. */
export interface Operation {
  readonly name: string;
  readonly load: Load;
  readonly rows: readonly Row[];
  /** The operations per second. Without a rate, the rows show the cost at saturation. */
  readonly rate?: number;
  /** Whether the rows compare the median latency instead of processor time. */
  readonly isLatency?: boolean;
}

function atRate(rate: number, what: string, load: Load, ...rows: readonly Row[]): Operation {
  return { name: `${rate.toLocaleString('en-GB')} ${what} a second`, load, rate, rows };
}

function saturated(
  name: string,
  load: Load,
  subject: Subject,
  reference: Subject,
  target?: number,
): Operation {
  return { name, load, rows: [{ subject, reference, ...(target !== undefined && { target }) }] };
}

const mainJob = { subject: the.sipToRemoteServers, reference: the.threeKamailios };
const relayedCalls = { subject: the.sipToSidecars, reference: the.threeKamailios };
const requests = [the.httpToRemoteServers, the.httpToSidecars].map((subject) => ({
  subject,
  reference: the.threeHaproxies,
}));
const writesAtOne = { subject: the.oneInMemory, reference: the.honoWithRedis };
const writesAtThree = { subject: the.threeInMemory, reference: the.honoWithRedis };

const operations: readonly Operation[] = [
  atRate(300, 'calls', answeredCalls, { ...mainJob, target: 4 }),
  atRate(100, 'calls', answeredCalls, mainJob),
  atRate(1_000, 'calls', answeredCalls, mainJob),
  atRate(
    300,
    'calls',
    answeredCalls,
    { subject: the.sipWithScript, reference: the.sipToRemoteServers, target: 1.3 },
    { subject: the.sipWithAsyncScript, reference: the.sipToRemoteServers },
  ),
  atRate(300, 'calls', answeredCalls, relayedCalls),
  atRate(100, 'calls', answeredCalls, relayedCalls),
  {
    name: 'Servers overloaded threefold',
    load: callsToSlowServers(20),
    rate: 120,
    rows: [mainJob],
  },
  { name: "A server's process exits", load: callsAfterExit, rate: 100, rows: [mainJob] },

  atRate(1_000, 'HTTP requests', proxiedRequests, ...requests),
  atRate(3_000, 'HTTP requests', proxiedRequests, ...requests),

  // Each pair has its own rounds, because V8 discards optimized code in a process that rests for many seconds.
  ...[writesAtOne, writesAtThree].flatMap((row) => [
    { name: 'Write', load: counterWrites, rows: [row] },
    atRate(200, 'writes', counterWrites, row),
    atRate(1_000, 'writes', counterWrites, row),
  ]),
  atRate(200, 'writes', counterWrites, {
    subject: the.oneWithSqlite,
    reference: the.objectWithSqlite,
  }),
  atRate(200, 'writes', counterWrites, {
    subject: the.threeWithPostgres,
    reference: the.honoWithPostgres,
  }),
  {
    ...saturated(
      'Latency of ten `context.fetch`',
      fetchesInTurn(10),
      the.oneInMemory,
      the.objectInMemory,
      1,
    ),
    isLatency: true,
  },
  saturated('WebSocket echo of 100 B', webSocketEchoes(100), the.oneInMemory, the.objectInMemory),
  saturated('Alarm', sizedPosts('alarm', 100), the.oneInMemory, the.objectInMemory),
  saturated(
    'Upload of 1 MiB',
    sizedPosts('upload', 1_048_576, 6),
    the.threeInMemory,
    the.oneInMemory,
    3,
  ),
  saturated('REGISTER with a challenge', registrations, the.oneInMemory, the.registrarKamailio),
  atRate(100, 'bridged calls', bridgedCalls, { subject: the.oneInMemory, reference: the.asterisk }),
  atRate(300, 'answered calls', answeredCalls, { subject: the.threeInMemory }),
  atRate(100, 'answered calls', answeredCalls, { subject: the.threeInMemory }),

  saturated('Proxied call over UDP', proxiedCalls, the.udpThroughOne, the.udpKamailio),
  saturated('Proxied call over TLS', tlsCalls, the.tlsThroughOne, the.tlsKamailio),
  saturated('Scripted call', proxiedCalls, the.udpWithScript, the.scriptedKamailio),
  saturated('Scripted call', proxiedCalls, the.udpWithAsyncScript, the.asyncKamailio),
  {
    name: 'Scripted HTTP/1.1 request',
    load: http1Requests,
    rows: [the.httpWithScript, the.httpWithAsyncScript].map((subject) => ({
      subject,
      reference: the.scriptedHaproxy,
    })),
  },
  saturated('HTTP/1.1 request', http1Requests, the.httpThroughOne, the.httpHaproxy),
  saturated(
    'HTTP/2 request to an HTTP/1.1 server',
    http2Requests(),
    the.httpThroughOne,
    the.httpHaproxy,
  ),
  {
    name: 'HTTP/2 request',
    load: http2Requests(),
    rows: [
      { subject: the.http2ThroughOne, reference: the.http2Haproxy },
      { subject: the.http2ThroughOne, reference: the.bareHttp2Proxy, target: 1.25 },
    ],
  },
  saturated(
    'HTTP/2 request for 64 kB',
    http2Requests(64_000),
    the.http2ThroughOne,
    the.http2Haproxy,
  ),
  saturated('gRPC call', grpcCalls(20), the.http2ThroughOne, the.http2Haproxy),
  saturated('gRPC call with 64 kB', grpcCalls(64_000), the.http2ThroughOne, the.http2Haproxy),
];

/** Returns the text that `--only` searches, such as "Write; one peer, memory; Hono, Redis and a replica". */
export function rowName({ name }: Operation, { subject, reference }: Row): string {
  return [name, subject.name, reference?.name ?? ''].join('; ').replaceAll('`', '');
}

/** Returns the operations with those rows whose names contain one of the texts, or with all rows if there is no text. */
export function selectOperations(only: readonly string[]): readonly Operation[] {
  const names = operations.flatMap((operation) =>
    operation.rows.map((row) => rowName(operation, row)),
  );
  const unknown = only.find((text) => !names.some((name) => name.includes(text)));
  if (unknown !== undefined)
    throw new Error(`--only "${unknown}" matches no row; choose from:\n${names.join('\n')}`);
  const isSelected = (name: string): boolean =>
    only.length === 0 || only.some((text) => name.includes(text));
  return operations
    .map((operation) => ({
      ...operation,
      rows: operation.rows.filter((row) => isSelected(rowName(operation, row))),
    }))
    .filter(({ rows }) => rows.length > 0);
}
