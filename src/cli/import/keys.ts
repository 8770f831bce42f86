import { suggest } from '../../base/suggest.ts';
import { oldAlgorithm, ruleFile } from './algorithm.ts';
import { heartbeatListener } from './heartbeats.ts';
import { areExtraServersReached } from './server-lines.ts';
import type { OldBalancer, Setting } from './setting.ts';
import { scannersKey } from './sip-lines.ts';

/**
 * The text that the import report prints for a Restcomm configuration key, or a function that computes that text. The
 * text never contains the configured value, which may be a secret.
 */
type ReportText = string | ((old: OldBalancer) => string);

const clientPort = 'imported as the port of sip.listeners';
const securePort =
  'warning: this listener is commented out in sip.listeners; enable it when you have its certificate as PEM files (docs/guides/migrating.md)';
const serverPort = 'imported as the port of sip.internal, for UDP and TCP';
const serverTransport =
  'not needed: set transport on each server; it does not depend on the client transport';
const otherServerPort =
  'warning: not imported: point the servers at sip.internal, and set transport: tls on those that need TLS';
const frontPort = only(
  'externalIpLoadBalancerAddress',
  'imported as the port of sip.publicAddress, or advertise of its listener',
);
const backPort = only(
  'internalIpLoadBalancerAddress',
  'imported as the port of sip.internal.advertise',
);
const publicHost: ReportText = (old) =>
  old.get('externalIpLoadBalancerAddress') === undefined
    ? 'imported as sip.publicAddress'
    : 'not needed: clients see externalIpLoadBalancerAddress';
const ipv6Front =
  'warning: not imported: sip.publicAddress is one address; set advertise on the IPv6 listeners';
const pem =
  'replaced by tls: { certificate, key } of a listener, as PEM files (docs/guides/migrating.md)';
const register = (old: OldBalancer): string =>
  heartbeatListener(old) === undefined
    ? 'replaced by instances.register; warning: servers cannot register by Java RMI or Kubernetes labels, so list them or use SIP or HTTP heartbeats (docs/guides/migrating.md)'
    : 'replaced by instances.register.listen, which accepts HTTP heartbeats';
const heartbeats: ReportText = (old) =>
  heartbeatListener(old) === undefined
    ? register(old)
    : 'imported as instances.register.listen, which accepts HTTP heartbeats';
const rmi =
  'replaced by instances.register; warning: servers cannot register by Java RMI, so list them or use SIP or HTTP heartbeats (docs/guides/migrating.md)';
const adminServer = 'replaced by the admin server, admin.listen: /status and /metrics';
const adminToken = 'replaced by admin.token';
const calls = 'not needed: the stamp in each call names its server, so there is no affinity cache';
const heirs =
  'replaced by the heir (failover target) of a server; without one, its calls fail over to several servers';
const noSmpp = 'not imported: Sailring balances SIP and HTTP, but not SMPP';
const ownAnswer = 'not needed: a request that no server accepts always gets an error response';
const ownHealth =
  'not needed: a server fails its health check when it repeatedly returns one of health.statuses';

