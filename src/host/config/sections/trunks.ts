import { z } from 'zod';
import { overlapIndex, sourceNameOf } from '../../../base/network.ts';
import { isHost, isNetwork, parseHostPort } from '../address.ts';
import { configLimits, trunkConfigLimits } from '../limits.ts';
import { defaultPorts } from '../ports.ts';
import { repeats, valueError, type ConfigError, type KeyPath } from '../problem.ts';
import type { Resolver } from '../resolve.ts';
import {
  filePath,
  host,
  hostOrHostPort,
  milliseconds,
  pattern,
  secret,
  text,
  type Parsed,
  type Resolved,
} from '../values.ts';
import { trunkFailover } from './failover.ts';
import { mediaOptions, mediaSetting } from './media.ts';
import { trunkList } from './outbound.ts';
import { isOwn, type SipConfig } from './sip.ts';
import { trunkCallLimits } from './trunk-limits.ts';
import {
  acceptErrors,
  accountErrors,
  contactUserOf,
  resolveAccount,
  trunkCredentials,
  trunkRegister,
  type TrunkAccountConfig,
} from './trunk-account.ts';
import { resolveNumbers, trunkNumbers, type TrunkNumbersConfig } from './trunk-numbers.ts';
import { protectedHeaders } from '../../../base/protected-headers.ts';

/** A trunk's name is a DNS label in lower case, because servers write it into the host of a Request-URI. */
const trunkName = pattern(
  /^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/u,
  'is not a valid trunk name; use 1 to 63 of the characters a-z 0-9 and "-", with a letter or digit at each end',
);

/** A mistyped address or range, such as 192.0.2.x or 192.0.2.1-192.0.2.9, must not pass as a DNS name. */
const networkOrName = text(
  (value) =>
    isNetwork(value) ||
    (isHost(value) && !/^\d+\.\d+\.[^.]*\.[^.]*$|(?:^|\.)\d[^.]*\.?$/u.test(value)),
  'is neither an IP address, a network nor a DNS name; write for example 192.0.2.0/24, "2001:db8::/32" or sip.example.com, without a port or a wildcard',
).meta({ holds: 'trusted-network' });

const [secretText, ...secretSources] = secret.options;
const headerValue = z.union([secretText.meta({ holds: 'sip-header-text' }), ...secretSources]);

const headerChanges = z.strictObject({
  set: z
    .record(z.string(), headerValue)
    .default({})
    .describe(
      'Headers to set, replacing all headers of the same name. Each value is literal text, is treated as a secret, and may be `{ file: PATH }` or `{ env: NAME }`.',
    ),
  remove: z
    .array(z.string().meta({ holds: 'wildcard' }))
    .max(trunkConfigLimits.headersMax)
    .default([])
    .describe('Names of the headers to remove. Case is ignored, and `*` stands for any text.'),
  removeFromResponses: z
    .boolean()
    .exactOptional()
    .describe(
      'Applies `remove` to responses too. Defaults to true if the trunk has `hideTopology` or a name has a `*`.',
    ),
});

const tls = z.strictObject({
  ca: z
    .exactOptional(filePath)
    .describe(
      'PEM file of the CAs that sign the gateways. Defaults to `sip.connections.serverCa`.',
    ),
  serverName: z
    .exactOptional(host)
    .describe(
      "Name that a gateway's certificate must contain, also sent as SNI. Defaults to the gateway's host.",
    ),
  wildcardCertificates: z
    .boolean()
    .exactOptional()
    .describe('Accepts wildcard certificates. Defaults to `sip.connections.wildcardCertificates`.'),
  certificate: z
    .exactOptional(filePath)
    .describe('PEM file of the client certificate that the peer presents to the gateways.'),
  key: z.exactOptional(filePath).describe("PEM file of the client certificate's private key."),
});

const weightedGateway = z.strictObject({
  address: hostOrHostPort.describe('`host` or `host:port` of the gateway.'),
  weight: z
    .int()
    .min(0)
    .max(trunkConfigLimits.gatewayWeightMax)
    .default(1)
    .describe('Share of the calls with `balance: round-robin`. With 0, the gateway is a standby.'),
});

