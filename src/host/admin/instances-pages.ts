import type { Health } from '../../base/health.ts';
import { formatHostPort } from '../../base/network.ts';
import type { Server, ServerAddress } from '../../base/server.ts';
import {
  readInstanceFlags,
  type DecidedInstance,
  type InstanceFlags,
} from '../../cluster/state/index.ts';
import { readRegistration } from '../config/index.ts';
import { json, type AdminRequest, type Answer, type AuditLog, type Route } from './route.ts';
import {
  changeAnswer,
  objectOf,
  unknownInstance,
  type ChangeOutcome,
  type StateVersion,
} from './state-change.ts';
import type { MemberStatus } from './status.ts';

/** The runtime overrides of instances. */
export interface InstancesSource {
  readonly status: StateVersion;
  instance(name: string): InstanceFlags | undefined;
  instances(): readonly DecidedInstance[];
  /** Sets the override of an instance, or removes it if `flags` is undefined. */
  setInstance(name: string, flags: InstanceFlags | undefined): Promise<ChangeOutcome>;
}

/** The remote servers, which are application servers that run no peer. */
export interface ServersSource {
  readonly servers: readonly Server[];
  /** Registers a remote server. Returns `known` if the server is already registered with the same values. */
  register(server: Server): Promise<ChangeOutcome | 'known'>;
  /** Returns the reason why peers could not send requests to the server, or undefined if they can. */
  objection(server: Server): string | undefined;
  /** Returns the health of an instance as this peer sees it, or undefined for an unknown name. */
  healthOf(name: string): Health | undefined;
  /** Removes a registration. Returns undefined if no server of that name has registered. */
  forget(name: string): Promise<ChangeOutcome> | undefined;
}

const noServers: ServersSource = {
  servers: [],
  register: () => Promise.resolve({ ok: false, fault: 'joining' }),
  objection: () => undefined,
  healthOf: () => undefined,
  forget: () => undefined,
};

const settable: readonly string[] = ['status', 'weight', 'quiesceMs'];

const usage =
  'expected {"status": "enabled", "draining" or "disabled", "weight": 0.1 to 100, ' +
  '"quiesceMs": 0 to 86400000}, at least one of them; null removes weight or quiesceMs; ' +
  'a remote server registers with {"sip": "host:port", "http": "host:port"}, or one of them';

/**
 * Returns the routes that list instances and set (`PUT`) or remove (`DELETE`) their runtime overrides. An unknown name
 * requires `?create=1`, so that a typing error does not pass silently. A `PUT` with an address registers a remote
 * server and also serves as its heartbeat.
 */
export function instancesPages(
  source: InstancesSource,
  members: () => readonly MemberStatus[],
  audit: AuditLog,
  servers: ServersSource = noServers,
  calls: () => Promise<(instance: string) => number | undefined> = () =>
    Promise.resolve(() => undefined),
  forgetStoppedPeer: (name: string) => boolean = () => false,
): readonly Route[] {
  const pages = new InstancesPages(source, servers, members, audit);
  const path = '/instances/';
  return [
    { method: 'GET', path: '/instances', serve: async () => pages.list(await calls()) },
    { method: 'PUT', path, serve: (request) => pages.put(request) },
    {
      method: 'DELETE',
      path,
      serve: (request) => pages.forget(request, forgetStoppedPeer(request.rest)),
    },
  ];
}

class InstancesPages {
  readonly #source: InstancesSource;
  readonly #servers: ServersSource;
  readonly #members: () => readonly MemberStatus[];
  readonly #audit: AuditLog;

  constructor(
    source: InstancesSource,
    servers: ServersSource,
    members: () => readonly MemberStatus[],
    audit: AuditLog,
  ) {
    this.#source = source;
    this.#servers = servers;
    this.#members = members;
    this.#audit = audit;
  }

