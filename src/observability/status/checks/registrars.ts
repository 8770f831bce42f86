import type { Counters } from '../../../base/counters.ts';
import type { InstanceStats } from '../../../base/response-stats.ts';
import type { Recorder } from '../check.ts';
import { statusText } from '../judge-traffic.ts';
import { overviewLimits } from '../limits.ts';
import type { Load } from '../reports.ts';
import type { Finding } from '../words.ts';

/*
 * Finds a SIP server that rejects all phones, for example because its access list lacks the address of a peer. Its health
 * check passes, because any response to OPTIONS shows that a server is alive (RFC 3261 section 11.2), and its phones
 * make no calls that could fail. Rejections alone prove nothing, because scanners and wrong passwords cause them at
 * every server, so a server is compared with the other servers of its pool, and with its own earlier responses.
 * The result is a state of the instance, so `instances.ts` runs this check.
 */

declare module '../report.ts' {
  interface PeerReport {
    readonly registers?: readonly RegisterReport[];
  }
}

const registerLimits = {
  /** The number of rejected REGISTERs from which a server without registered phones counts as rejecting all of them. */
  rejectedRegistersMin: 3,
} as const;

/** The recent results of the REGISTER requests that entered at one process and went to one instance. */
export interface RegisterReport {
  readonly instance: string;
  /** The time since the last accepted REGISTER; omitted if there was none within `overviewLimits.longWindowMs`. */
  readonly acceptedAgeMs?: number;
  /** The rejections since then. */
  readonly rejections: readonly (readonly [ageMs: number, status: number, count: number])[];
  /** The hashes of the last two users who sent a REGISTER; omitted if there are no rejections. */
  readonly users?: readonly (readonly [ageMs: number, user: string])[];
}

interface Results {
  acceptedAtMs: number | undefined;
  rejections: { readonly atMs: number; readonly status: number; readonly count: number }[];
}

/** The key under which all 2xx responses are counted. */
const accepted = 200;

/**
 * A phone repeats its REGISTER after a challenge or after 423 Interval Too Brief (RFC 3261 sections 22.2 and 10.2.8).
 * Statuses from 500 on count as failures of the server instead.
 */
function isRejection(status: number): boolean {
  return status >= 400 && status < 500 && ![401, 407, 423].includes(status);
}

/** Records when each instance last accepted a REGISTER, and how many it has rejected since. */
export class RegisterLog implements Recorder {
  readonly #counters: Counters;
  /** The counts by status at the last reading. */
  readonly #read = new WeakMap<InstanceStats, ReadonlyMap<number, number>>();
  #instances: ReadonlyMap<string, InstanceStats> = new Map();
  readonly #results = new Map<string, Results>();

  constructor(counters: Counters) {
    this.#counters = counters;
  }

  sample(nowMs: number): void {
    this.#instances = this.#counters.requests.all(nowMs);
    for (const [instance, stats] of this.#instances) {
      const { counts, rejections = [] } = stats.of('sip', 'REGISTER');
      const before = this.#read.get(stats);
      // Acceptances come last, because the order within a reading is unknown and they must outweigh its rejections.
      const after = new Map([...rejections, [accepted, counts[2]!]]);
      this.#read.set(stats, after);
      for (const [status, total] of after)
        this.#add(instance, status, total - (before?.get(status) ?? 0), nowMs);
    }
    this.#expire(nowMs - overviewLimits.longWindowMs);
  }

  report(nowMs: number): { registers: RegisterReport[] } {
    this.sample(nowMs);
    const age = (atMs: number): number => Math.round(nowMs - atMs);
    const usersAt = (instance: string): NonNullable<RegisterReport['users']> =>
      this.#instances.get(instance)?.registrants.map(([user, atMs]) => [age(atMs), user]) ?? [];
    const registers = Array.from(this.#results, ([instance, { acceptedAtMs, rejections }]) => ({
      instance,
      ...(acceptedAtMs === undefined ? {} : { acceptedAgeMs: age(acceptedAtMs) }),
      rejections: rejections.map(({ atMs, status, count }) => [age(atMs), status, count] as const),
      ...(rejections.length > 0 && { users: usersAt(instance) }),
    }));
    return { registers };
  }

  #add(instance: string, status: number, count: number, atMs: number): void {
    if (count <= 0) return;
    if (status === accepted) {
      this.#results.set(instance, { acceptedAtMs: atMs, rejections: [] });
    } else if (isRejection(status)) {
      const results = this.#results.get(instance) ?? { acceptedAtMs: undefined, rejections: [] };
      results.rejections.push({ atMs, status, count });
      this.#results.set(instance, results);
    }
  }

  #expire(beforeMs: number): void {
    for (const [instance, results] of this.#results) {
      results.rejections = results.rejections.filter(({ atMs }) => atMs >= beforeMs);
      if ((results.acceptedAtMs ?? -Infinity) >= beforeMs) continue;
      results.acceptedAtMs = undefined;
      if (results.rejections.length === 0) this.#results.delete(instance);
    }
  }
}

export interface Registrar {
  readonly load: Load;
  /** The number of its registered phones; 0 if unknown. */
  readonly phones: number;
}