const trunk = z.strictObject({
  name: trunkName.describe('Name by which servers, rules and metrics refer to the trunk.'),
  sources: z
    .array(networkOrName)
    .max(trunkConfigLimits.sourcesMax)
    .default([])
    .describe(
      'Addresses, networks and DNS names from which the carrier sends requests. A name stands for its A and AAAA records and for the targets of its SIP SRV records.',
    ),
  gateways: z
    .array(z.union([hostOrHostPort, weightedGateway]))
    .max(trunkConfigLimits.gatewaysMax)
    .default([])
    .describe(
      "`host` or `host:port` of the carrier's gateways, in order of preference. A DNS name without a port is looked up by SRV. An entry may be `{ address, weight }`.",
    ),
  balance: z
    .enum(['ordered', 'round-robin'])
    .default('ordered')
    .describe(
      '`ordered` sends each call to the first gateway that works. `round-robin` shares the calls among the gateways by their weights.',
    ),
  failover: trunkFailover,
  transport: z
    .enum(['udp', 'tcp', 'tls'])
    .exactOptional()
    .describe('Transport of requests to the gateways.')
    // `resolveTrunks` applies this default, because it must know whether the key was set.
    .meta({ default: 'udp' }),
  largeRequestsOverTcp: z
    .boolean()
    .exactOptional()
    .describe(
      'Tries TCP first for a UDP request above 1,300 bytes. Defaults to true unless `transport` or `register` is set.',
    ),
  domain: z
    .exactOptional(hostOrHostPort)
    .describe(
      'Host that replaces `NAME.trunk.invalid` in the Request-URI. Defaults to the gateway that receives the request.',
    ),
  listener: z
    .string()
    .exactOptional()
    .describe(
      'The `name` of the SIP listeners that serve this trunk. Requests to the gateways leave from them, and `sources` are recognised only on them. Defaults to all listeners.',
    ),
  probeIntervalMs: milliseconds(0, 3_600_000)
    .default(10_000)
    .describe(
      'Interval of the OPTIONS probes that each peer sends to each gateway, at least 1 s. 0 disables them.',
    ),
  limits: trunkCallLimits,
  advertise: z
    .exactOptional(hostOrHostPort)
    .describe(
      "`host` or `host:port` under which this trunk knows the cluster, in Via, Record-Route and Contact. Defaults to the listener's address.",
    ),
  hideTopology: z
    .boolean()
    .exactOptional()
    .describe('Hides the names and addresses of your servers and peers from the carrier.')
    .meta({ default: false }),
  accept: trunkCredentials
    .exactOptional()
    .describe(
      'Account with which the carrier logs in at the peers, from any address. Requests from `sources` need no password.',
    ),
  credentials: trunkCredentials
    .exactOptional()
    .describe("Account with which the peers answer the carrier's challenges for the servers."),
  register: trunkRegister
    .exactOptional()
    .describe(
      'Makes one peer register at the carrier. `true` uses the defaults of the keys below.',
    ),
  numbers: trunkNumbers
    .exactOptional()
    .describe("Converts incoming numbers to E.164, and outgoing ones to the carrier's format."),
  from: z
    .strictObject({
      user: pattern(
        /^[\w+%().*-]{1,40}$/u,
        'is not a user for From; write up to 40 of the characters A-Z a-z 0-9 _ + % ( ) . * -',
      )
        .exactOptional()
        .describe(
          "User in From, such as the account's name. The caller's number then goes into P-Asserted-Identity.",
        ),
      host: z.exactOptional(hostOrHostPort).describe('Host in From.'),
    })
    .exactOptional()
    .describe('Replaces parts of the From of outgoing calls. Your servers still see their own.'),
  calledNumber: z
    .enum(['request-uri', 'to'])
    .exactOptional()
    .describe(
      'Where the carrier writes the called number. With `to`, the peer copies it into the Request-URI. Defaults to `request-uri`.',
    ),
  fallback: trunkList(
    'Trunks that a call to this trunk tries next, if this one fails or is at a limit.',
  ).exactOptional(),
  media: mediaSetting('the carrier', 'that of the listener'),
  mediaOptions,
  tls: tls.exactOptional().describe('Certificates for `transport: tls`.'),
  incomingHeaders: headerChanges
    .prefault({})
    .describe('Changes to the headers of requests from the carrier.'),
  outgoingHeaders: headerChanges
    .prefault({})
    .describe('Changes to the headers of requests to the carrier.'),
});

