import { networkText, parseNetwork } from '../../../../base/network.ts';
import { isNetwork } from '../../../config/address.ts';
import type { BanList, BanScreen } from '../ban-list.ts';
import { sourceText } from '../identity.ts';
import { banLimits } from '../limits.ts';
import {
  json,
  type AdminRequest,
  type Answer,
  type AuditLog,
  type Route,
} from '../../../admin/route.ts';
import { objectOf } from '../../../admin/state-change.ts';

export interface BansSource extends Pick<BanScreen, 'isExempt'> {
  /** Whether `sip.protection.ban` is not `false`. */
  isAutomatic(): boolean;
  readonly list: BanList;
}

/** Returns the routes that list, add and remove bans. A network contains a slash, so it is not passed in the path. */
export function banPages(source: BansSource, audit: AuditLog): readonly Route[] {
  const path = '/bans';
  const list = (): Answer =>
    json(200, { bans: source.list.all(), isAutomatic: source.isAutomatic() });
  return [
    { method: 'GET', path, isPrivate: true, serve: list },
    { method: 'PUT', path, serve: (request) => put(source, audit, request) },
    { method: 'DELETE', path, serve: (request) => remove(source, audit, request) },
  ];
}

async function put(source: BansSource, audit: AuditLog, request: AdminRequest): Promise<Answer> {
  const { address, forMs, ...unknown } = objectOf(await request.body()) ?? {};
  if (typeof address !== 'string' || !isDuration(forMs) || Object.keys(unknown).length > 0) {
    const error = `expected {"address": ADDRESS_OR_NETWORK}, and optionally "forMs": a whole number from 1000 to ${banLimits.manualMsMax}`;
    return json(400, { error });
  }
  const network = readNetwork(address);
  if (typeof network !== 'string') return network;
  if (parseNetwork(network).bits < banLimits.prefixBitsMin) {
    const error = `${network} covers too much of the internet; use a prefix of at least ${banLimits.prefixBitsMin} bits, or set trunksOnly on the listener`;
    return json(400, { error });
  }
  if (source.isExempt(network)) {
    const error = `${network} is never banned, because it belongs to a peer, a server, a trunk, the sprayer or sip.protection.allow`;
    return json(409, { error });
  }
  const ban = source.list.add(network, forMs);
  if (ban === undefined) {
    const error = `there are already ${banLimits.manualMax} manual bans; remove some, or use a firewall for long lists`;
    return json(507, { error });
  }
  audit(`admin: ${network} banned by ${request.by}`);
  return json(200, ban);
}

function remove(source: BansSource, audit: AuditLog, { query, by }: AdminRequest): Answer {
  const address = query.get('address');
  if (address === undefined) return json(400, { error: 'expected /bans?address=ADDRESS' });
  const network = readNetwork(address);
  if (typeof network !== 'string') return network;
  const removed = source.list.remove(network);
  const stillBannedBy = source.list.manualAround(network);
  if (removed.length > 0) {
    audit(`admin: the ban of ${network} removed by ${by}`);
    return json(200, { removed, stillBannedBy });
  }
  const [wider] = stillBannedBy;
  const error =
    wider === undefined
      ? `${network} has no ban; "sailring ban list" shows all bans`
      : `${network} has no ban of its own, but is part of the banned network ${wider}; remove that ban`;
  return json(404, { error });
}

function isDuration(forMs: unknown): forMs is number | undefined {
  if (typeof forMs !== 'number') return forMs === undefined;
  return Number.isInteger(forMs) && forMs >= 1_000 && forMs <= banLimits.manualMsMax;
}

/** Returns the one spelling of an address or network. An IPv6 address stands for its /64, in which a host moves freely. */
function readNetwork(written: string): string | Answer {
  const text = written.trim().replace(/^\[([^\]]*)\]/u, '$1');
  if (!isNetwork(text)) {
    const error = `${JSON.stringify(written.slice(0, 100))} is neither an IP address nor a network; write for example 203.0.113.7, 203.0.113.0/24 or 2001:db8::/48, without a port`;
    return json(400, { error });
  }
  if (!text.includes('/')) return sourceText(text);
  const { groups, bits } = parseNetwork(text);
  return networkText(groups, bits);
}
