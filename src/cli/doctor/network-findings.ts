import type { X509Certificate } from 'node:crypto';
import type { Overview } from '../../observability/status/shape.ts';
import { NetworkSet, parseAddress } from '../../base/network.ts';
import { canonicalHost } from '../../host/config/address.ts';
import { expiresSoon } from '../../host/config/certificate-pair.ts';
import { objectIdentifier } from '../../base/der.ts';
import { acceptLimits } from '../../host/io/accept/limits.ts';
import { checkSipServer } from '../../host/io/sip-server-identity.ts';
import { finding, type Finding } from './finding.ts';
import type { Outcome, Served } from './probe.ts';
import { serverRestriction, socketText, type Target } from './targets.ts';
import { isPlaceholder } from '../../host/io/self-signed.ts';

const errorTexts: Readonly<Record<string, string>> = {
  timeout: 'no response',
  ECONNREFUSED: 'connection refused',
  ECONNRESET: 'connection reset',
  EHOSTUNREACH: 'no route to host',
  ENETUNREACH: 'no route to network',
};

const remedies: Readonly<Record<Target['place'], string>> = {
  listener: 'start the peer, or restart it if you have changed its listeners',
  floating: 'check that keepalived and the peer run on each host, and that the port is open',
  public: 'forward this port to the listener, or correct sip.publicAddress or advertise',
  outside: 'test it from outside, because a NAT or an allow list may block this host',
};

/** The facts that decide what the outcome of a probe proves. */
export interface Circumstances {
  /** Whether this host has the probed address, so that the probe has bypassed its firewall. */
  readonly isLocal: boolean;
  /** Whether the peer of this host is joining or draining, and therefore rejects new calls on purpose. */
  readonly isResting: boolean;
  readonly hasScript: boolean;
  readonly overview?: Overview | undefined;
}

/** Judges the outcome of a probe. */
export function probeFinding(target: Target, outcome: Outcome, known: Circumstances): Finding {
  const { place, restriction = '' } = target;
  const check = `${target.label} ${socketText(target)}`;
  const { status, error } = outcome;
  if (error !== undefined) return errorFinding(check, target, error, known.overview);
  if (status !== undefined && status >= 400) return rejectionFinding(check, target, status, known);
  const text =
    status === undefined
      ? `connected from this host; no request was sent, because ${restriction}`
      : `OPTIONS from this host got ${status}`;
  if (place === 'listener' || !known.isLocal) return finding('ok', check, text);
  const bypass = `${text}, but this host has the address, so its firewall was not tested`;
  return finding('skipped', check, bypass, 'test the address from another host');
}

function rejectionFinding(
  check: string,
  { place, transport }: Target,
  status: number,
  { isResting, hasScript }: Circumstances,
): Finding {
  const text = `OPTIONS from this host got ${status}`;
  if (status === 503 && !transport.startsWith('http')) {
    if (place === 'listener' && isResting)
      return finding('skipped', check, `${text}, because the peer is joining or draining`);
    // One peer that is not ready is no outage.
    const result = place === 'listener' ? 'warning' : 'failed';
    return finding(result, check, `${text}: no new calls are accepted`, 'run "sailring status"');
  }
  if (place === 'outside') return finding('skipped', check, text, remedies.outside);
  if (hasScript && transport.startsWith('http') && status < 500)
    return finding('ok', check, `${text}, which may be the decision of the routing script`);
  return finding('warning', check, text, 'check that no other program uses this address');
}

/** Returns the peer on another host that is the only holder of a floating address, as `sailring status` shows it. */
function otherHolder({ address }: Target, overview: Overview | undefined): string | undefined {
  const row = overview?.floating?.addresses.find((it) => it.address === canonicalHost(address));
  return row?.state === 'up' ? row.holders.find((name) => name !== overview?.peer) : undefined;
}

/** A firewall that admits only carriers drops the probes of other hosts, so their silence alone proves nothing. */
function errorFinding(check: string, target: Target, error: string, overview?: Overview): Finding {
  const { place, restriction } = target;
  const text = errorTexts[error] ?? error;
  const isDropped = error === 'timeout' || error === 'EHOSTUNREACH';
  const holder = place === 'floating' && isDropped ? otherHolder(target, overview) : undefined;
  if (holder === undefined)
    return finding(place === 'outside' ? 'skipped' : 'failed', check, text, remedies[place]);
  const silence = `${text}, although ${holder} has the address`;
  return restriction === serverRestriction
    ? finding(
        'warning',
        check,
        silence,
        `open the port on ${holder} for the hosts of all SIP servers`,
      )
    : finding(
        'skipped',
        check,
        silence,
        `open the port on ${holder}, unless it admits only clients`,
      );
}