export const trunks = z
  .array(trunk)
  .max(trunkConfigLimits.trunksMax)
  .default([])
  .describe('Named SIP trunks: carriers and PBXs. The list must be the same on all peers.')
  .meta({ reloadable: true });

type TrunkSettings = Parsed<typeof trunk>;
type HeaderSettings = Parsed<typeof headerChanges>;
/** The values are bytes, because `shownConfig` masks all bytes. */
type HeaderConfig = Resolved<HeaderSettings, { set: Readonly<Record<string, Buffer>> }>;
export type TrunkTlsConfig = Parsed<typeof tls>;
export type TrunkConfig = Resolved<
  TrunkSettings,
  Required<Pick<TrunkSettings, 'transport' | 'largeRequestsOverTcp'>> &
    TrunkAccountConfig & {
      numbers?: TrunkNumbersConfig;
      incomingHeaders: HeaderConfig;
      outgoingHeaders: HeaderConfig;
    }
>;

/** Checks the relations between the trunks, and between a trunk and the SIP listeners. */
export function trunkErrors(all: readonly TrunkSettings[], sip: SipConfig): ConfigError[] {
  const duplicates = repeats(all.map(({ name }) => name)).map((at) =>
    valueError(['trunks', at, 'name'], `two trunks are named ${all[at]!.name}`, 'rename one'),
  );
  return [
    ...duplicates,
    ...sourceErrors(all),
    ...acceptErrors(all),
    ...all.flatMap((one, at) => {
      const path = ['trunks', at];
      return [
        ...gatewayErrors(one, sip, path),
        ...listenerErrors(one, sip, path),
        ...tlsErrors(one, path),
        ...accountErrors(one, path),
        ...headerErrors(one.incomingHeaders, [...path, 'incomingHeaders']),
        ...headerErrors(one.outgoingHeaders, [...path, 'outgoingHeaders']),
      ];
    }),
  ];
}

/** A request must belong to at most one trunk. Trunks on different listeners, with different advertised hosts or with different registered Contacts may therefore share a network. */
function sourceErrors(all: readonly TrunkSettings[]): ConfigError[] {
  const entries = all.flatMap((owner, trunkAt) =>
    owner.sources.map((source, at) => ({ owner, source, trunkAt, at })),
  );
  const overlapsOf = sourceOverlaps(entries.map(({ source }) => source));
  const errors: ConfigError[] = [];
  for (const [position, { owner, source, trunkAt, at }] of entries.entries()) {
    // A list of equal networks has millions of overlaps, of which only the first are shown.
    if (errors.length >= configLimits.problemsMax) break;
    const { listener } = owner;
    let reportedTrunkAt = -1;
    for (const other of overlapsOf(position).map((found) => entries[found]!)) {
      const isApart =
        (listener !== undefined && (other.owner.listener ?? listener) !== listener) ||
        advertisedHost(owner) !== advertisedHost(other.owner) ||
        contactUserOf(owner) !== contactUserOf(other.owner);
      if (isApart || other.trunkAt >= trunkAt || other.trunkAt === reportedTrunkAt) continue;
      reportedTrunkAt = other.trunkAt;
      errors.push(
        valueError(
          ['trunks', trunkAt, 'sources', at],
          `${source} overlaps ${other.source} of the trunk ${other.owner.name}, so a request could belong to both trunks`,
          'remove or narrow one of the sources, or give each trunk its own listener, advertise or register.contactUser',
        ),
      );
    }
  }
  return errors;
}

