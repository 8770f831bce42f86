import { Counters } from '../../base/counters.ts';
import { defaultPool } from '../../base/pool.ts';
import { digestInPool } from '../../protocol/ring/pool-digest.ts';
import { poolOf, routingKeyOf, rulesFor } from './evaluate.ts';
import { readRequestArgument } from '../explain/request-argument.ts';
import { enumLimits } from '../../host/io/dns/limits.ts';
import { formatRuleError, formatRuleWarning, unresolvedNumbers } from '../../protocol/dcr/index.ts';
import type { KeyResult, Rules, Trace, TraceStep } from '../../protocol/dcr/index.ts';
import { createNaptrQuery, EnumResolver, enumClock } from '../../host/io/dns/index.ts';
import { loadRules } from '../../host/io/rules/index.ts';
import { digestOf, KeyDeriver } from '../../cluster/routing/routing-key.ts';
import { uriReader } from '../../cluster/routing/rule-subjects.ts';
import { formatExplanation, type Explanation } from './explanation.ts';
import type { CliOutput } from '../output.ts';
import { readRequest, titleOf, type ExplainedRequest } from '../explain/request-file.ts';

export interface ExplainOptions {
  /** Whether to print one JSON object instead of text. */
  readonly json?: boolean;
  readonly mergeSimilarKeys?: boolean;
  /**
   * The client's `host:port`. It is needed by rules that read `client.host`, and to derive the routing key of an HTTP
   * request that matches no rule.
   */
  readonly remote?: string;
  /** The name of the listener at which the request arrives. */
  readonly listener?: string;
  /** The ENUM zone. Without it, telephone numbers are not resolved. */
  readonly enumSuffix?: string;
  /** A comma-separated list of DNS servers as `host:port`. The default is the system's resolvers. */
  readonly enumServers?: string;
}

/** The largest number of consecutive ENUM lookups for one request. */
const lookupsMax = 64;

/**
 * Runs `sailring dcr explain FILE MESSAGE`, which prints how the rules evaluate a SIP or HTTP request, and the
 * resulting pool and routing key, with the key's source and digest.
 *
 * @param messageFile a file name, a URL, a SIP URI, or `-` for standard input
 * @returns the exit code: 1 if the rules or the request cannot be read, or else 0
 */
export async function dcrExplain(
  file: string,
  messageFile: string,
  options: ExplainOptions,
  out: CliOutput,
): Promise<number> {
  const resolver = createResolver(options);
  const faults: string[] = [];
  const tools = { uris: uriReader, numbers: resolver ?? unresolvedNumbers };
  const loaded = await loadRules(file, tools, ({ text }) => faults.push(text));
  if (!loaded.ok) {
    for (const error of loaded.errors) out.err(`${formatRuleError(error)}\n`);
    return 1;
  }
  for (const warning of loaded.warnings) out.err(`${formatRuleWarning(warning)}\n`);
  let bytes: Buffer;
  try {
    bytes = await readRequestArgument(messageFile, out);
  } catch (error) {
    const reason = error instanceof Error ? error.message : 'unknown error';
    const advice =
      'name a file with a SIP or HTTP request, or write an address such as sip:42@example.com or https://example.com/rooms/42';
    out.err(`${messageFile}: error: cannot be read: ${reason}; ${advice}\n`);
    return 1;
  }
  const read = readRequest(bytes, {
    clientHost: addressOf(options.remote)?.host,
    listener: options.listener,
  });
  if (!read.ok) {
    out.err(`${messageFile}: error: ${read.fault}\n`);
    return 1;
  }
  const { request } = read;
  const rules = rulesFor(loaded.rules, options);
  const evaluated = await evaluate((trace) => routingKeyOf(rules, request, trace), resolver);
  const pool = await evaluate((trace) => poolOf(rules, request, trace), resolver);
  for (const fault of faults) out.err(`${file}: plug-in error: ${fault}\n`);
  const explanation = withPool(explain(file, rules, request, evaluated, options.remote), pool);
  out.out(
    options.json === true ? `${JSON.stringify(explanation)}\n` : formatExplanation(explanation),
  );
  return 0;
}

function createResolver(options: ExplainOptions): EnumResolver | undefined {
  if (options.enumSuffix === undefined) return undefined;
  const servers = options.enumServers?.split(',').map((server) => server.trim()) ?? [];
  const count = Math.max(1, servers.length);
  return new EnumResolver({
    query: createNaptrQuery(servers, enumLimits.timeoutMs / count),
    clock: enumClock,
    counters: new Counters(),
    suffix: options.enumSuffix,
  });
}

interface Evaluated {
  readonly key: string | null;
  readonly steps: readonly TraceStep[];
}

async function evaluate(
  run: (trace: Trace) => KeyResult,
  resolver: EnumResolver | undefined,
): Promise<Evaluated> {
  for (let lookups = 0; lookups <= lookupsMax; lookups += 1) {
    const steps: TraceStep[] = [];
    const key = run((step) => steps.push(step));
    if (key === null || typeof key === 'string') return { key, steps };
    await resolver?.whenKnown(key.number);
  }
  return { key: null, steps: [] };
}

/** Adds the pool to an explanation. The digest then names the pool, as it does in stamps and traces. */
function withPool(explanation: Explanation, { key: name, steps }: Evaluated): Explanation {
  if (steps.length === 0) return explanation;
  const pool = name ?? defaultPool;
  const { digest } = explanation;
  return {
    ...explanation,
    pool,
    poolSteps: steps,
    digest: digest === null ? null : digestInPool(digest, pool),
  };
}

function explain(
  file: string,
  rules: Rules,
  request: ExplainedRequest,
  { key, steps }: Evaluated,
  remote: string | undefined,
): Explanation {
  const described = {
    rules: file,
    protocol: request.kind,
    request: titleOf(request),
    steps,
    key,
    isInDialog: request.kind === 'sip' && request.isInDialog,
  };
  if (key === null) return { ...described, ...fallback(request, remote) };
  if (rules.kind === 'plugin') return { ...described, source: 'plugin', digest: digestOf(key) };
  // Rule evaluation stops at the element that yields the routing key, so that element is the last step of the trace.
  const line = steps.at(-1)?.line ?? 0;
  return { ...described, source: 'rule', line, digest: digestOf(key) };
}

function fallback(
  request: ExplainedRequest,
  remote: string | undefined,
): Pick<Explanation, 'source' | 'digest'> {
  const deriver = new KeyDeriver(undefined);
  if (request.kind === 'sip') {
    const key = deriver.sip(request.subject, request.callId);
    return { source: 'fallback', digest: key.kind === 'key' ? key.digest : null };
  }
  const client = addressOf(remote);
  if (client === undefined) return { source: 'fallback', digest: null };
  const key = deriver.http(request.subject, client.host, client.port);
  return { source: 'fallback', digest: key.kind === 'key' ? key.digest : null };
}

function addressOf(
  remote: string | undefined,
): { readonly host: string; readonly port: number } | undefined {
  const colon = remote?.lastIndexOf(':') ?? -1;
  if (remote === undefined || colon === -1) return undefined;
  const host = remote.slice(0, colon).replace(/^\[|\]$/g, '');
  return { host, port: Number(remote.slice(colon + 1)) };
}
