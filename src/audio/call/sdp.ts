/** Offers and answers for one stream of G.711 with telephone events (RFC 3264, RFC 4733). */
import { isIP, SocketAddress } from 'node:net';
import { parse, type MediaDescription, type SessionDescription } from 'sdp-transform';
import type { Endpoint, RemoteMedia } from '../engine/messages.ts';
import { audioLimits } from '../limits.ts';
import { frameMs, sampleRate } from '../sound/frame.ts';
import { codecOf, payloadTypes, type Codec } from '../sound/g711.ts';

const defaultKeyType = 101;

/** Only these lines are parsed, because some expressions for other attributes take quadratic time. */
const usedLine = /^(?:[mc]=|a=(?:rtpmap:|mid:|sendrecv|sendonly|recvonly|inactive)).{0,512}$/gmu;

/** A remote party's description. `media` is undefined if it has no stream that the library can use. */
export interface RemoteDescription {
  readonly sections: readonly MediaDescription[];
  /** The index of the section with the audio. It is that of a new section if there is none. */
  readonly audioAt: number;
  readonly media: RemoteMedia | undefined;
  readonly keyType: number | undefined;
}

/** Returns whether a body, which may be multipart, contains a description. */
export function hasSdp(body: string): boolean {
  return /^m=/mu.test(body);
}

/** @param local its address family is the only one that can be used */
export function readDescription(text: string, local: Pick<Endpoint, 'address'>): RemoteDescription {
  const lines = text.length > audioLimits.sdpBytesMax ? [] : (text.match(usedLine) ?? []);
  const session = parse(lines.map((line) => line.trim()).join('\n'));
  const sections = session.media;
  for (const [audioAt, section] of sections.entries()) {
    const keyType = typesOf(section).find((type) => nameOf(section, type) === 'TELEPHONE-EVENT');
    const media = mediaOf(section, session, keyType, isIP(local.address));
    if (media !== undefined) return { sections, audioAt, media, keyType };
  }
  const firstAudio = sections.findIndex(({ type }) => type === 'audio');
  const audioAt = firstAudio < 0 ? sections.length : firstAudio;
  return { sections, audioAt, media: undefined, keyType: undefined };
}

function mediaOf(
  section: MediaDescription,
  session: SessionDescription,
  keyType: number | undefined,
  family: number,
): RemoteMedia | undefined {
  const { port } = section;
  const payloadType = typesOf(section).find((it) => codecIn(section, it) !== undefined);
  if (!isPlainAudio(section) || payloadType === undefined) return undefined;
  const { connection, direction = 'sendrecv' } = { ...session, ...section };
  const address = canonicalAddress(connection?.ip ?? '');
  // This address is the old way to hold a call (RFC 3264 section 8.4).
  const isHeld = ['0.0.0.0', '::'].includes(address);
  if (isIP(address) !== family && !isHeld) return undefined;
  return {
    address,
    port,
    payloadType,
    codec: codecIn(section, payloadType)!,
    // An answer may choose its own number, and its author then sends that of the offer (RFC 3264 section 6.1).
    keyTypes: [keyType ?? defaultKeyType, defaultKeyType].filter((it) => it !== payloadType),
    sends: direction.startsWith('send'),
    receives: !isHeld && direction.includes('recv'),
  };
}

/** Returns an IP address as a socket reports it, or an empty string for any other text. */
export function canonicalAddress(text: string): string {
  const family = isIP(text);
  return family === 0
    ? ''
    : new SocketAddress({ address: text, family: family === 6 ? 'ipv6' : 'ipv4' }).address;
}

function isPlainAudio({ type, port, protocol }: MediaDescription): boolean {
  const isPort = Number.isInteger(port) && port > 0 && port <= 0xff_ff;
  return type === 'audio' && isPort && isPlainRtp(protocol);
}

function isPlainRtp(protocol: string | undefined): boolean {
  return /^RTP\/AVPF?$/iu.test(protocol ?? '');
}

/** Whatever its types say, the parser returns each field that looks like a number as one. */
function textOf(field: string | number): string {
  return String(field);
}

function typesOf({ payloads = '' }: MediaDescription): number[] {
  const types = textOf(payloads).match(/\d+/gu) ?? [];
  return types.map(Number).filter((type) => type < 128);
}

/** Returns the name of an encoding at 8 kHz in upper case. */
function nameOf({ rtp }: MediaDescription, payloadType: number): string | undefined {
  const entry = rtp.find(({ payload }) => payload === payloadType);
  if (entry === undefined) return codecOf(payloadType);
  return (entry.rate ?? sampleRate) === sampleRate ? textOf(entry.codec).toUpperCase() : undefined;
}

function codecIn(section: MediaDescription, payloadType: number): Codec | undefined {
  const name = nameOf(section, payloadType);
  return name === 'PCMU' || name === 'PCMA' ? name : undefined;
}

/** Accepts the offer's first codec, and mirrors its direction (RFC 3264 section 6.1). */
export function answerTo(offer: RemoteDescription, media: RemoteMedia, local: Endpoint): string {
  const { sends, receives, codec, payloadType } = media;
  const whileReceiving = sends ? 'sendrecv' : 'sendonly';
  const direction = receives ? whileReceiving : sends ? 'recvonly' : 'inactive';
  return describe(offer, local, [[payloadType, codec]], offer.keyType, direction);
}

/** Offers both codecs, with the present one first. A later offer must keep all sections of the call (RFC 3264 section 8). */
export function offerAfter(present: RemoteDescription, local: Endpoint): string {
  const codecs: readonly Codec[] =
    present.media?.codec === 'PCMA' ? ['PCMA', 'PCMU'] : ['PCMU', 'PCMA'];
  const formats = codecs.map((codec) => [payloadTypes[codec], codec] as const);
  return describe(present, local, formats, present.keyType ?? defaultKeyType, 'sendrecv');
}

/** The peer continues the `o=` line of a call, so the first version suits every description. */
function describe(
  { sections, audioAt }: RemoteDescription,
  { address, port }: Endpoint,
  codecs: readonly (readonly [payloadType: number, name: string])[],
  keyType: number | undefined,
  direction: string,
): string {
  const formats =
    keyType === undefined ? codecs : [...codecs, [keyType, 'telephone-event'] as const];
  const remote = sections[audioAt];
  const protocol = isPlainRtp(remote?.protocol) ? remote!.protocol : 'RTP/AVP';
  const audio = [
    `m=audio ${port} ${protocol} ${formats.map(([type]) => type).join(' ')}`,
    ...midOf(remote),
    ...formats.map(([type, name]) => `a=rtpmap:${type} ${name}/${sampleRate}`),
    ...(keyType === undefined ? [] : [`a=fmtp:${keyType} 0-15`]),
    `a=ptime:${frameMs}`,
    `a=${direction}`,
  ];
  const host = `IN IP${isIP(address)} ${address}`;
  const media = sections.map(rejected).toSpliced(audioAt, 1, audio).flat();
  return ['v=0', `o=- ${port} 1 ${host}`, 's=-', `c=${host}`, 't=0 0', ...media, ''].join('\r\n');
}

/** A rejected stream has port 0 and still needs one format (RFC 3264 section 6). */
function rejected(section: MediaDescription): string[] {
  const {
    type = 'audio',
    protocol = 'RTP/AVP',
    payloads = 0,
  } = section as Partial<MediaDescription>;
  return [`m=${type} 0 ${protocol} ${textOf(payloads).split(' ')[0]}`, ...midOf(section)];
}

function midOf(section: MediaDescription | undefined): string[] {
  return section?.mid === undefined ? [] : [`a=mid:${section.mid}`];
}