/** Extends {@link overlapIndex} to DNS names. A name overlaps only itself, because its addresses are not known yet. */
function sourceOverlaps(sources: readonly string[]): (at: number) => number[] {
  const names = sources.map((source) => sourceNameOf(source)?.replace(/\.$/u, ''));
  const byName = Map.groupBy(sources.keys(), (at) => names[at]);
  const networks = byName.get(undefined) ?? [];
  const places = new Map(networks.map((at, place) => [at, place]));
  const overlapsOf = overlapIndex(networks.map((at) => sources[at]!));
  return (at) => {
    const place = places.get(at);
    if (place === undefined) return byName.get(names[at])!;
    return overlapsOf(place).map((found) => networks[found]!);
  };
}

function advertisedHost({ advertise }: TrunkSettings): string | undefined {
  return advertise && (parseHostPort(advertise)?.host ?? advertise).toLowerCase();
}

function gatewayErrors(one: TrunkSettings, sip: SipConfig, path: KeyPath): ConfigError[] {
  if (one.sources.length + one.gateways.length === 0 && one.accept === undefined) {
    const message = `the trunk ${one.name} has neither sources nor gateways`;
    const remedy = 'add sources or accept for incoming calls, gateways for outgoing calls, or both';
    return [valueError([...path, 'name'], message, remedy)];
  }
  return one.gateways.flatMap((entry, at) => {
    const { address: gateway, weight } =
      typeof entry === 'string' ? { address: entry, weight: 1 } : entry;
    if (weight !== 1 && one.balance === 'ordered') {
      const message = `the weight of ${gateway} has no effect, because the trunk ${one.name} tries its gateways in order`;
      const remedy = 'add balance: round-robin to the trunk, or remove the weight';
      return valueError([...path, 'gateways', at, 'weight'], message, remedy);
    }
    if (!isOwn(sip, parseHostPort(gateway) ?? { host: gateway, port: defaultPorts.sip })) return [];
    const message = `the gateway ${gateway} is this cluster itself`;
    return valueError([...path, 'gateways', at], message, "write the carrier's address");
  });
}

function listenerErrors(
  { name, listener, transport = 'udp', gateways }: TrunkSettings,
  sip: SipConfig,
  path: KeyPath,
): ConfigError[] {
  const outside = sip.listeners.filter(({ type }) => type !== 'internal');
  const usable = outside.filter((one) => listener === undefined || one.name === listener);
  if (listener !== undefined && usable.length === 0) {
    const names = [...new Set(outside.flatMap((one) => one.name ?? []))];
    return [
      valueError(
        [...path, 'listener'],
        `no default or external SIP listener is named "${listener}"`,
        names.length === 0
          ? `add name: ${listener} to an entry of sip.listeners`
          : `choose one of: ${names.join(', ')}`,
      ),
    ];
  }
  const hasTransport = usable.some(
    (one) => (one.advertisedTransport ?? one.transport) === transport,
  );
  if (gateways.length === 0 || hasTransport) return [];
  const named = listener === undefined ? '' : ` named ${listener}`;
  return [
    valueError(
      [...path, 'gateways'],
      `the trunk ${name} uses ${transport}, but there is no ${transport} listener${named} for the carrier's responses and requests`,
      "add one to sip.listeners, or change the trunk's transport",
    ),
  ];
}

function tlsErrors({ tls, transport = 'udp' }: TrunkSettings, path: KeyPath): ConfigError[] {
  if (tls === undefined) return [];
  const keyError = (message: string, remedy: string): ConfigError[] => [
    { path: [...path, 'tls'], at: 'key', message, remedy },
  ];
  if (transport !== 'tls')
    return keyError(
      `a ${transport} trunk does not use its tls settings, so its traffic would be unencrypted`,
      'add transport: tls, or remove tls',
    );
  if ((tls.certificate === undefined) === (tls.key === undefined)) return [];
  return keyError('a client certificate needs both certificate and key', 'add the missing one');
}

