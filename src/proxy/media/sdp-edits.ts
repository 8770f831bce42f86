/* Changes to an SDP on its way to the engine, which supply what the engine's flags cannot express. */

const tlsId = `a=tls-id:${'0'.repeat(32)}\r\n`;

/** Removes the changes that only the engine should see from the SDP in its reply. */
export function withoutEdits(sdp: string): string {
  return sdp.replaceAll(/^a=x-offered-/gmu, 'a=').replaceAll(tlsId, '');
}

/**
 * A rejected offer must leave the session as it was (RFC 3261 section 14.1), but the engine would stop the media as soon as it
 * saw a hold. It therefore learns the direction only from the answer.
 */
export function withHiddenDirections(sdp: string): string {
  if (!/^a=(?:sendonly|recvonly|inactive)$/mu.test(sdp)) return sdp;
  return sdp.replaceAll(/^a=(?=(?:sendrecv|sendonly|recvonly|inactive)$)/gmu, 'a=x-offered-');
}

/**
 * A browser rejects an offer that changes the `a=mid` of a stream, and a new engine does not know the former ones. Browsers
 * number their streams from 0 and the engine from 1, so the peer numbers them as a browser does.
 */
export function withStreamIds(sdp: string): string {
  if (/^a=mid:/mu.test(sdp)) return sdp;
  let index = 0;
  return sdp.replaceAll(
    /^m=.*\r?\n(?:[icbk]=.*\r?\n)*/gmu,
    (head) => `${head}a=mid:${index++}\r\n`,
  );
}

/**
 * A browser keeps its DTLS association when it restarts ICE, but does not say so with a constant `a=tls-id` (RFC 8842
 * section 5.5). rtpengine 12 and later would start a new association, and the browser would then close its own for good.
 */
export function withTlsId(sdp: string): string {
  return /^a=tls-id:/mu.test(sdp) ? sdp : sdp.replaceAll(/^a=setup:.*\r\n/gmu, `$&${tlsId}`);
}

/**
 * An engine that is new to a call gives the header extension for BUNDLE an ID that the browser may already use for
 * another one, which makes Chromium crash. The payload types also tell the streams apart (RFC 9143 section 9.2).
 */
export function withoutMidExtension(sdp: string): string {
  return sdp.replaceAll(/^a=extmap:\S+ urn:ietf:params:rtp-hdrext:sdes:mid\r\n/gmu, '');
}

/** Replaces the SRTP keys of each stream with those of the same stream in another SDP. */
export function withKeysOf(sdp: string, other: string): string {
  const keys = keysBySection(other);
  return sdp
    .replaceAll(/^a=crypto:.*\r?\n?/gmu, '')
    .split(/^(?=m=)/mu)
    .map((section, at) => [section.trimEnd(), ...(keys[at] ?? []), ''].join('\r\n'))
    .join('');
}

/** Returns the `a=crypto` lines of an offer whose tags an answer has accepted (RFC 4568 section 5.1.2). */
export function chosenKeys(offer: string, answer: string): string {
  const tags = keysBySection(answer).map(([line]) => line?.split(' ')[0]);
  return keysBySection(offer)
    .map((lines, at) => lines.find((line) => line.split(' ')[0] === tags[at]))
    .join();
}

function keysBySection(sdp: string): string[][] {
  return sdp.split(/^(?=m=)/mu).map((section) => section.match(/^a=crypto:.*/gmu) ?? []);
}

/** An engine counts the versions that it writes from the first SDP that it sees, and ignores those of later ones. */
export function withVersionStep(sdp: string, step: number): string {
  return sdp.replace(
    /^(o=\S+ \S+ )(\d{1,19}) /mu,
    (_, before: string, version: string) => `${before}${BigInt(version) + BigInt(step)} `,
  );
}

/**
 * After a move, the version must exceed those of the former engine, or the receiver would ignore the new address (RFC 3264
 * section 8). The clock supplies a step that grows with each move.
 */
export function laterStepAt(unixMs: number): number {
  return Math.floor(unixMs / 1_000) % 2 ** 24;
}

export function versionOf(sdp: string): string | undefined {
  return /^o=\S+ \S+ (\d+)/mu.exec(sdp)?.[1];
}
