/**
 * SDP for calls that a module makes or accepts without a body. The peer handles no media, so it negotiates one inactive
 * audio stream (RFC 3264). A phone still checks that stream's codec and keying, and hangs up if they are incomplete.
 */
import { createHash } from 'node:crypto';

/**
 * The media port in the SDP that the peer generates. It is the discard port (RFC 863), because no media is received.
 */
const discardPort = 9;

/** Payload types from this number on have no meaning without an `rtpmap` (RFC 3551 section 3). */
const firstDynamicPayloadType = 96;

/** The static payload type of comfort noise (RFC 3389). */
const comfortNoise = '13';

/** Matches the RTP formats, such as DTMF events, that accompany a codec and cannot be the only format of a stream. */
const auxiliaryEncoding = /^(?:telephone-event|tone|cn|red|rtx|ulpfec|flexfec[^/]*)\//i;

/** The length of master key plus salt for each SRTP crypto suite (RFC 4568, RFC 6188, RFC 7714). */
const srtpKeyBytes: ReadonlyMap<string, number> = new Map([
  ['AES_CM_128_HMAC_SHA1_80', 30],
  ['AES_CM_128_HMAC_SHA1_32', 30],
  ['F8_128_HMAC_SHA1_80', 30],
  ['AES_192_CM_HMAC_SHA1_80', 38],
  ['AES_192_CM_HMAC_SHA1_32', 38],
  ['AES_256_CM_HMAC_SHA1_80', 46],
  ['AES_256_CM_HMAC_SHA1_32', 46],
  ['AEAD_AES_128_GCM', 28],
  ['AEAD_AES_256_GCM', 44],
]);

/** An answer must repeat these session parameters of the crypto line that it accepts (RFC 4568 section 6.3). */
const negotiatedSrtpParameter = /^(?:UNENCRYPTED_SRTC?P|UNAUTHENTICATED_SRTP)$/i;

/** The session-level lines that an answer depends on. They apply to each stream that has no such line itself. */
const inheritedLines = ['c=', 't=', 'a=group:BUNDLE ', 'a=fingerprint:', 'a=setup:', 'a=ice-pwd:'];

/** The content type of session descriptions (RFC 8866). */
export const sdpField = ['Content-Type', 'application/sdp'] as const;

/** The values of the `o=` line (RFC 8866 section 5.2). */
export interface Origin {
  /** The SDP session id, which is the same in all session descriptions of one call. */
  readonly id: number;
  /** The SDP session version, which rises with each session description that may differ from the previous one. */
  readonly version: number;
}

/** One `m=` line of an offer. */
interface Stream {
  readonly media: string;
  readonly port: number;
  readonly protocol: string;
  readonly formats: readonly string[];
  /** The stream's own lines, followed by the session-level lines, which are its defaults. */
  readonly lines: readonly string[];
}

/** Returns whether a body, which may be multipart, contains a session description. */
export function hasSdp(body: string): boolean {
  return /^(?:v=0|m=)/m.test(body);
}

/**
 * Builds an offer of inactive audio. It has PCMU and PCMA, which every phone supports (RFC 3551).
 *
 * @param negotiated the call's {@link negotiatedMedia}, which is offered instead
 */
export function silentOffer(origin: Origin, negotiated?: string): string {
  if (negotiated !== undefined) {
    // An offerer leaves the choice of the DTLS role to the answerer (RFC 5763 section 5).
    return negotiated
      .replace(/^o=sailring \d+ \d+/m, `o=sailring ${origin.id} ${origin.version}`)
      .replace(/^a=setup:\w+/m, 'a=setup:actpass');
  }
  return describe(origin, [], [`m=audio ${discardPort} RTP/AVP 0 8`, 'a=inactive']);
}

/**
 * Returns an SDP answer with its version set to 0, as the template for the peer's later offers in the same call. Those
 * offers need the same media lines (RFC 3264 section 8), and the phone may support no other media. Returns undefined if
 * the default offer is sufficient.
 */
export function negotiatedMedia(answer: string): string | undefined {
  const streams = answer.match(/^m=.*/gm) ?? [];
  const isDefault = streams.length === 1 && /^m=audio 9 RTP\/AVP [08]$/.test(streams[0]);
  if (streams.length === 0 || (isDefault && answer.includes('c=IN IP4'))) return undefined;
  return answer.replace(/^(o=sailring \d+) \d+/m, '$1 0');
}