function headerErrors({ set, remove }: HeaderSettings, path: KeyPath): ConfigError[] {
  const names = Object.keys(set);
  const keyError = (name: string, message: string, remedy: string): ConfigError => ({
    path: [...path, 'set', name],
    at: 'key',
    message,
    remedy,
  });
  const { headersMax } = trunkConfigLimits;
  return [
    ...names.flatMap((name) => nameErrors(name, [...path, 'set', name], 'key')),
    ...remove.flatMap((name, at) => nameErrors(name, [...path, 'remove', at], 'value')),
    ...repeats(names.map((name) => name.toLowerCase())).map((at) =>
      keyError(names[at]!, `${names[at]} is set twice, because case is ignored`, 'remove one'),
    ),
    ...names
      .slice(headersMax, headersMax + 1)
      .map((name) => keyError(name, `more than ${headersMax} headers are set`, 'remove some')),
  ];
}

function nameErrors(name: string, path: KeyPath, at: ConfigError['at']): ConfigError[] {
  // RFC 3261 section 25.1: a header name is a token. The error does not quote it, because it may include the value.
  if (!/^[A-Za-z0-9.!%*_+`'~-]+$/u.test(name)) {
    const remedy = 'write only the name, without a colon or a value';
    return [{ path, at, message: 'this is not a valid SIP header name', remedy }];
  }
  const lower = name.toLowerCase().replaceAll('_', '-');
  const remedy = 'remove this entry';
  if (/^(?:x-sailring-trunk|x-client-certificate|proxy-keep)$/u.test(lower))
    return [{ path, at, message: `${name} cannot be changed, because the peer sets it`, remedy }];
  if (!protectedHeaders.has(lower)) return [];
  const message = `${name} cannot be changed, because SIP routing, dialogs or framing depend on it`;
  return [{ path, at, message, remedy: `${remedy}, and change the header on your SIP server` }];
}

/** Reads the header values and makes the paths of the TLS files absolute. */
export function resolveTrunks(all: readonly TrunkSettings[], resolver: Resolver): TrunkConfig[] {
  return all.map((one, at) => {
    const headers = (key: 'incomingHeaders' | 'outgoingHeaders'): HeaderConfig =>
      resolveHeaders(one[key], ['trunks', at, key, 'set'], resolver);
    const { accept, credentials, register, numbers, ...plain } = one;
    const account = resolveAccount({ accept, credentials, register }, ['trunks', at], resolver);
    return {
      ...plain,
      ...account,
      ...(numbers && { numbers: resolveNumbers(numbers, ['trunks', at, 'numbers'], resolver) }),
      transport: one.transport ?? 'udp',
      largeRequestsOverTcp:
        one.largeRequestsOverTcp ?? (one.transport ?? account.register) === undefined,
      ...(one.tls && { tls: resolveTls(one.tls, ['trunks', at, 'tls'], resolver) }),
      incomingHeaders: headers('incomingHeaders'),
      outgoingHeaders: headers('outgoingHeaders'),
    };
  });
}

function resolveTls(configured: TrunkTlsConfig, path: KeyPath, resolver: Resolver): TrunkTlsConfig {
  const files = (['ca', 'certificate', 'key'] as const).flatMap((key) =>
    configured[key] === undefined ? [] : [[key, configured[key]] as const],
  );
  return { ...configured, ...resolver.pemFiles(path, Object.fromEntries(files)) };
}

function resolveHeaders(
  configured: HeaderSettings,
  path: KeyPath,
  resolver: Resolver,
): HeaderConfig {
  const { headerValueBytesMax } = trunkConfigLimits;
  const entries = Object.entries(configured.set).map(([name, source]) => {
    const at = [...path, name];
    const value = resolver.secret(at, source) ?? Buffer.alloc(0);
    if (value.some((byte) => (byte < 0x20 && byte !== 0x09) || byte === 0x7f)) {
      const message = `the value of ${name} has a line break or another control character`;
      resolver.reject(at, message, 'write it on one line');
    } else if (value.length > headerValueBytesMax) {
      const message = `the value of ${name} is longer than ${headerValueBytesMax} bytes`;
      resolver.reject(at, message, 'shorten it');
    }
    return [name, value] as const;
  });
  return { ...configured, set: Object.fromEntries(entries) };
}
