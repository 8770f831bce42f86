import type { KeyDigest } from '../../../base/key-digest.ts';
import { viaParameter, type SipMessage, type Via } from '../../../protocol/sip/index.ts';
import {
  brief,
  stampParameters,
  type Stamp,
  type Stamper,
  type ViaOrigin,
} from '../../../cluster/routing/stamp.ts';
import { isClientUdpFlow } from '../flows/flow-id.ts';
import { withRealSender } from './calling-server.ts';

/** The signed parameters of our Via, which let any peer forward a response without transaction state. */
export interface ReturnPath extends ViaOrigin {
  /**
   * For an application's request, the stamp selects the failover target for the responses. For a client's request,
   * `beroute` holds the UDP address to respond to instead; see {@link addressText}. For a SIP server's request, it
   * holds both the instance and the address; see `calling-server.ts`.
   */
  readonly stamp: Stamp;
}

/** A return path as a Via states it. */
interface UnverifiedPath extends ReturnPath {
  readonly signature: string;
}

/** The latest result of {@link readUnverified}, because several steps need the return path of the same response. */
let last: { readonly via: Via; readonly path: UnverifiedPath } | undefined;

/** Writes the return path in the long form, which peers of all releases can read. */
export function returnPathParameters(path: ReturnPath, callId: string, stamper: Stamper): string {
  const { ingressPeer, flow, stamp } = path;
  const signature = stamper.signVia(stamp, path, callId);
  return `;felb=${ingressPeer};connid=${flow}${stampParameters(stamp, signature)}`;
}

/**
 * Writes the return path in the short form, `sr=<peer>~<flow>~<signature>~<beroute>~<bekey>`, without trailing empty
 * parts.
 */
export function shortReturnPath(path: ReturnPath, callId: string, stamper: Stamper): string {
  const { ingressPeer, flow, stamp } = path;
  const { bekey, beroute } = stamp;
  const end = bekey === '' ? (beroute === '' ? '' : `~${beroute}`) : `~${beroute}~${bekey}`;
  return `;sr=${ingressPeer}~${flow}~${brief(stamper.signVia(stamp, path, callId))}${end}`;
}

/** Reads the return path in the top Via. Returns undefined unless this cluster signed it for the message's Call-ID. */
export function readReturnPath(message: SipMessage, stamper: Stamper): ReturnPath | undefined {
  const via = message.topVia;
  if (via === undefined) return undefined;
  const { ingressPeer, flow, signature, stamp } = readUnverified(via);
  if (ingressPeer === '' || flow === '' || signature === '') return undefined;
  const isOurs = stamper.verifyVia(stamp, { ingressPeer, flow }, message.callId, signature);
  return isOurs ? { ingressPeer, flow, stamp: withRealSender(stamp, stamper) } : undefined;
}

/** Reads the return path in a Via without verifying its signature. */
export function readUnverified(via: Via): UnverifiedPath {
  if (last?.via !== via) last = { via, path: readParameters(via.parameters) };
  return last.path;
}

function readParameters(parameters: string): UnverifiedPath {
  const short = written(parameters, ';sr=');
  if (short !== '') return readShort(short);
  return {
    ingressPeer: written(parameters, ';felb='),
    flow: written(parameters, ';connid='),
    signature: written(parameters, ';besig='),
    stamp: {
      bekey: written(parameters, ';bekey=') as KeyDigest,
      beroute: written(parameters, ';beroute='),
    },
  };
}

function readShort(text: string): UnverifiedPath {
  let at = 0;
  // `split` calls into the V8 runtime, which takes longer than scanning this short text.
  const next = (): string => {
    if (at > text.length) return '';
    const found = text.indexOf('~', at);
    const end = found < 0 ? text.length : found;
    const part = text.slice(at, end);
    at = end + 1;
    return part;
  };
  const [ingressPeer, flow, signature, beroute, bekey] = [next(), next(), next(), next(), next()];
  return { ingressPeer, flow, signature, stamp: { bekey: bekey as KeyDigest, beroute } };
}

/**
 * Returns the value of a parameter of our Via, or an empty string. The fast path expects the exact text that the
 * cluster wrote, but an application that re-serialises the Via may have added white space.
 *
 * @param before the parameter name in the form `;name=`
 */
function written(parameters: string, before: string): string {
  const at = parameters.indexOf(before);
  if (at < 0) return viaParameter(parameters, before.slice(1, -1)) ?? '';
  const start = at + before.length;
  const next = parameters.indexOf(';', start);
  return parameters.slice(start, next < 0 ? undefined : next).trimEnd();
}

/**
 * Whether the client will retransmit a request that gets no response, which it does over UDP (RFC 3261 section 17.1).
 */
export function isRetransmitted({ topVia }: SipMessage): boolean {
  const flow = topVia === undefined ? '' : readUnverified(topVia).flow;
  return flow === '' ? topVia?.transport === 'UDP' : isClientUdpFlow(flow);
}