/** The import report's text for each Restcomm key, under the name that the XML and properties formats share. */
const keys: Readonly<Record<string, ReportText>> = {
  host: 'imported as the address of sip.listeners, sip.internal and http.listeners',
  externalHost: 'imported as the address of sip.listeners and http.listeners',
  internalHost: 'imported as sip.internal.address',
  ipv6Host: 'imported as the address of sip.listeners for IPv6, where they have a port',
  externalIpv6Host: 'imported as the address of sip.listeners for IPv6',
  externalPort: 'imported as the port of sip.listeners, for UDP and TCP',
  externalUdpPort: clientPort,
  externalTcpPort: clientPort,
  externalWsPort: clientPort,
  externalTlsPort: securePort,
  externalWssPort: securePort,
  externalSecurePort: securePort,
  externalIpv6TlsPort: securePort,
  externalIpv6WssPort: securePort,
  isTransportWs: (old) =>
    old.isOn('isTransportWs')
      ? 'imported: sip.listeners use WS and WSS instead of TCP and TLS; servers must accept UDP or TCP'
      : 'not needed: it is off',
  externalTransport: 'replaced by sip.listeners: UDP and TCP, which the old balancer always opened',
  internalPort: serverPort,
  internalUdpPort: serverPort,
  internalTcpPort: serverPort,
  internalTlsPort: otherServerPort,
  internalWsPort: otherServerPort,
  internalWssPort: otherServerPort,
  internalSecurePort: otherServerPort,
  internalTransport: serverTransport,

  externalIpLoadBalancerAddress: 'imported as sip.publicAddress',
  externalLoadBalancerPort: frontPort,
  externalSecureIpLoadBalancerPort: frontPort,
  externalSecureLoadBalancerPort: frontPort,
  internalSecureIpLoadBalancerPort: otherServerPort,
  internalSecureLoadBalancerPort: otherServerPort,
  internalIpLoadBalancerAddress: 'imported as sip.internal.advertise',
  internalLoadBalancerPort: backPort,
  useIpLoadBalancerAddressInViaHeaders: (old) =>
    old.isOn('useIpLoadBalancerAddressInViaHeaders') &&
    old.get('externalIpLoadBalancerAddress', 'publicIp', 'public-ip', 'external-ip') === undefined
      ? 'not needed: there is no externalIpLoadBalancerAddress that Via could name'
      : 'imported as sip.useIpLoadBalancerAddressInViaHeaders, which is off by default',
  publicIp: publicHost,
  'public-ip': publicHost,
  'external-ip': publicHost,
  publicIpv6: ipv6Front,
  matchingHostnameForRoute: 'imported as sip.aliases',
  isFilterSubdomain: 'replaced by sip.aliases, which lists each name',

  algorithmClass: (old) => oldAlgorithm(old).report,
  sipHeaderAffinityKey: byHeader((old) => {
    const rules = ruleFile(old);
    return rules === undefined
      ? 'imported: the Call-ID is the default routing key'
      : `imported as a rule in ${rules.name}`;
  }),
  sipHeaderAffinityExclusionPattern: byHeader(() => 'imported as a rule in the same file'),
  sipHeaderAffinityFallbackKey: byHeader((old) =>
    old.get('sipHeaderAffinityExclusionPattern') === undefined
      ? 'not needed: there is no sipHeaderAffinityExclusionPattern'
      : 'imported as a rule in the same file',
  ),
  httpAffinityKey: 'imported as http.affinityKeys',
  callIdAffinityMaxTimeInCache: calls,
  userAffinityMaxTimeInCache: calls,
  callIdAffinityGroupFailover: heirs,
  userAffinityGroupFailover: heirs,
  subclusterMap: 'replaced by group of each server: see the comment in instances.list',
  persistentConsistentHashCacheConfiguration: 'not needed: peers share no cache',
  cacheConfiguration: 'not needed: peers share no cache',
  cacheConfigFile: 'not needed: peers share no cache',
  earlyDialogWorstCase: 'not needed: it was for tests',

  nodeTimeout:
    'replaced by health.silentMs: a server that does not respond for this long gets no new sessions',
  nodeExpiration: 'replaced by health.silentMs',
  nodeExpirationTaskInterval: 'not needed: it set how often nodeExpiration was checked',
  heartbeatInterval: 'not needed: it set how often nodeTimeout was checked',
  rmiRegistryPort: rmi,
  rmiRemoteObjectPort: rmi,
  configclass: register,
  type: register,
  ProtocolClassName: register,
  protocolClassName: register,
  moduleclass: register,
  pullPeriod: register,
  nodeName: register,
  heartbeatHost: heartbeats,
  heartbeatPort: heartbeats,
  heartbeatPorts: heartbeats,
  extraServerNodes: (old) =>
    areExtraServersReached(old)
      ? 'imported as instances.list'
      : 'replaced by a comment in instances.list: remote servers cannot respond to a loopback address',
  performanceTestingMode: (old) =>
    old.isOn('performanceTestingMode')
      ? 'imported: servers of instances.list get their share of calls'
      : 'not needed: it was for tests',
  maxRequestNumberWithoutResponse: 'imported as health.silentRequests',
  maxResponseTime: 'imported as health.silentMs',
  responsesStatusCodeNodeRemoval: 'imported as health.statuses',
  responseStatusCodeNodeRemoval: 'imported as health.statuses',
  responseReasonNodeRemoval: ownHealth,
  responsesReasonNodeRemoval: ownHealth,
  removeNodesOn500Response: 'replaced by health.statuses: add 500 there',
  maxNumberResponsesWithError: ownHealth,
  maxErrorTime: ownHealth,
  trafficRampupCyclePeriod: only('trafficPercentageIncrease', 'imported as rampUp.periodMs'),
  trafficPercentageIncrease: only(
    'trafficRampupCyclePeriod',
    'imported as rampUp.loadIncreaseFactor',
  ),

  blockedValues: 'imported as sip.protection.droppedUserAgents',
  'blocked-values': 'imported as sip.protection.droppedUserAgents',
  [scannersKey]: 'imported as sip.protection.droppedUserAgents',
  isSendTrying: 'not needed: servers send 100 Trying themselves',
  isSend5xxResponse: ownAnswer,
  isSend5xxResponseReasonHeader: ownAnswer,
  isSend5xxResponseSatusCode: ownAnswer,
  isUseWithNexmo: 'not needed: the Via headers of other hops are not changed',
  usePrettyEncoding: 'not needed: headers are left as they are',

  httpPort: 'imported as the port of http.listeners',
  httpsPort:
    'warning: this listener is commented out in http.listeners; enable it when you have its certificate as PEM files',
  unavailableHost: 'imported as http.unavailableHost',
  maxContentLength: 'not needed: bodies are streamed and may have any size',
  requestCheckPattern: 'replaced by health.path',

  keyStore: pem,
  trustStore: 'replaced by tls: { clientCa } of a listener, a PEM file',
  keyStorePassword: 'not needed: PEM files are protected by file permissions',
  trustStorePassword: 'not needed: PEM files are protected by file permissions',
  tlsClientProtocols: 'not needed: TLS 1.2 and 1.3 are enabled',
  enabledCipherSuites: 'not needed: the default cipher suites of Node are used',
  terminateTLSTraffic: 'not needed: the peer always terminates TLS',

  statisticPort: adminServer,
  apiPort: adminServer,
  jmxHtmlAdapterPort: adminServer,
  securityRequired: adminToken,
  login: adminToken,
  password: adminToken,
  shutdownTimeout: 'replaced by drainTimeoutMs',

  remoteServers: noSmpp,
  maxConnectionSize: noSmpp,
  nonBlockingSocketsEnabled: noSmpp,
  defaultSessionCountersEnabled: noSmpp,
  timeoutResponse: noSmpp,
  timeoutConnection: noSmpp,
  timeoutEnquire: noSmpp,
  reconnectPeriod: noSmpp,
  timeoutConnectionCheckClientSide: noSmpp,
  timeoutConnectionCheckServerSide: noSmpp,
  isUseRrSendSmppRequestToClient: noSmpp,
  isRemoteServerSsl: noSmpp,
  muxMode: noSmpp,
  toNodeAlgorithmClass: noSmpp,
  toProviderAlgorithmClass: noSmpp,
};

