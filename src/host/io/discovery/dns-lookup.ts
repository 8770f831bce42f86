import { Resolver } from 'node:dns/promises';
import type { Outcome } from './rendezvous.ts';

export type DnsTimes = Readonly<Record<'dnsTimeoutMs' | 'dnsTries' | 'dnsLookMs', number>>;

export interface DnsLookupOptions {
  /** The name servers as `ip:port`. If the list is empty, the system's name servers are used. */
  readonly servers: readonly string[];
  readonly times: DnsTimes;
}

/** The error codes that mean that the name has no such records. They count as an empty result, not as a failure. */
const absent: readonly string[] = ['ENOTFOUND', 'ENODATA'];

/** Runs `query` with a new resolver, and cancels its DNS queries after `dnsLookMs` or when `signal` aborts. */
export async function queryDns<Value>(
  { servers, times }: DnsLookupOptions,
  signal: AbortSignal,
  query: (resolver: Resolver) => Promise<Outcome<Value>>,
): Promise<Outcome<Value>> {
  if (signal.aborted) return { ok: false, fault: 'stopped' };
  // A new resolver rereads the system's list of name servers.
  const resolver = new Resolver({ timeout: times.dnsTimeoutMs, tries: times.dnsTries });
  if (servers.length > 0) resolver.setServers(servers);
  const cancel = (): void => resolver.cancel();
  const deadline = setTimeout(cancel, times.dnsLookMs);
  signal.addEventListener('abort', cancel);
  try {
    return await query(resolver);
  } finally {
    clearTimeout(deadline);
    signal.removeEventListener('abort', cancel);
  }
}

/** Converts the result of a DNS query to an {@link Outcome}. A name without records gives an empty list. */
export async function records<Item>(
  answer: Promise<readonly Item[]>,
): Promise<Outcome<readonly Item[]>> {
  try {
    return { ok: true, value: await answer };
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    // DNS errors have a `code` and a `syscall`. Any other error is a bug and is rethrown.
    if (code === undefined || !('syscall' in (error as object))) throw error;
    return absent.includes(code) ? { ok: true, value: [] } : { ok: false, fault: message };
  }
}
