import { isIP } from 'node:net';
import { canonicalHost, parseHostPort } from '../../config/address.ts';
import type { SipConfig } from '../../config/sections/sip.ts';
import { sipSocketLimits } from '../../../protocol/sip/limits.ts';
import type { FloatingPresence } from '../../../observability/status/check.ts';
import { interfaceAddresses } from './local-sockets.ts';
import { bindSipSocket } from './udp-socket.ts';

/** The addresses of `sip.floating`, and whether this host has them. */
export class FloatingAddresses {
  /** The addresses that clients and carriers use. */
  readonly public: readonly string[];
  /** The addresses whose presence makes this host the holder. */
  readonly #watched: readonly string[];
  /** The public addresses and the internal one, unless that is a host name. */
  readonly #all: readonly string[];
  /** The internal address, if requests to servers may leave from it. */
  readonly #source: string | undefined;
  /**
   * That address while it is on the loopback interface, where every host has it for a sprayer with direct server return.
   * It then never moves, and makes no host the holder.
   */
  #sprayed: string | undefined;
  #held: readonly string[] = [];
  #isHeld = false;

  constructor({
    public: addresses,
    internal,
    sendFromInternal,
  }: NonNullable<SipConfig['floating']>) {
    this.public = addresses.map((address) => canonicalHost(address));
    const inner = parseHostPort(internal ?? '')?.host ?? '';
    this.#all = [
      ...new Set([...this.public, ...(isIP(inner) === 0 ? [] : [canonicalHost(inner)])]),
    ];
    this.#watched = addresses.length > 0 || inner === '' ? this.public : [canonicalHost(inner)];
    this.#source = sendFromInternal === false ? undefined : canonicalHost(inner);
  }

  /** Whether this host had the addresses at the last {@link check}. */
  get isHeld(): boolean {
    return this.#isHeld;
  }

  /** The address from which requests to servers leave, if this host had it at the last {@link check}. */
  get sourceForServers(): string | undefined {
    return this.#held.find((address) => address === this.#source);
  }

  /** Reads the host's addresses, and returns whether {@link isHeld} has changed. */
  check(): boolean {
    const listed = interfaceAddresses();
    const wasHeld = this.#isHeld;
    const isPresent = (address: string): boolean => listed?.includes(address) ?? canBind(address);
    this.#held = this.#all.filter(isPresent);
    const source = this.sourceForServers;
    this.#sprayed = source && interfaceAddresses('loopback')?.find((address) => address === source);
    this.#isHeld = this.#watched.some((address) => address !== this.#sprayed && isPresent(address));
    return this.#isHeld !== wasHeld;
  }

  presence(): FloatingPresence[] {
    return this.#all.map((address) => ({
      address,
      isHeld: this.#held.includes(address),
      ...(address === this.#sprayed && { isSprayed: true }),
    }));
  }

  /** Returns the public address from which SIP for a destination must leave, or undefined if there is none. */
  sourceFor(destination: string): string | undefined {
    if (destination.startsWith('127.') || destination === '::1') return undefined;
    const isV6 = destination.includes(':');
    return this.public.find((address) => address.includes(':') === isV6);
  }
}

/** The fallback for a sandbox that hides the interfaces. It is wrong if the kernel allows binding to any address. */
function canBind(address: string): boolean {
  const socket = bindSipSocket(address, 0, false, sipSocketLimits);
  if (socket instanceof Error) return false;
  socket.close();
  return true;
}