/** The import report's texts for groups of Restcomm keys, by name prefix. */
const families: readonly (readonly [start: string, report: ReportText])[] = [
  ['externalIpLoadBalancer', frontPort],
  ['internalIpLoadBalancer', backPort],
  ['externalIpv6LoadBalancer', ipv6Front],
  ['externalIpv6', clientPort],
  ['internalIpv6', 'warning: not imported: sip.internal is one address'],
  ['javax.net.ssl.', pem],
  ['javax.net.debug', 'not needed: it is for the Java runtime'],
  ['javax.sip.', 'not needed: it is for the JAIN SIP stack, and Sailring has its own'],
  ['gov.nist.', 'not needed: it is for the JAIN SIP stack, and Sailring has its own'],
  ['smpp', noSmpp],
  ['routingRules', 'replaced by advertise of each listener: clients and servers have their own'],
  ['urlrewrite', 'warning: not imported: rewrite URLs in a reverse proxy such as nginx'],
];

/**
 * Returns the line of the import report that describes how a Restcomm setting was converted.
 * @param activeYaml the new configuration without its comments
 */
export function describeSetting(old: OldBalancer, setting: Setting, activeYaml: string): string {
  const { name, value, overriddenBy } = setting;
  const report = Object.hasOwn(keys, name)
    ? keys[name]!
    : families.find(([start]) => name.startsWith(start))?.[1];
  if (report === undefined) return unknown(name);
  if (overriddenBy !== undefined)
    return `not needed: the same key in line ${overriddenBy} takes precedence`;
  if (value === '') return 'not needed: it is empty';
  if (value === '0' && name.endsWith('Port')) return 'not needed: port 0 means disabled';
  const text = typeof report === 'string' ? report : report(old);
  const isPortLost =
    name.endsWith('Port') &&
    text.startsWith('imported') &&
    !new RegExp(`(?:port: |:)0*${Number(value)}\\b`, 'u').test(activeYaml);
  return isPortLost
    ? 'warning: this port is not in effect: another key takes precedence, or its listener is missing or commented out'
    : text;
}

/** Returns whether a setting is a known key of the Restcomm load balancer. */
export function isKnown({ name }: Setting): boolean {
  return Object.hasOwn(keys, name) || families.some(([start]) => name.startsWith(start));
}

function unknown(name: string): string {
  const near = suggest(name, Object.keys(keys));
  const hint = near === undefined ? '' : `; did you mean "${near}"?`;
  return `unknown: this is not a key of the Restcomm load balancer${hint}`;
}

function only(other: string, report: string): ReportText {
  return (old) => (old.get(other) === undefined ? `not needed: there is no ${other}` : report);
}

function byHeader(report: (old: OldBalancer) => string): ReportText {
  return (old) =>
    oldAlgorithm(old).key === 'header'
      ? report(old)
      : 'not needed: the algorithm of this file does not read it';
}
