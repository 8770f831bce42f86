import { brief, type Stamper } from '../../../cluster/routing/stamp.ts';
import type { SipMessage } from '../../../protocol/sip/index.ts';
import type { SipTarget } from '../sip-target.ts';
import { flowLetters, flowTransports } from './flow-id.ts';
import { addressText, readAddress } from './flow-token.ts';

/*
 * The far end of a dialog is the cluster's next hop on the outside: a carrier, a PBX or a phone. Its Contact or
 * Record-Route often does not say how to reach it. The URI may name an address behind NAT, or an IP address that the TLS
 * certificate lacks, and it never names our listener or trunk.
 *
 * The peer that sets up the dialog therefore writes these facts into the signed `fe` parameter of our Record-Route. The
 * server returns the parameter in the Route of each in-dialog request, so any peer can use it without shared state.
 *
 * The signature covers the far end's tag. The branches of a forked INVITE thus keep separate values, and a value never
 * applies to a request in the opposite direction.
 */

/** How the far end of a dialog is reached. A field is omitted if the default behaviour already gives the right result. */
export interface FarEnd {
  /** The flow name of the listener that the dialog uses. */
  readonly listener?: string | undefined;
  /** The source of the far end's response. */
  readonly source?: Pick<SipTarget, 'transport' | 'address' | 'port'> | undefined;
  /** The name to expect in the far end's TLS certificate. */
  readonly serverName?: string | undefined;
  readonly trunk?: string | undefined;
  /** Set if the call went to a carrier's address that belongs to no single trunk; see `SipTarget.isCarrier`. */
  readonly isCarrier?: boolean | undefined;
  /** The trunk whose topology hiding and `callDurationMs` apply, although its other settings do not. */
  readonly border?: string | undefined;
}

/** The dialog and the party that a `fe` parameter is valid for. */
export interface FarEndScope {
  readonly callId: string;
  /** The far end's tag, or an empty string in an outgoing request, where the tag may not be known yet. */
  readonly tag: string;
}

/** Matches `;fe=<signature>~<listener>~<source>~<server name>~<trunk>~c~<border>`, where trailing empty parts are omitted. */
const parameterPattern = /;fe=([\w-]{11})~([\w.!~-]+)/;
const namePattern = /^[\w.-]{1,253}$/;

/** Returns the signed `fe` parameter with its leading `;`, or an empty string if there is nothing to remember. */
export function farEndParameter(farEnd: FarEnd, scope: FarEndScope, stamper: Stamper): string {
  const { listener = '', source, serverName, trunk, isCarrier } = farEnd;
  const from = source && flowLetters[source.transport] + addressText(source.address, source.port);
  // The zone of a link-local address is valid on one machine only, and a URI cannot contain it.
  const portable = from === undefined || from.includes('%') ? '' : from;
  const text = [
    listener,
    portable,
    safeName(serverName),
    safeName(trunk),
    isCarrier === true ? 'c' : '',
    safeName(farEnd.border),
  ]
    .join('~')
    .replace(/~+$/, '');
  if (text === '') return '';
  return `;fe=${brief(stamper.sign('far-end', signedText(text, scope)))}~${text}`;
}

/** Returns the unverified `fe` parameter in a URI or Via with its leading `;`, or an empty string. */
export function farEndParameterIn(text: string): string {
  return parameterPattern.exec(text)?.[0] ?? '';
}

/** Returns the trunk in the `fe` parameter of a URI, without verifying it. */
export function unverifiedTrunkIn(uri: string): string | undefined {
  return parameterPattern.exec(uri)?.[2]?.split('~')[3];
}

/** Reads the `fe` parameter in a URI or Via. Returns undefined unless the cluster signed it for this scope. */
export function readFarEnd(uri: string, scope: FarEndScope, stamper: Stamper): FarEnd | undefined {
  const [, signature, text] = parameterPattern.exec(uri) ?? [];
  if (signature === undefined || text === undefined) return undefined;
  if (!stamper.verifyBrief('far-end', signedText(text, scope), signature)) return undefined;
  const [listener, from = '', serverName, trunk, mark, border] = text
    .split('~')
    .map((part) => part || undefined);
  const transport = flowTransports[from.charAt(0)];
  const address = readAddress(from.slice(1));
  const source = transport && address && { transport, ...address };
  return {
    listener,
    source,
    serverName,
    trunk,
    ...(mark === 'c' && { isCarrier: true }),
    ...(border !== undefined && { border }),
  };
}

/** A quick test that spares most messages the reading of their routes. A rare character is much faster to search for. */
export function mayHaveFarEnd({ text }: SipMessage): boolean {
  return text.includes('~') && text.includes(';fe=');
}

/** Returns the scope of the party that receives an in-dialog request, or that has sent a response. */
export function scopeOfTo({ callId, toTag }: SipMessage): FarEndScope | undefined {
  return toTag === undefined ? undefined : { callId, tag: toTag };
}

function safeName(name = ''): string {
  return namePattern.test(name) ? name : '';
}

function signedText(text: string, { callId, tag }: FarEndScope): string {
  return `${text};${tag};${callId}`;
}
