import { getServers } from 'node:dns';
import { readFileSync } from 'node:fs';
import { isIP } from 'node:net';
import { hostname } from 'node:os';
import { systemClock } from '../system-clock.ts';
import { parseHostPort } from '../../config/address.ts';
import { resolvConfLimits } from './limits.ts';
import { parseDnsName } from './dns-name.ts';

/** The system's resolver configuration; see resolv.conf(5). */
export interface ResolvConf {
  /** The name servers as `ip`, `ip:port` or `[v6]:port`. */
  readonly servers: readonly string[];
  /** The search domains, in the order in which they are tried. */
  readonly search: readonly string[];
  /**
   * A name with fewer dots than this is tried with the search domains first. Any other name is tried unchanged first.
   */
  readonly ndots: number;
}

/** Provides the system's current resolver configuration. */
export interface SystemDns {
  readonly current: ResolvConf;
}

/** @param host this machine's host name, whose domain is the default search domain */
export function parseResolvConf(text: string, host: string): ResolvConf {
  const servers: string[] = [];
  let search = [host.split('.').slice(1).join('.')];
  let ndots = 1;
  for (const line of text.split('\n')) {
    const [key = '', ...values] = line
      .replace(/[#;].*$/, '')
      .trim()
      .split(/\s+/);
    // The last `domain` or `search` line wins.
    if (key === 'search' || key === 'domain') search = values;
    else if (key === 'nameserver') servers.push(...values.slice(0, 1).filter(isServer));
    else if (key === 'options') ndots = ndotsIn(values) ?? ndots;
  }
  return {
    servers: servers.slice(0, resolvConfLimits.serversMax),
    search: search
      .flatMap((domain) => parseDnsName(domain) ?? [])
      .slice(0, resolvConfLimits.searchDomainsMax),
    ndots: Math.min(ndots, resolvConfLimits.ndotsMax),
  };
}

function isServer(text: string): boolean {
  return isIP(parseHostPort(text)?.host ?? text) !== 0;
}

function ndotsIn(options: readonly string[]): number | undefined {
  const found = options.findLast((option) => /^ndots:\d+$/.test(option));
  return found === undefined ? undefined : Number(found.slice('ndots:'.length));
}

/** Returns the names to try for a host, in order. A host with a trailing dot is fully qualified. */
export function namesToTry(host: string, { search, ndots }: ResolvConf): readonly string[] {
  if (search.length === 0 || host.endsWith('.')) return [host];
  const completed = search.map((domain) => `${host}.${domain}`);
  const dots = host.split('.').length - 1;
  return dots < ndots ? [...completed, host] : [host, ...completed];
}

/**
 * Reads the system's resolv.conf on demand, at most once per `refreshMs`, because DHCP clients and container runtimes
 * rewrite the file while a peer runs.
 */
export class ResolvConfFile implements SystemDns {
  readonly #now: () => number;
  readonly #path: string;
  #known: ResolvConf = { servers: getServers(), search: [], ndots: 1 };
  #confirmationDueMs = -Infinity;

  /** @param now returns monotonic time in ms */
  constructor(now: () => number = systemClock.now, path = '/etc/resolv.conf') {
    this.#now = now;
    this.#path = path;
  }

  get current(): ResolvConf {
    const nowMs = this.#now();
    if (nowMs < this.#confirmationDueMs) return this.#known;
    this.#confirmationDueMs = nowMs + resolvConfLimits.refreshMs;
    const read = this.#read();
    // Keep the previous configuration if the file is missing or empty, as it can be while it is rewritten.
    if (read !== undefined && read.servers.length > 0) this.#known = read;
    return this.#known;
  }

  #read(): ResolvConf | undefined {
    try {
      return parseResolvConf(readFileSync(this.#path, 'utf8'), hostname());
    } catch {
      return undefined;
    }
  }
}
