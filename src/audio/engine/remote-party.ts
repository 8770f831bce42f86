import { BlockList, isIPv6 } from 'node:net';
import { audioLimits } from '../limits.ts';
import { frameMs } from '../sound/frame.ts';
import type { Endpoint, RemoteMedia, Signalling } from './messages.ts';

/*
 * Decides whose packets a call hears, and where its own go.
 *
 * The endpoint in the SDP is always heard. Behind NAT, the packets come from another one, which is learned (RFC 4961), but
 * only at an IP address that the signalling has shown (RFC 7362 section 5). A learned source can then change only if its
 * stream continues, whose SSRC a stranger does not know.
 *
 * Anybody can write a victim's address into an offer. An address that has sent neither SIP, RTP nor RTCP therefore gets only
 * a few seconds of audio, and from only a few calls at a time.
 */

/** The addresses to which no offer can direct audio: this host, its link, and groups of hosts. */
const special = new BlockList();
special.addSubnet('0.0.0.0', 8);
special.addSubnet('127.0.0.0', 8);
special.addSubnet('169.254.0.0', 16);
special.addSubnet('224.0.0.0', 3);
special.addSubnet('::', 127, 'ipv6');
special.addSubnet('fe80::', 10, 'ipv6');
special.addSubnet('ff00::', 8, 'ipv6');

const wellKnownPortMax = 1_023;

/** Whether the address in the SDP is known to be the party's own, and if not, whether it may be tried. */
type Standing = 'confirmed' | 'unconfirmed' | 'barred';

interface Source extends Endpoint {
  ssrc: number;
  sequence: number;
  heardAtMs: number;
}

/** Counts the packets of one tick that go to unconfirmed addresses. */
export class UnconfirmedPackets {
  #addresses: string[] = [];

  reset(): void {
    if (this.#addresses.length > 0) this.#addresses = [];
  }

  take(address: string): boolean {
    if (this.#addresses.length >= audioLimits.unconfirmedMax) return false;
    const same = this.#addresses.filter((it) => it === address);
    if (same.length >= audioLimits.unconfirmedPerAddressMax) return false;
    this.#addresses.push(address);
    return true;
  }
}

export class RemoteParty {
  #media: RemoteMedia | undefined;
  #sinceMs = 0;
  /** The IP addresses at which a source may be learned. */
  #addresses: readonly string[] = [];
  #source: Source | undefined;
  #candidate: Source | undefined;
  /** The source before the latest change of the media. */
  #former: Source | undefined;
  #standing: Standing = 'barred';
  #unconfirmedLeftMs: number = audioLimits.unconfirmedMsMax;

  /** Whether a packet has ever been admitted. */
  wasHeard = false;

  negotiate(media: RemoteMedia, signalling: Signalling, nowMs: number): void {
    const before = this.#media;
    const { address } = media;
    this.#media = media;
    this.#addresses = [address, ...signalling.addresses, ...signalling.reported];
    // A phone may begin a new stream after a hold, and its NAT may have closed the old port meanwhile.
    const isUnchanged =
      isAt(before, media) && before?.sends === media.sends && before.receives === media.receives;
    if (isUnchanged) return;
    this.#sinceMs = nowMs;
    this.#former = this.#source;
    this.#source = this.#candidate = undefined;
    const wasConfirmed = this.#standing === 'confirmed' && before?.address === address;
    this.#standing = standingOf(media, signalling, wasConfirmed);
  }

  /** Whether packets from an IP address are worth parsing. */
  mayUse(address: string): boolean {
    return this.#addresses.includes(address);
  }

  /** Takes an RTP packet from an address for which {@link mayUse} holds, and returns whether it is the party's. */
  admits(from: Endpoint, ssrc: number, sequence: number, nowMs: number): boolean {
    const source = this.#source;
    if (source !== undefined && isAt(source, from)) {
      [source.ssrc, source.sequence, source.heardAtMs] = [ssrc, sequence, nowMs];
      return true;
    }
    const heard = { address: from.address, port: from.port, ssrc, sequence, heardAtMs: nowMs };
    if (!isAt(this.#media, from) && !this.#learns(heard)) return false;
    this.#source = heard;
    this.wasHeard = true;
    this.sentFrom(from.address);
    return true;
  }

  /** Records that RTP or RTCP has come from an IP address. A party that only listens sends RTCP (RFC 3264 section 5.1). */
  sentFrom(address: string): void {
    if (address === this.#media?.address && this.#media.port > wellKnownPortMax)
      this.#standing = 'confirmed';
  }

  /** Returns where the packet of this tick may go. */
  destination(unconfirmed: UnconfirmedPackets): Endpoint | undefined {
    if (this.#source !== undefined) return this.#source;
    if (this.#standing === 'confirmed') return this.#media;
    if (this.#standing === 'barred' || this.#unconfirmedLeftMs <= 0) return undefined;
    if (!unconfirmed.take(this.#media!.address)) return undefined;
    this.#unconfirmedLeftMs -= frameMs;
    return this.#media;
  }

  /** Whether a source is only the end of the stream that the party's latest offer has replaced. */
  #isRemnant(source: Source): boolean {
    return (
      isAt(this.#former, source) && source.heardAtMs - this.#sinceMs < audioLimits.formerStreamMs
    );
  }

  #learns(heard: Source): boolean {
    const { ssrc, address, heardAtMs } = heard;
    const source = this.#source;
    if (source !== undefined && heardAtMs - source.heardAtMs < audioLimits.rebindingMs)
      return false;
    if (source !== undefined && !this.#isRemnant(source)) return ssrc === source.ssrc;
    const previous = this.#candidate;
    this.#candidate = heard;
    const isEarly = heardAtMs - this.#sinceMs < audioLimits.headStartMs;
    if (isEarly && address === this.#media?.address) return false;
    // Two packets in sequence show a stream (RFC 3550 appendix A.1).
    const isNext =
      previous?.ssrc === ssrc && ((previous.sequence + 1) & 0xff_ff) === heard.sequence;
    return isNext && isAt(previous, heard);
  }
}

function standingOf(
  { address, port }: Endpoint,
  signalling: Signalling,
  wasConfirmed: boolean,
): Standing {
  if (port <= wellKnownPortMax) return 'barred';
  if (wasConfirmed || signalling.isTrusted || signalling.addresses.includes(address))
    return 'confirmed';
  return special.check(address, isIPv6(address) ? 'ipv6' : 'ipv4') ? 'barred' : 'unconfirmed';
}

function isAt(one: Endpoint | undefined, other: Endpoint): boolean {
  return one?.port === other.port && one.address === other.address;
}
