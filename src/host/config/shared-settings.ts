import { createHash } from 'node:crypto';
import { isRecord } from '../../base/is-record.ts';
import type { Config } from './config.ts';
import { dnsNamesOf } from './sections/instances.ts';

/** A configuration as `shownConfig` returns it. Its secrets are masked, so a digest cannot reveal one. */
type Shown = Pick<Config, 'sip' | 'http'> &
  Partial<Pick<Config, 'application' | 'instances' | 'media' | 'pools'>>;

/** A digest of the value of each shared key that has an effect on a peer. */
export type SharedDigests = Readonly<Record<string, string>>;

/** The keys that must be equal on all peers, and whose values the peers do not compare by gossip. */
const sharedKeys = [
  ...['sip.fallbackKey', 'sip.floating', 'sip.sourceHeader', 'sip.registrationAffinity'],
  ...[
    'sip.protection.ban',
    'trunks',
    'outbound',
    'sip.country',
    'sip.emergencyNumbers',
    'application.proxyKeep',
    'rules.mergeSimilarKeys',
  ],
  ...['http.contextRoots', 'http.sessionIds', 'http.affinityKeys', 'http.overload.enabled'],
  ...['http.hashBalanceFactor', 'media.interfaces', 'media.followSource'],
  ...['sip.lostCalls', 'media.recover', 'health.probeCalls', 'health.pauseMs'],
  'sip.failover.failFast',
];

/** The shared parts of lists. Neither the order of the engines nor the addresses of the listeners affect a call. */
const sharedParts: Readonly<Record<string, (shown: Shown) => string[]>> = {
  'media.engines': ({ media }) =>
    media?.engines.map(({ name, address, weight }) => `${name} ${address} ${weight}`) ?? [],
  'pools.*.media': ({ pools = {} }) =>
    Object.entries(pools).flatMap(([name, { media = 'rtp' }]) =>
      media === 'rtp' ? [] : `${name} ${media}`,
    ),
  'pools.*.lostCalls': ({ pools = {} }) =>
    Object.entries(pools).flatMap(([name, { lostCalls }]) =>
      lostCalls === undefined ? [] : `${name} ${lostCalls}`,
    ),
  'pools.*.health.probeCalls': ({ pools = {} }) =>
    Object.entries(pools).flatMap(([name, { health }]) =>
      health?.probeCalls === undefined ? [] : `${name} ${health.probeCalls}`,
    ),
  'sip.listeners[].media': ({ sip }) =>
    sip.listeners.flatMap(({ transport, media }) =>
      media === undefined ? [] : `${transport} ${media}`,
    ),
  'sip.listeners[].mediaOptions': ({ sip }) =>
    sip.listeners.flatMap(({ mediaOptions }, at) =>
      mediaOptions === undefined ? [] : `${at} ${JSON.stringify(mediaOptions)}`,
    ),
};

/** The settings that place instances on the ring, for SIP and HTTP alike. */
const ringParts: typeof sharedParts = {
  'pools.*.hashBy': ({ pools = {} }) =>
    Object.keys(pools).filter((name) => pools[name]!.hashBy === 'machine'),
  'instances.list[].machine': ({ instances }) =>
    instances?.list.flatMap(({ name, machine }) => (machine ? `${name} ${machine}` : [])) ?? [],
  'instances.dns.nameBy': ({ instances }) =>
    dnsNamesOf(instances).flatMap(({ name, nameBy }) => (nameBy === 'target' ? name : [])),
};

/** The paths of a trunk's TLS files, and the address by which it knows a host, may differ between hosts. */
const hostMembers: ReadonlySet<string> = new Set(['ca', 'certificate', 'key', 'advertise']);

/** Digests are comparable only within one release, because another release may add members or change defaults. */
export function sharedDigests(shownConfig: object): SharedDigests {
  const shown = shownConfig as Shown;
  const values = [
    ...sharedKeys.map((key) => [key, valueAt(key, shown) ?? null] as const),
    ...Object.entries({ ...sharedParts, ...ringParts }).map(
      ([key, read]) => [key, read(shown).sort()] as const,
    ),
  ];
  return Object.fromEntries(
    values.filter(([key]) => isUsed(key, shown)).map(([key, value]) => [key, digestOf(value)]),
  );
}

/** A key has no effect on a peer that does not serve its protocol. */
function isUsed(key: string, { sip, http, application }: Shown): boolean {
  if (key.startsWith('rules.') || key in ringParts) return true;
  if (key.startsWith('application.')) return application?.kind === 'upstream';
  return (key.startsWith('http.') ? http : sip).listeners.length > 0;
}

function valueAt(key: string, shown: Shown): unknown {
  return key
    .split('.')
    .reduce<unknown>((inner, name) => (isRecord(inner) ? inner[name] : undefined), shown);
}

/** Sorts the members of each section, because a reload changes their order. */
function digestOf(value: unknown): string {
  const text = JSON.stringify(value, (_, inner: unknown) => {
    if (!isRecord(inner)) return inner;
    const names = Object.keys(inner).filter((name) => !hostMembers.has(name));
    return Object.fromEntries(names.sort().map((name) => [name, inner[name]]));
  });
  return createHash('sha256').update(text).digest('base64url').slice(0, 8);
}