const forbidden = 403;

/** The servers of a pool that accept each kind of request. They are found once, because every server is compared with them. */
export interface Accepting {
  readonly phones: readonly Registrar[];
  readonly probes: readonly Registrar[];
}

export function acceptingAmong(pool: readonly Registrar[]): Accepting {
  return { phones: pool.filter(acceptsPhones), probes: pool.filter(acceptsProbes) };
}

export function rejectionFinding(
  server: Registrar,
  accepting: Accepting,
): Finding<'failing'> | undefined {
  const causes = [
    registerCause(server, hasOther(accepting.phones, server)),
    probeCause(server, hasOther(accepting.probes, server)),
  ].filter((cause) => cause !== undefined);
  if (causes.length === 0) return undefined;
  const contrast = hasTurned(server)
    ? 'although it used to accept them'
    : 'unlike the other servers';
  return {
    state: 'failing',
    severity: causes.length === 1 ? 'warning' : 'critical',
    cause: `its SIP server rejects ${causes.join(' and ')}, ${contrast}`,
    advice:
      'Check that its access list has the addresses of all peers, and that it knows the same users.',
  };
}

function hasOther(servers: readonly Registrar[], { load }: Registrar): boolean {
  return servers.some((it) => it.load !== load);
}

/** Some servers respond to a wrong password with 403, so the rejections of a single user prove nothing. */
function rejectsPhones(server: Registrar): boolean {
  const { count, userCount } = rejectedRegisters(server.load);
  const { rejectedRegistersMin } = registerLimits;
  const { judgedRequestsMin } = overviewLimits;
  if (probeStatus(server) === forbidden) return count >= rejectedRegistersMin;
  return userCount > 1 && count >= (server.phones === 0 ? rejectedRegistersMin : judgedRequestsMin);
}

function registerCause(server: Registrar, doOthersAccept: boolean): string | undefined {
  if (!rejectsPhones(server)) return undefined;
  const { count, status } = rejectedRegisters(server.load);
  if (!hasTurned(server) && !doOthersAccept) return undefined;
  return `the last ${count} REGISTERs with ${statusText(status)}`;
}

function probeCause(server: Registrar, doOthersAccept: boolean): string | undefined {
  if (probeStatus(server) !== forbidden) return undefined;
  const isServing = rejectedRegisters(server.load).count === 0 && isInUse(server);
  const isSuspect = hasTurned(server) || (!isServing && doOthersAccept);
  return isSuspect ? `OPTIONS probes with ${statusText(forbidden)}` : undefined;
}

/**
 * Whether a server has begun to reject probes, and has accepted no REGISTER since. Its earlier phones and calls then
 * prove nothing, and neither do the other servers, which may have got the same wrong access list.
 */
function hasTurned(server: Registrar): boolean {
  const { probes, registers } = server.load;
  const sinceMs = probes.get('sip')?.acceptedAgeMs;
  if (sinceMs === undefined || probeStatus(server) !== forbidden) return false;
  return registers.every(({ acceptedAgeMs = Infinity }) => acceptedAgeMs > sinceMs);
}

/** Counts the rejections since the last accepted REGISTER at any process, and returns the status of the latest one. */
function rejectedRegisters({ registers }: Load): {
  count: number;
  status: number;
  userCount: number;
} {
  const acceptedAgeMs = Math.min(...registers.map((it) => it.acceptedAgeMs ?? Infinity));
  const since = registers
    .flatMap(({ rejections }) => rejections)
    .filter(([ageMs]) => ageMs < acceptedAgeMs)
    .sort(([one], [other]) => one - other);
  const users = registers
    .flatMap((it) => it.users ?? [])
    .filter(([ageMs]) => ageMs < Math.min(acceptedAgeMs, overviewLimits.longWindowMs));
  return {
    count: since.reduce((sum, [, , count]) => sum + count, 0),
    status: since[0]?.[1] ?? 0,
    userCount: new Set(users.map(([, user]) => user)).size,
  };
}

/** Without `health.probeUp`, the last probe dates from the server's last recovery, and may be out of date. */
function probeStatus({ load }: Registrar): number {
  const { status = 0, ageMs = 0 } = load.probes.get('sip') ?? {};
  return ageMs < overviewLimits.longWindowMs ? status : 0;
}

function acceptsProbes(server: Registrar): boolean {
  return probeStatus(server) !== 0 && probeStatus(server) !== forbidden;
}

/** Registrations are counted only if they have a routing key, so an accepted REGISTER is evidence too. */
function hasPhones({ load, phones }: Registrar): boolean {
  return phones > 0 || load.registers.some(({ acceptedAgeMs }) => acceptedAgeMs !== undefined);
}

function acceptsPhones(server: Registrar): boolean {
  return (
    hasPhones(server) && rejectedRegisters(server.load).count < registerLimits.rejectedRegistersMin
  );
}

/** Some products reject OPTIONS from any source, and serve their users nevertheless. */
function isInUse(server: Registrar): boolean {
  const { load } = server;
  const calls = load.tallies['earlier-calls'];
  return hasPhones(server) || load.calls > 0 || calls.requests > calls.errors('calls');
}
