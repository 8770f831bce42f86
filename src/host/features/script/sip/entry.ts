import { noDigest } from '../../../../base/key-digest.ts';
import type { DetailedAssignment } from '../../../../cluster/messages/index.ts';
import { sha256Of16 } from '../../../../cluster/routing/sha256.ts';
import { followsAnother } from '../../../../proxy/sip-proxy/classify.ts';
import type { SipRequest } from '../../../../proxy/sip-proxy/request.ts';
import { branchOf } from '../../../../proxy/sip-proxy/rewrite/branch.ts';
import type { Ruling } from './ruling.ts';

/** What the peers know about the script's run for one transaction. Without a ruling, it is a claim. */
export interface Entry {
  /** The peer that runs the script, or has run it. */
  readonly peer: string;
  readonly sinceMs: number;
  /**
   * The result of {@link printOf} and the ruling, as JSON. Few entries are ever read, and the texts of a ruling are often
   * slices that would keep their whole request in memory.
   */
  readonly detail?: string | undefined;
}

/**
 * Names a transaction by what its CANCEL and ACK repeat. The name starts with `i` for an INVITE, and with `n` otherwise. The
 * source is included, so that no other party can use the ruling.
 */
export function nameOf({ message, arrival, sender }: SipRequest): string {
  const method = followsAnother(message) ? 'INVITE' : message.method;
  const hash = sha256Of16(`${branchOf(message)} ${method} ${sender ?? arrival.address}`);
  return (method === 'INVITE' ? 'i' : 'n') + hash;
}

/**
 * Hashes a request, so that another one with the same branch cannot use its ruling. Gateways may write the present time
 * into each retransmission (RFC 3261 sections 20.17 and 20.38), so those two headers are left out.
 */
export function printOf({ message, arrival }: SipRequest): string {
  const text = message.bytes
    .toString('latin1')
    .replaceAll(/\r\n(?:date|timestamp):[\w ,.:]*/giu, '');
  return sha256Of16(`${arrival.listener.name ?? ''}\n${text}`);
}

export function detailOf(print: string, ruling: Ruling): string {
  return JSON.stringify([print, ruling]);
}

/** Peers are authenticated, so their JSON is trusted. */
export function readDetail(detail: string): { print: string; ruling: Ruling } {
  const [print, ruling] = JSON.parse(detail) as [string, Ruling];
  return { print, ruling };
}

/** Whether the CANCEL of a transaction needs its ruling, in order to be written and routed like the INVITE. */
export function isLasting(name: string, { detail = '' }: Entry): boolean {
  return name.startsWith('i') && /"(?:uri|pool|trunks)":/u.test(detail);
}

export function onWire({ peer, detail }: Entry): DetailedAssignment {
  const claim = { instance: peer, keyDigest: noDigest };
  return detail === undefined ? claim : { ...claim, detail };
}

export function entryOf({ instance: peer, detail }: DetailedAssignment, sinceMs: number): Entry {
  return { peer, sinceMs, detail };
}
