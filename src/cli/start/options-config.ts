import { randomBytes } from 'node:crypto';
import { isIP } from 'node:net';
import { stringify } from 'yaml';
import { formatHostPort } from '../../base/network.ts';
import { nameAfter } from '../../base/server-name.ts';
import { isLoopback, isWildcard } from '../../host/config/address.ts';
import { parseConfig, YamlSource } from '../../host/config/index.ts';
import type { ConfigResult, KeyPath, Problem } from '../../host/config/index.ts';
import { defaultPorts } from '../../host/config/ports.ts';
import { addressesOf, findReturnPath } from './return-path.ts';
import { OptionError, parseHttpServer, parseSipServer } from './server-address.ts';
import type { GivenServer } from './server-address.ts';

/*
 * Turns the options of `sailring start --sip-server A --sip-server B` into the text of an ordinary configuration: one
 * peer with remote servers. The text is validated like a file, at the start and at each reload, and each error is
 * attributed to the option that produced its line. Gossip, link and admin keep their defaults, which are on loopback.
 */

export interface ServerOptions {
  readonly sipServer?: readonly string[];
  readonly httpServer?: readonly string[];
  readonly rules?: string;
  /** The IP address on which the peer listens for clients. */
  readonly address?: string;
}

export interface OptionsConfig {
  readonly load: () => ConfigResult;
  /** One sentence for each socket that other hosts can reach, and for servers that cannot be paired. */
  readonly warnings: readonly string[];
}

/** An option, the configuration key that it sets, and the next step if validation rejects that key. */
interface Origin {
  readonly path: KeyPath;
  readonly option: string;
  readonly remedy: string;
}

/** The servers of one instance. At least one is present. */
interface Instance {
  readonly name: string;
  readonly sip: GivenServer | undefined;
  readonly http: GivenServer | undefined;
}

/** @throws OptionError if an option is malformed, or names a server that this host cannot reach */
export async function configFromOptions(options: ServerOptions): Promise<OptionsConfig> {
  const { sipServer = [], httpServer = [], rules, address = '127.0.0.1' } = options;
  if (isIP(address) === 0 || isWildcard(address))
    throw new OptionError(
      `--address ${address}`,
      'clients cannot send to this address',
      'write one IP address of this host, without a port',
    );
  const http = distinct(httpServer.map(parseHttpServer));
  const { address: internal, servers } = await findReturnPath(sipServer.map(parseSipServer));
  const sip = distinct(servers);
  await Promise.all(http.map(addressesOf));
  const instances = paired(sip, http);
  const text = stringify({
    // A listener on a public address needs a key to pass validation. The peer replaces it with its stored key.
    stamps: { keys: [{ id: 'start', secret: randomBytes(32).toString('base64url') }] },
    ...(sip.length > 0 && { sip: sipSection(address, internal) }),
    ...(http.length > 0 && { http: httpSection(address, rules) }),
    ...(rules !== undefined && { rules: { file: rules } }),
    instances: instancesSection(instances),
    // No other peer takes over the traffic, so waiting for it to move would only delay Ctrl-C.
    drainQuietMs: 1_000,
  });
  return {
    load: () => validate(text, originsOf(instances, rules)),
    warnings: [...exposedSockets(address, internal), ...pairingWarnings(sip, http, rules)],
  };
}

function distinct(servers: readonly GivenServer[]): readonly GivenServer[] {
  const addresses = servers.map(addressOf);
  const again = servers.find((server, at) => addresses.indexOf(addressOf(server)) < at);
  if (again === undefined) return servers;
  throw new OptionError(again.option, `${addressOf(again)} is given twice`, 'remove one of them');
}

/** The nth SIP server and the nth HTTP server form one instance, so that a routing key leads both protocols to it. */
function paired(sip: readonly GivenServer[], http: readonly GivenServer[]): Instance[] {
  return Array.from({ length: Math.max(sip.length, http.length) }, (_, at) => {
    return { name: nameAfter((sip[at] ?? http[at])!), sip: sip[at], http: http[at] };
  });
}

function pairingWarnings(
  sip: readonly GivenServer[],
  http: readonly GivenServer[],
  rules: string | undefined,
): string[] {
  if (rules === undefined || sip.length === 0 || http.length === 0) return [];
  const hosts = new Set(sip.map(({ host }) => host));
  const isMixedUp = http.some(({ host }, at) => hosts.has(host) && host !== sip[at]?.host);
  if (sip.length === http.length && !isMixedUp) return [];
  return [
    'the calls and web requests of one routing key may reach different hosts; give one --http-server for each --sip-server, in the same order',
  ];
}

function sipSection(address: string, internal: string): object {
  return {
    listeners: ['udp', 'tcp'].map((transport) => ({ transport, address })),
    internal: { address: internal },
  };
}

function httpSection(address: string, rules: string | undefined): object {
  const kind = rules === undefined ? 'web' : 'converged';
  return { listeners: [{ address }], contextRoots: [{ path: '/', kind }] };
}

function instancesSection(instances: readonly Instance[]): object {
  return {
    list: instances.map(({ name, sip, http }) => ({
      name,
      ...(sip && { sip: addressOf(sip), transport: sip.transport }),
      ...(http && { http: addressOf(http) }),
    })),
    overrides: instances
      .filter(({ http }) => http?.transport === 'tls')
      .map(({ name }) => ({ name, http: { tls: { enabled: true } } })),
  };
}

function originsOf(instances: readonly Instance[], rules: string | undefined): Origin[] {
  const remedy = `the peer uses ports ${defaultPorts.sip}, ${defaultPorts.sipInternal} and ${defaultPorts.http}, so give the server another port, or use a configuration file`;
  const ofServers = instances.flatMap(({ sip, http }, at) =>
    Object.entries({ sip, http }).flatMap(([key, server]) =>
      server ? [{ path: ['instances', 'list', at, key], option: server.option, remedy }] : [],
    ),
  );
  if (rules === undefined) return ofServers;
  const ofRules = {
    path: ['rules', 'file'],
    option: `--rules ${rules}`,
    remedy: 'name a readable XML rule file or plug-in module',
  };
  return [...ofServers, ofRules];
}

function validate(text: string, origins: readonly Origin[]): ConfigResult {
  // The name has no folder, so the path of the rule file is relative to the working directory.
  const name = 'sailring start';
  const result = parseConfig(text, name);
  if (result.ok)
    return {
      ...result,
      config: { ...result.config, stamps: { ...result.config.stamps, isRandom: true } },
    };
  const source = new YamlSource(text, name);
  const attributed = (problem: Problem): Problem => {
    const origin = origins.find(({ path }) => source.place(path).line === problem.line);
    return { ...problem, ...(origin && { file: origin.option, remedy: origin.remedy }), line: 0 };
  };
  return { ok: false, problems: result.problems.map(attributed) };
}

function exposedSockets(address: string, internal: string): string[] {
  const forClients = `every host that reaches ${address} can send requests to your servers, unencrypted, and they arrive from this host's address`;
  const forServers = `listening on ${formatHostPort(internal, defaultPorts.sipInternal)} (UDP and TCP) for your SIP servers; let only them through your firewall`;
  return [
    ...(isLoopback(address) ? [] : [forClients]),
    ...(isLoopback(internal) ? [] : [forServers]),
  ];
}

function addressOf({ host, port }: GivenServer): string {
  return formatHostPort(host, port);
}
