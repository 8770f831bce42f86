import type { Counters } from '../../../../base/counters.ts';
import {
  globalShard,
  type SharedTable,
  type SharedTables,
} from '../../../../cluster/tables/index.ts';
import { parseNameAddress, readUri, type SipMessage } from '../../../../protocol/sip/index.ts';
import type { SipTarget } from '../../sip-target.ts';
import { accountLimits } from './limits.ts';

/** A registration that a carrier has accepted. */
export interface Binding {
  /** The process from whose address the REGISTER has left. */
  readonly peer: string;
  /** The carrier's machine that has accepted it. */
  readonly target: Pick<SipTarget, 'transport' | 'address' | 'port' | 'serverName' | 'gateway'>;
  /** The registered URI. It is empty for a server's registration. */
  readonly contact: string;
  readonly lifetimeMs: number;
  /** The values of Service-Route in the 2xx (RFC 3608), separated by commas. */
  readonly serviceRoute?: string;
}

/** The owner of the registration that the cluster makes itself. No instance can have this name. */
export const clusterOwner = '';

/**
 * The registrations at each trunk, which all peers know. Many carriers accept a call only at the machine that has the
 * registration, and only from the address that has registered.
 */
export class Bindings {
  readonly #table: SharedTable<Binding>;
  /** The owners that have a registration, by trunk. */
  readonly #owners = new Map<string, Set<string>>();
  readonly #counters: Counters;

  constructor(tables: SharedTables, counters: Counters) {
    this.#counters = counters;
    this.#table = tables.define<Binding>({
      name: 'trunk-bindings',
      entriesMax: accountLimits.bindingsMax,
      onEvicted: () => counters.count('trunk_logins', 'bindings-full'),
      lifeMs: ({ lifetimeMs }) => lifetimeMs,
      onChange: ({ key, value }) => {
        const [trunk = '', owner = ''] = key.split(' ');
        const owners = this.#owners.get(trunk) ?? new Set();
        if (value === undefined) owners.delete(owner);
        else owners.add(owner);
        if (owners.size === 0) this.#owners.delete(trunk);
        else this.#owners.set(trunk, owners);
      },
    });
  }

  /** @param owner the instance whose server has registered, or {@link clusterOwner} */
  of(trunk: string, owner: string): Binding | undefined {
    return this.leftMs(trunk, owner) > 0
      ? this.#table.get(globalShard, `${trunk} ${owner}`)
      : undefined;
  }

  leftMs(trunk: string, owner: string): number {
    const key = `${trunk} ${owner}`;
    const lifetimeMs = this.#table.get(globalShard, key)?.lifetimeMs ?? 0;
    return Math.max(0, lifetimeMs - this.#table.ageMs(globalShard, key));
  }

  /** Returns the registration under which a server calls: its own, the cluster's, or else that of another server. */
  forCallsOf(trunk: string, instance: string): Binding | undefined {
    const owners = this.#owners.get(trunk);
    if (owners === undefined) return undefined;
    const own = this.of(trunk, instance) ?? this.of(trunk, clusterOwner);
    if (own !== undefined) return own;
    // Every peer must choose the same one, because a retransmission may enter the cluster elsewhere.
    const other = [...owners].sort().find((owner) => this.leftMs(trunk, owner) > 0);
    return other === undefined ? undefined : this.of(trunk, other);
  }

  /**
   * Records the result of a REGISTER. A lifetime of 0 removes the registration.
   *
   * @param response the 2xx, whose Service-Route replaces the stored one even if it is absent (RFC 3608 section 6.1)
   */
  set(trunk: string, owner: string, binding: Binding, response?: SipMessage): void {
    const { transport, address, port, serverName, gateway } = binding.target;
    const target = { transport, address, port, serverName, ...(gateway && { gateway }) };
    const serviceRoute = response?.headers('service-route').join(', ') ?? '';
    const isTooLong = Buffer.byteLength(serviceRoute) > accountLimits.serviceRouteBytesMax;
    if (isTooLong) this.#counters.count('trunk_logins', 'route-too-long');
    const route = serviceRoute === '' || isTooLong ? {} : { serviceRoute };
    const value = binding.lifetimeMs > 0 ? { ...binding, target, ...route } : null;
    this.#table.set(globalShard, `${trunk} ${owner}`, value);
  }
}

/**
 * Returns the lifetime that a 2xx grants to the first Contact of a REGISTER (RFC 3261 section 10.2.4). A registrar that
 * corrects addresses behind NAT lists another Contact, and some list none.
 *
 * @returns undefined if the request has no Contact, and so has only queried the bindings
 */
export function grantedMs(request: SipMessage, response: SipMessage): number | undefined {
  const [own, former] = contactsOf(request);
  if (own === undefined) return undefined;
  const asked = own.seconds ?? secondsOf(request.header('expires'));
  if (asked === 0) return 0;
  const all = contactsOf(response);
  const listed = all.filter(({ seconds }) => seconds !== 0);
  const same = [...listed, ...all].find(({ address }) => address === own.address);
  // `Expires: 0` may concern a further Contact that has been removed.
  const isAboutOwn = former === undefined && listed.length === 0;
  const common = [secondsOf(response.header('expires'))].find((it) => it !== 0 || isAboutOwn);
  const others = listed.flatMap(({ seconds }) => seconds ?? []);
  const seconds = same?.seconds ?? common ?? Math.min(asked ?? 3_600, ...others);
  return Math.min(seconds * 1_000, accountLimits.lifetimeMaxMs);
}

/** Counts the bindings of all devices on the account that a 2xx lists (RFC 3261 section 10.3 step 8). */
export function listedCount(response: SipMessage): number {
  return contactsOf(response).filter(({ seconds }) => seconds !== 0).length;
}

function contactsOf(message: SipMessage): { address: string; seconds: number | undefined }[] {
  return message.headers('contact').map((value) => {
    const { uri = '', parameters = [] } = parseNameAddress(value) ?? {};
    const { user = '', hostPort = '' } = readUri(uri) ?? {};
    const expires = parameters.find(([name]) => name.toLowerCase() === 'expires');
    const address = `${user}@${hostPort.toLowerCase().replace(/:5060$/u, '')}`;
    return { address, seconds: secondsOf(expires?.[1]) };
  });
}

/** Reads the number at the start of Expires, Min-Expires or Retry-After. */
export function secondsOf(text = ''): number | undefined {
  const digits = /^\s*(\d{1,10})/u.exec(text)?.[1];
  return digits === undefined ? undefined : Number(digits);
}
