import type { MediaProfile } from '../../base/media-profile.ts';
import { dictionaryOf, listOf, textOf, type Dictionary } from './ng-codec.ts';
import type { TransportCode } from './transport.ts';

/** The side of a party: clients and carriers are outside, and the cluster's servers are inside. */
export type Side = 'outside' | 'inside';

export const sides = ['outside', 'inside'] as const;

export const otherSide = { outside: 'inside', inside: 'outside' } as const;

/**
 * The media path that one INVITE opens between the two sides. The engine knows it by the Call-ID and two tags of our own,
 * which contain its name. The branches of a forking server thus get separate ports, and ending one cannot end another.
 */
export interface Session extends Readonly<Record<Side, MediaProfile>> {
  /** A hash of the INVITE's transaction. */
  readonly id: string;
  /** The caller's party, which is a hash of its From tag, and its side. */
  readonly caller: string;
  readonly callerSide: Side;
  readonly isV6: Readonly<Record<Side, boolean>>;
  /** The transport in the INVITE. The tags have neither this member nor the next two; see {@link sessionDetails}. */
  readonly callerTransport: TransportCode;
  /** The flow name of the listener and the name of the trunk of the party outside. Each is empty unless it has media keys. */
  readonly listener: string;
  readonly trunk: string;
}

/** What the peers have recorded about the party on one side, in the label of its tag. */
export interface Label {
  /** A hash of the party's SIP tag. It is empty until the party has sent an SDP. */
  readonly party: string;
  /** Whether the party has accepted the session with a 2xx. */
  readonly isFinal: boolean;
  /** The RSeq and CSeq of the reliable provisional response that has carried the party's latest offer, if one has. */
  readonly offeredIn: string;
}

/** A session as an engine reports it. */
export interface SessionState {
  readonly session: Session;
  readonly labels: Readonly<Record<Side, Label>>;
  /** The sides whose tags the engine knows. It learns that of an answerer with the first answer. */
  readonly knownSides: readonly Side[];
  /** The engine's description of the media streams of each side. */
  readonly medias: Readonly<Record<Side, readonly Dictionary[]>>;
  readonly reply: Dictionary;
}

const profiles: Readonly<Record<string, MediaProfile>> = { r: 'rtp', s: 'srtp', w: 'webrtc' };

export function sessionName({ id, caller, callerSide, outside, inside, isV6 }: Session): string {
  const families = Number(isV6.outside) + 2 * Number(isV6.inside);
  return `${id}${caller}${callerSide[0]}${outside[0]}${inside[0]}${families}`;
}

/** Returns the members that are not part of the name, whose format is fixed. */
export function sessionDetails({ callerTransport, listener, trunk }: Session): string {
  return `${callerTransport}~${listener}~${trunk}`.replace(/~+$/u, '');
}

export function readSession(name: string, details = ''): Session | undefined {
  if (!/^[0-9a-v]{14}[io][rsw]{2}[0-3]$/u.test(name)) return undefined;
  const [callerTransport = '', listener = '', trunk = ''] = details.split('~');
  return {
    callerTransport,
    listener,
    trunk,
    id: name.slice(0, 8),
    caller: name.slice(8, 14),
    callerSide: name[14] === 'i' ? 'inside' : 'outside',
    outside: profiles[name[15]!]!,
    inside: profiles[name[16]!]!,
    isV6: { outside: Number(name[17]) % 2 === 1, inside: Number(name[17]) >= 2 },
  };
}

export function engineTag(session: Session, side: Side): string {
  return `${sessionName(session)}-${side}`;
}

/** The fourth field is empty, because released peers read the fields by position. The fifth one completes the session for a request without our Route. */
export function labelText({ party, isFinal, offeredIn }: Label, session: Session): string {
  return `${party}/${isFinal ? 'final' : 'early'}/${offeredIn}//${sessionDetails(session)}`;
}

/** Returns our sessions in the reply to a `query`. */
export function sessionsIn(reply: Dictionary): SessionState[] {
  const tags = dictionaryOf(reply['tags']);
  const names = new Set(Object.keys(tags).map((tag) => tag.replace(/-(?:out|in)side$/u, '')));
  return [...names].flatMap((name) => {
    const details = sides.map((side) =>
      textOf(dictionaryOf(tags[`${name}-${side}`])['label'])
        .split('/')
        .at(4),
    );
    const session = readSession(name, details.find(Boolean));
    if (session === undefined) return [];
    const bySide = <Value>(read: (party: Dictionary) => Value): Record<Side, Value> => ({
      outside: read(dictionaryOf(tags[engineTag(session, 'outside')])),
      inside: read(dictionaryOf(tags[engineTag(session, 'inside')])),
    });
    const labels = bySide(({ label }) => readLabel(textOf(label)));
    return {
      session,
      labels,
      knownSides: sides.filter((side) => engineTag(session, side) in tags),
      medias: bySide(({ medias }) => listOf(medias).map(dictionaryOf)),
      reply,
    };
  });
}

function readLabel(text: string): Label {
  const [party = '', stage, offeredIn = ''] = text.split('/');
  return { party, isFinal: stage === 'final', offeredIn };
}

export function isConfirmed({ labels }: SessionState): boolean {
  return labels.outside.isFinal || labels.inside.isFinal;
}

/** Whether an in-dialog offer, which has no label, has created a session that no answer has completed. */
export function isOrphan({ labels, medias }: SessionState): boolean {
  const hasAddress = ({ streams }: Dictionary): boolean =>
    Boolean(dictionaryOf(dictionaryOf(listOf(streams)[0])['advertised endpoint'])['port']);
  const hasSentSdp = (side: Side): boolean => medias[side].some(hasAddress);
  return sides.every((side) => labels[side].party === '') && !sides.every(hasSentSdp);
}

/** Returns the party of the callee whose media the session carries, or an empty string if none has sent an SDP. */
export function calleeOf({ labels, session }: SessionState): string {
  return labels[otherSide[session.callerSide]].party;
}