/** Only public CAs embed Certificate Transparency timestamps (RFC 6962 section 3.3). */
const transparency = objectIdentifier('1.3.6.1.4.1.11129.2.4.2');

/**
 * Judges the certificate that a socket has served.
 *
 * @param onDisk the fingerprints of the certificates in `target.files`
 */
export function certificateFinding(
  target: Target,
  { certificate, chainError }: Served,
  onDisk: readonly string[],
  nowMs: number,
): Finding {
  const check = `certificate ${socketText(target)}`;
  const { files = [] } = target;
  const { validFromDate: from, validToDate: to } = certificate;
  const failed = (text: string, remedy: string): Finding => finding('failed', check, text, remedy);
  if (isPlaceholder(certificate))
    return failed(
      'the CA has not issued the certificate of tls.acme yet',
      'run "sailring status" for the last error and the next attempt',
    );
  if (onDisk.length > 0 && !onDisk.includes(certificate.fingerprint256))
    return failed(
      `it is not the one in ${files.join(' or ')}`,
      `the peer loads new files within ${acceptLimits.certificateRefreshMs / 1_000} s; otherwise see its log, or restart it if you have changed the path`,
    );
  if (to.getTime() <= nowMs) return failed(`it expired on ${to.toISOString()}`, 'renew it');
  if (from.getTime() > nowMs)
    return failed(`it is not valid until ${from.toISOString()}`, 'check the clock of this host');
  const what = `for ${certificate.subjectAltName ?? certificate.subject}`;
  if (isChainBroken(certificate, chainError))
    return failed(
      `its chain cannot be verified (${chainError!})`,
      'append the current intermediate certificates of your CA to the certificate file',
    );
  if (!hasName(certificate, target)) return nameFinding(check, target, what);
  const text = `${what}, expires on ${to.toISOString()}${trustText(chainError)}`;
  return expiresSoon(certificate, nowMs)
    ? finding('warning', check, text, 'renew it')
    : finding('ok', check, text);
}

/** Browsers accept neither a SIP URI nor the common name as the name of a server (RFC 9525 section 2). */
function hasName(certificate: X509Certificate, { names = [], transport }: Target): boolean {
  const matches = (name: string): boolean =>
    transport === 'https'
      ? certificate.checkHost(name, { subject: 'never' }) !== undefined
      : checkSipServer(name, certificate.toLegacyObject(), true) === undefined;
  return names.length === 0 || names.some((name) => matches(name.replace(/\.$/u, '')));
}

/** The configuration has no public name for HTTP, and browsers may use another one than phones do. */
function nameFinding(check: string, { names = [], transport }: Target, what: string): Finding {
  const text = `it is ${what}, not for ${names[0]!}`;
  const remedy = 'install a certificate for that name';
  return transport === 'https'
    ? finding('warning', check, text, `${remedy}, unless browsers use another name`)
    : finding('failed', check, text, remedy);
}

function isChainBroken(certificate: X509Certificate, chainError: string | undefined): boolean {
  if (chainError === undefined) return false;
  return chainError === 'CERT_HAS_EXPIRED' || certificate.raw.includes(transparency);
}

function trustText(chainError: string | undefined): string {
  return chainError === undefined ? '' : ', self-signed or from a private CA';
}

const privateNetworks = new NetworkSet([
  ...['10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16'],
  ...['100.64.0.0/10', 'fc00::/7'],
]);

function isPrivate(address: string): boolean {
  const groups = parseAddress(address);
  return groups !== undefined && privateNetworks.has(groups);
}

/** Judges the addresses to which a public name resolves. */
export function dnsFinding(
  name: string,
  addresses: readonly string[],
  floating: readonly string[],
): Finding {
  const check = `dns ${name}`;
  if (addresses.length === 0) {
    const remedy = 'add an A or AAAA record, and check the name servers of this host';
    return finding('failed', check, 'the name does not resolve', remedy);
  }
  const text = `resolves to ${addresses.join(', ')}`;
  const expected = floating.map(canonicalHost);
  const others = addresses.filter((address) => !expected.includes(canonicalHost(address)));
  if (floating.length === 0 || others.length === 0) return finding('ok', check, text);
  if (floating.some(isPrivate) && !others.some(isPrivate))
    return finding('ok', check, `${text}, which a NAT must forward to ${floating.join(', ')}`);
  return finding(
    others.length === addresses.length ? 'failed' : 'warning',
    check,
    `${text}, but ${others.join(', ')} is not in sip.floating.public`,
    `point the name at ${floating.join(', ')} only`,
  );
}
