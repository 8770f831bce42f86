/**
 * The rows of the benchmark, in the order in which they run. A subject stays running from its first row to its last. Its
 * SIP rows come after its web rows, because a peer frees a SIP transaction 32 s later.
 */
import { grpcCalls, http1Requests, http2Requests } from './h2load.ts';
import type { Load } from './load.ts';
import { answeredCalls, bridgedCalls, proxiedCalls, registrations, tlsCalls } from './phones.ts';
import * as the from './subjects.ts';
import type { Subject } from './subjects.ts';
import { counterWrites, fetchesInTurn, sizedPosts, webSocketEchoes } from './web-clients.ts';

export interface Row {
  readonly subject: Subject;
  readonly reference?: Subject;
  /** The highest acceptable ratio to the reference. */
  readonly target?: number;
  /** The highest acceptable ratio to the other checkout. */
  readonly checkoutTarget?: number;
}

/** The subjects of an operation's rows alternate in each round. */
export interface Operation {
  readonly name: string;
  readonly load: Load;
  readonly rows: readonly Row[];
  /** The operations per second. Without a rate, the rows show the cost at saturation. Rows with a rate and no reference show cores. */
  readonly rate?: number;
  /** Whether the rows compare the median latency instead of processor time. */
  readonly isLatency?: boolean;
}

function beside(reference: Subject, ...subjects: readonly Subject[]): readonly Row[] {
  return subjects.map((subject) => ({ subject, reference }));
}

/** Each subject gets all rates right after its warm-up, before it frees the SIP transactions of that warm-up. */
function atRates(
  name: string,
  load: Load,
  rates: readonly number[],
  subjects: readonly Subject[],
): readonly Operation[] {
  return subjects.flatMap((subject) =>
    rates.map((rate) => ({
      name: `${rate.toLocaleString('en-GB')} ${name} a second`,
      load,
      rate,
      rows: [{ subject }],
    })),
  );
}

function overHttp2(name: string, load: Load, target?: number): Operation {
  const subject = the.http2ThroughOne;
  const bare = { subject, reference: the.bareHttp2Proxy, ...(target !== undefined && { target }) };
  return { name, load, rows: [bare, { subject, reference: the.http2Haproxy }] };
}

const inMemory = [the.oneInMemory, the.threeInMemory];

const operations: readonly Operation[] = [
  // Each pair has its own rounds, because V8 discards optimized code in a process that rests for many seconds.
  ...[
    { subject: the.oneInMemory, reference: the.honoWithRedis, target: 1 },
    { subject: the.threeInMemory, reference: the.honoWithRedis, target: 5 },
    { subject: the.oneWithSqlite, reference: the.objectWithSqlite, target: 0.5 },
    { subject: the.threeWithPostgres, reference: the.honoWithPostgres, target: 3 },
  ].map((row) => ({ name: 'Hono write', load: counterWrites, rows: [row] })),
  ...atRates('Hono writes', counterWrites, [200, 1_000], inMemory),
  {
    name: 'Hono write of 16 kB',
    load: sizedPosts('note', 16_000),
    rows: beside(the.honoWithRedis, the.oneInMemory),
  },
  {
    name: 'Latency of ten `context.fetch`',
    load: fetchesInTurn(10),
    isLatency: true,
    rows: [{ subject: the.oneInMemory, reference: the.objectInMemory, target: 1 }],
  },
  {
    name: 'Upload of 1 MiB',
    load: sizedPosts('upload', 1_048_576, 6),
    rows: [{ subject: the.threeInMemory, reference: the.oneInMemory, target: 3 }],
  },
  {
    name: 'WebSocket echo of 100 B',
    load: webSocketEchoes(100),
    rows: beside(the.objectInMemory, the.oneInMemory),
  },
  {
    name: 'WebSocket echo of 64 kB',
    load: webSocketEchoes(64_000),
    rows: beside(the.objectInMemory, the.oneInMemory),
  },
  {
    name: 'Alarm with 100 B',
    load: sizedPosts('alarm', 100),
    rows: beside(the.objectInMemory, the.oneInMemory),
  },
  {
    name: 'Alarm with 16 kB',
    load: sizedPosts('alarm', 16_000),
    rows: beside(the.objectInMemory, the.oneInMemory),
  },
  {
    name: 'REGISTER with a challenge',
    load: registrations,
    rows: [{ subject: the.oneInMemory, reference: the.registrarKamailio, checkoutTarget: 0.6 }],
  },
  {
    name: 'Bridged call',
    load: bridgedCalls,
    rows: [{ subject: the.oneInMemory, reference: the.registrarKamailio, checkoutTarget: 0.6 }],
  },
  {
    name: 'Proxied call over TLS',
    load: tlsCalls(0),
    rows: beside(the.tlsKamailio, the.tlsThroughOne),
  },
  {
    name: 'Proxied call over TLS, 4 kB of SDP',
    load: tlsCalls(60),
    rows: beside(the.tlsKamailio, the.tlsThroughOne),
  },
  {
    name: 'Proxied call over UDP',
    load: proxiedCalls,
    rows: beside(the.udpKamailio, the.udpThroughOne, the.udpThroughTwo),
  },
  ...[
    { subject: the.udpWithScript, reference: the.scriptedKamailio },
    { subject: the.udpWithAsyncScript, reference: the.asyncKamailio },
  ].map((row) => ({ name: 'Scripted call', load: proxiedCalls, rows: [row] })),
  {
    name: 'Scripted HTTP/1.1 request',
    load: http1Requests,
    rows: beside(the.scriptedHaproxy, the.httpWithScript, the.httpWithAsyncScript),
  },
  {
    name: 'HTTP/1.1 request',
    load: http1Requests,
    rows: beside(the.httpHaproxy, the.httpThroughOne, the.httpThroughTwo),
  },
  {
    name: 'HTTP/2 request to an HTTP/1.1 server',
    load: http2Requests(),
    rows: beside(the.httpHaproxy, the.httpThroughOne),
  },
  overHttp2('HTTP/2 request', http2Requests(), 1.25),
  overHttp2('HTTP/2 request for 64 kB', http2Requests(64_000)),
  overHttp2('gRPC call', grpcCalls(20), 1.25),
  overHttp2('gRPC call with 64 kB', grpcCalls(64_000)),
  // Before the bridged calls, these would warm only this checkout. Right after them, they would pay for their clean-up.
  ...atRates('calls', answeredCalls, [100, 300], [...inMemory, the.threeWithRemoteServers]),
  {
    name: 'Scripted call, 300 a second',
    load: answeredCalls,
    rate: 300,
    rows: [
      { subject: the.threeWithScript, reference: the.threeWithRemoteServers, target: 1.3 },
      { subject: the.threeWithAsyncScript, reference: the.threeWithRemoteServers },
    ],
  },
];

/** Returns the text that `--only` searches, such as "Hono write; one peer, memory; Hono, Redis and a replica". */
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