/**
 * Accepts the first usable audio stream of an offer as inactive and rejects all other streams. Inactive is a valid answer
 * to every direction (RFC 3264 section 6.1).
 */
export function silentAnswer(offer: string, origin: Origin): string {
  const { session, streams } = parseOffer(offer);
  const lines: string[] = [];
  let accepted: Stream | undefined;
  for (const stream of streams) {
    const answer = accepted === undefined ? acceptStream(stream, origin) : undefined;
    if (answer !== undefined) accepted = stream;
    lines.push(...(answer ?? rejectStream(stream)));
  }
  if (accepted === undefined) return describe(origin, session, lines);
  return describe(origin, accepted.lines, [...bundleGroup(accepted), ...lines]);
}

/** Builds an answer that rejects all streams of an offer. */
export function rejectingAnswer(offer: string, origin: Origin): string {
  const { session, streams } = parseOffer(offer);
  return describe(origin, session, streams.flatMap(rejectStream));
}

function parseOffer(offer: string): { session: string[]; streams: Stream[] } {
  const [session = [], ...sections] = `\n${offer}`
    .split(/\n(?=m=)/)
    .map((section) => section.split(/[\r\n]+/).map((line) => line.trim()));
  // Each stream gets a copy of the session-level lines, so only the first line of each kind is kept.
  const defaults = inheritedLines.flatMap(
    (prefix) => session.find((line) => line.startsWith(prefix)) ?? [],
  );
  const streams = sections.map(([first = '', ...lines]): Stream => {
    const [media = '', port = '', protocol = 'RTP/AVP', ...formats] = first.slice(2).split(/\s+/);
    const portNumber = Number.parseInt(port, 10);
    return { media, port: portNumber, protocol, formats, lines: [...lines, ...defaults] };
  });
  return { session: defaults, streams };
}

/** Returns the rest of the first line that starts with `prefix`. */
function valueOf(lines: readonly string[], prefix: string): string | undefined {
  return lines.find((line) => line.startsWith(prefix))?.slice(prefix.length);
}

/** Returns the first line that starts with `prefix`, for the answer to repeat. */
function repeated({ lines }: Stream, prefix: string): string[] {
  const value = valueOf(lines, prefix);
  return value === undefined ? [] : [prefix + value];
}

/**
 * Builds the part of an SDP answer that accepts a stream. Returns undefined if the stream is disabled, is not audio, or
 * has no usable codec or encryption keys.
 */
function acceptStream(stream: Stream, origin: Origin): string[] | undefined {
  if (stream.media !== 'audio' || !(stream.port > 0)) return undefined;
  const codec = firstCodec(stream);
  const keying = keyingOf(stream, origin);
  if (codec === undefined || keying === undefined) return undefined;
  return [
    `m=audio ${discardPort} ${stream.protocol} ${codec}`,
    ...repeated(stream, 'a=mid:'),
    ...repeated(stream, `a=rtpmap:${codec} `),
    ...repeated(stream, `a=fmtp:${codec} `),
    ...keying,
    ...(stream.lines.includes('a=rtcp-mux') ? ['a=rtcp-mux'] : []),
    'a=inactive',
  ];
}

/** A rejected stream has port 0 and still needs one format (RFC 3264 section 6). */
function rejectStream(stream: Stream): string[] {
  const [format = '0'] = stream.formats;
  return [
    `m=${stream.media} 0 ${stream.protocol} ${format}`,
    ...repeated(stream, 'a=mid:'),
    ...repeated(stream, `a=rtpmap:${format} `),
  ];
}

function firstCodec({ formats, lines }: Stream): string | undefined {
  const encodings = new Map<string, string>();
  for (const line of lines) {
    const [, format, encoding] = /^a=rtpmap:(\d+) +(\S+)/.exec(line) ?? [];
    if (format !== undefined && encoding !== undefined) encodings.set(format, encoding);
  }
  return formats.find((format) => {
    const encoding = encodings.get(format);
    if (encoding !== undefined) return !auxiliaryEncoding.test(encoding);
    return Number(format) < firstDynamicPayloadType && format !== comfortNoise;
  });
}

/**
 * Returns the SDP attributes for media encryption that the answer to a stream needs. Returns undefined if the peer
 * cannot answer the stream's transport profile, such as RTP/SAVP without a usable crypto line or fingerprint.
 */