  /** @param callsOf returns the active calls of an instance, if this peer knows the number */
  list(callsOf: (instance: string) => number | undefined): Answer {
    const decided = new Map(this.#source.instances().map(({ name, flags }) => [name, flags]));
    const members = new Map(this.#members().map((member) => [member.name, member]));
    const servers = new Map(this.#servers.servers.map((server) => [server.name, server]));
    const names = [...new Set([...members.keys(), ...decided.keys(), ...servers.keys()])].sort();
    const instances = names.map((name) => {
      const server = servers.get(name);
      const seen = server === undefined ? members.get(name) : serverStatus(server);
      const { state = null, status = null, weight = null } = seen ?? {};
      const health = this.#servers.healthOf(name) ?? 'up';
      const calls = callsOf(name);
      return {
        name,
        state,
        status,
        weight,
        ...poolOf(server ?? members.get(name)),
        decided: decided.get(name) ?? null,
        ...(health === 'up' ? {} : { health }),
        ...(calls === undefined ? {} : { calls }),
        ...(server === undefined ? {} : addressesOf(server)),
      };
    });
    return json(200, { instances });
  }

  async put({ rest: name, body, query, by }: AdminRequest): Promise<Answer> {
    const submitted = objectOf(await body());
    if (submitted !== undefined && ('sip' in submitted || 'http' in submitted))
      return this.#register(name, submitted, by);
    const flags = submitted && merged(this.#source.instance(name), submitted);
    if (flags === undefined) return json(400, { error: usage });
    if (!isName(name)) return invalidName();
    const known = [...this.#members(), ...this.#servers.servers, ...this.#source.instances()];
    const names = known.map((instance) => instance.name);
    if (!names.includes(name) && query.get('create') !== '1') return unknownInstance(name, names);
    this.#audit(`admin: instance ${name} set to ${JSON.stringify(flags)} by ${by}`);
    const outcome = await this.#source.setInstance(name, flags);
    return changeAnswer(outcome, this.#source.status, { name, ...flags });
  }

  /** Forgetting a stopped peer succeeds although it has no override, so that a script can remove any host. */
  async forget({ rest: name, by }: AdminRequest, isStoppedPeer: boolean): Promise<Answer> {
    if (!isName(name)) return invalidName();
    const registration = this.#servers.forget(name);
    if (registration === undefined && this.#source.instance(name) === undefined) {
      if (isStoppedPeer) return json(200, { name, ...this.#source.status });
      return json(404, {
        error: `instance "${name}" has no runtime override or registration to remove`,
      });
    }
    this.#audit(`admin: override of instance ${name} removed by ${by}`);
    const gone = await registration;
    if (gone?.ok === false || this.#source.instance(name) === undefined)
      return changeAnswer(gone!, this.#source.status, { name });
    const outcome = await this.#source.setInstance(name, undefined);
    return changeAnswer(outcome, this.#source.status, { name });
  }

  async #register(
    name: string,
    submitted: Readonly<Record<string, unknown>>,
    by: string,
  ): Promise<Answer> {
    if (!isName(name)) return invalidName();
    const read = readRegistration(name, submitted);
    if (!read.ok) return json(400, { error: read.error });
    const { server } = read;
    if (this.#members().some((member) => member.name === name && member.status !== undefined))
      return json(409, {
        error: `the name "${name}" belongs to a peer; register the server under another name`,
      });
    const objection = this.#servers.objection(server);
    if (objection !== undefined) return json(400, { error: objection });
    const outcome = await this.#servers.register(server);
    if (outcome === 'known')
      return json(200, { name, ...addressesOf(server), ...this.#source.status });
    if (outcome.ok) this.#audit(`admin: server ${name} registered by ${by}`);
    return changeAnswer(outcome, this.#source.status, { name, ...addressesOf(server) });
  }
}

/**
 * Merges a requested change into an instance's runtime override. If the change sets the instance's status, the
 * `quiesceMs` value of the previous override is discarded.
 */
function merged(
  known: InstanceFlags | undefined,
  submitted: Readonly<Record<string, unknown>>,
): InstanceFlags | undefined {
  const names = Object.keys(submitted);
  if (names.length === 0 || names.some((name) => !settable.includes(name))) return undefined;
  const { quiesceMs, ...lasting } = known ?? { status: 'enabled' as const };
  const before = submitted['status'] === undefined ? { ...lasting, quiesceMs } : lasting;
  const all: Readonly<Record<string, unknown>> = { ...before, ...submitted };
  const kinds = Object.entries(all).filter(([, value]) => value !== null);
  return readInstanceFlags(Object.fromEntries(kinds));
}

/** Remote servers do not take part in gossip, so they have no membership state. */
function poolOf({ pool }: { readonly pool?: string } = {}): { readonly pool?: string } {
  return pool === undefined ? {} : { pool };
}

function serverStatus(server: Server): Partial<Pick<MemberStatus, 'state' | 'status' | 'weight'>> {
  return { status: server.status ?? 'ready', weight: server.weight };
}

/** Returns a server's addresses in the format of a registration. */
function addressesOf({ sip, http }: Server): Readonly<Record<string, string>> {
  return {
    ...(sip === undefined ? {} : { sip: textOf(sip) }),
    ...(sip === undefined || sip.transport === 'udp' ? {} : { transport: sip.transport }),
    ...(http === undefined ? {} : { http: textOf(http) }),
  };
}

function textOf({ host, port }: ServerAddress): string {
  return formatHostPort(host, port);
}

function isName(text: string): boolean {
  return /^[A-Za-z0-9._-]{1,64}$/u.test(text);
}

function invalidName(): Answer {
  const error = 'invalid instance name; use 1 to 64 of the characters A-Z a-z 0-9 . _ -';
  return json(404, { error });
}
