import {
  otherSide,
  readSession,
  sessionDetails,
  sessionName,
  type Session,
  type Side,
} from '../../media/session.ts';
import { brief, type Stamper } from '../../../cluster/routing/stamp.ts';
import { hash64, type SipMessage } from '../../../protocol/sip/index.ts';
import type { SipRequest } from '../request.ts';
import { branchOf } from '../rewrite/branch.ts';

/**
 * The signed `ma` parameter of our Record-Route and Via, which leads any peer to the session of a message. It has the
 * form `<signature>~<engine>~<session>~<flags>~<details>`, and `!` separates several of them.
 */
export interface Anchor {
  readonly engine: string;
  readonly session: Session;
  /** The following members occur only in a Via, and describe its request. */
  readonly isInitial?: boolean;
  readonly hasOffer?: boolean;
  /** Whether an in-dialog request has taken the session to this engine, because the former one has failed. */
  readonly hasMoved?: boolean;
  /** Set for a peer's own offer, which moves only its receiver. The other party still uses the former engine. No parameter has this member. */
  readonly isOneSided?: boolean;
}

const parameterPattern = /;\s*ma\s*=\s*([\w.~!-]+)/u;

/** A request passes several sessions at once only between proxies that do not record-route. */
const anchorsMax = 4;

/** Returns the parameter with its leading `;`, or an empty string. */
export function anchorParameter(
  anchors: readonly Anchor[],
  callId: string,
  stamper: Stamper,
): string {
  const values = anchors.map(({ engine, session, isInitial, hasOffer, hasMoved }) => {
    const flags = `${isInitial ? 'i' : ''}${hasOffer ? 'o' : ''}${hasMoved ? 'm' : ''}`;
    const fields = [engine, sessionName(session), flags, sessionDetails(session)];
    const text = fields.join('~').replace(/~+$/u, '');
    return `${brief(stamper.sign('media', `${text};${callId}`))}~${text}`;
  });
  return values.length === 0 ? '' : `;ma=${values.join('!')}`;
}

/** Returns the unverified parameter in a URI or Via with its leading `;`, or an empty string. */
export function anchorParameterIn(text: string): string {
  return parameterPattern.exec(text)?.[0] ?? '';
}

/** Reads the anchors that the cluster has signed for this call, without repetitions. */
export function readAnchors(texts: readonly string[], callId: string, stamper: Stamper): Anchor[] {
  const values = new Set(
    texts.flatMap((text) => parameterPattern.exec(text)?.[1]?.split('!') ?? []),
  );
  return [...values].slice(0, anchorsMax).flatMap((value) => {
    const [signature = '', engine = '', name = '', flags = '', ...details] = value.split('~');
    const session = readSession(name, details.join('~'));
    const signed = `${value.slice(signature.length + 1)};${callId}`;
    if (session === undefined || !stamper.verifyBrief('media', signed, signature)) return [];
    return {
      engine,
      session,
      isInitial: flags.includes('i'),
      hasOffer: flags.includes('o'),
      hasMoved: flags.includes('m'),
    };
  });
}

/** Returns the anchors in our Routes. A strict router moves the first Route into the Request-URI (RFC 3261 section 16.4). */
export function anchorsOfRoutes({ message, recognised }: SipRequest, stamper: Stamper): Anchor[] {
  const texts = [message.requestUri, ...recognised.removed.map(({ text }) => text)];
  return readAnchors(texts, message.callId, stamper).map(({ engine, session }) => ({
    engine,
    session,
  }));
}

/** Returns the ID of the session of an initial INVITE, from that INVITE or its CANCEL. */
export function sessionIdOf(message: SipMessage): string {
  return shortHash(branchOf(message), 8);
}

/** Identifies the party with a From or To tag. */
export function partyOf(tag = ''): string {
  return shortHash(tag, 6);
}

/** Returns the side from which a request or response comes. */
export function sideOf({ fromTag, isRequest }: SipMessage, { caller, callerSide }: Session): Side {
  return (partyOf(fromTag) === caller) === isRequest ? callerSide : otherSide[callerSide];
}

/** Tags often differ only in their last character, and the second round spreads that over all digits. */
function shortHash(text: string, length: number): string {
  return hash64(hash64(text)).slice(0, length);
}