function keyingOf(stream: Stream, origin: Origin): string[] | undefined {
  const protocol = stream.protocol.toUpperCase();
  // An answer without keying declines opportunistic SRTP (RFC 8643 section 3.2).
  if (/^RTP\/AVPF?$/.test(protocol)) return [];
  if (/^RTP\/SAVPF?$/.test(protocol)) return sdesKeying(stream) ?? dtlsKeying(stream, origin);
  return /^UDP\/TLS\/RTP\/SAVPF?$/.test(protocol) ? dtlsKeying(stream, origin) : undefined;
}

/**
 * Answers the offer's first `a=crypto` line that has a known SRTP suite. The answer has the same tag and suite, but its
 * own encryption key (RFC 4568 section 5.1.2).
 */
function sdesKeying({ lines }: Stream): string[] | undefined {
  for (const line of lines) {
    if (!line.startsWith('a=crypto:')) continue;
    const [attribute, suite = '', offeredKey = '', ...parameters] = line.split(/\s+/);
    const keyBytes = srtpKeyBytes.get(suite.toUpperCase());
    if (keyBytes === undefined || !offeredKey.startsWith('inline:')) continue;
    const key = derivedBytes(offeredKey, keyBytes).toString('base64');
    const negotiated = parameters.filter((parameter) => negotiatedSrtpParameter.test(parameter));
    return [[attribute, suite, `inline:${key}`, ...negotiated].join(' ')];
  }
  return undefined;
}

/**
 * Answers DTLS-SRTP (RFC 5763). No handshake ever takes place, so the fingerprint belongs to no certificate. The answer
 * takes the active role where it can, because the phone then waits instead of starting a handshake that would time out.
 */
function dtlsKeying({ lines }: Stream, origin: Origin): string[] | undefined {
  if (valueOf(lines, 'a=fingerprint:') === undefined) return undefined;
  const digest = derivedBytes(String(origin.id), 32).toString('hex').toUpperCase();
  // An offer without `a=setup` takes the active role (RFC 4145 section 4.1).
  const offeredRole = valueOf(lines, 'a=setup:') ?? 'active';
  const keying = [
    `a=fingerprint:sha-256 ${digest.replace(/..(?!$)/g, '$&:')}`,
    `a=setup:${offeredRole === 'active' ? 'passive' : 'active'}`,
  ];
  const offeredPassword = valueOf(lines, 'a=ice-pwd:');
  if (offeredPassword === undefined) return keying;
  // Browsers require ICE credentials. Without candidates they start no connectivity checks that could fail.
  const ice = derivedBytes(offeredPassword, 24).toString('base64');
  return [...keying, `a=ice-ufrag:${ice.slice(0, 8)}`, `a=ice-pwd:${ice.slice(8)}`];
}

/**
 * Derives bytes for SRTP keys and ICE credentials from a seed. They are not random, so that every instance answers a
 * repeated offer with the same values; a changed value would restart ICE or DTLS. The values need not be secret,
 * because the peer sends no media.
 */
function derivedBytes(seed: string, length: number): Buffer {
  return createHash('sha512').update(seed).digest().subarray(0, length);
}

/** The answer's BUNDLE group lists only accepted streams (RFC 9143 section 7.3). */
function bundleGroup({ lines }: Stream): string[] {
  const mid = valueOf(lines, 'a=mid:');
  const group = valueOf(lines, 'a=group:BUNDLE ')?.split(' ') ?? [];
  return mid !== undefined && group.includes(mid) ? [`a=group:BUNDLE ${mid}`] : [];
}

/** An answer has the offer's `t=` line (RFC 3264 section 6) and address family (RFC 6157 section 4.1). */
function describe(
  { id, version }: Origin,
  offered: readonly string[],
  media: readonly string[],
): string {
  const isIpv6 = valueOf(offered, 'c=')?.startsWith('IN IP6') === true;
  return [
    'v=0',
    `o=sailring ${id} ${version} IN IP4 127.0.0.1`,
    's=-',
    isIpv6 ? 'c=IN IP6 ::1' : 'c=IN IP4 127.0.0.1',
    `t=${valueOf(offered, 't=') ?? '0 0'}`,
    ...media,
    '',
  ].join('\r\n');
}
