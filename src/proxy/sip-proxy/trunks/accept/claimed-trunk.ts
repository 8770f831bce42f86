import { percentDecoded } from '../../../../base/unicode.ts';
import {
  HeaderId,
  readRouteUri,
  readUri,
  type SipMessage,
} from '../../../../protocol/sip/index.ts';
import type { ListenerNames } from '../../arrival.ts';
import type { PipelineOptions } from '../../ports.ts';
import type { SipRequest } from '../../request.ts';
import { hostOf } from '../addressed-trunk.ts';
import type { Trunk } from '../trunks.ts';

/** Finds the trunk with `accept` from which a request seems to come. None of these signs is a proof. */
export class ClaimedTrunks {
  readonly #trunks: readonly Trunk[];
  readonly #byUser: ReadonlyMap<string, Trunk>;
  readonly #byHost: ReadonlyMap<string | undefined, readonly Trunk[]>;
  readonly #byListener: ReadonlyMap<string | undefined, readonly Trunk[]>;

  constructor(all: readonly Trunk[], { names, config }: PipelineOptions) {
    const trunks = (this.#trunks = all.filter(({ accept }) => accept !== undefined));
    const ofListeners = names.listeners.flatMap(({ own, advertised }) => [own, advertised]);
    // Phones use these hosts too.
    const common = [names.publicAddress, ...ofListeners, ...(config.sip.aliases ?? [])].map(hostOf);
    const named = trunks.filter((it) => it.advertise && !common.includes(hostOf(it.advertise)));
    this.#byUser = new Map(trunks.map((trunk) => [trunk.accept!.user, trunk]));
    this.#byHost = Map.groupBy(named, ({ advertise }) => hostOf(advertise));
    this.#byListener = Map.groupBy(trunks, ({ listener }) => listener);
  }

  hasUser(user: string): boolean {
    return this.#byUser.has(user);
  }

  ofUser(user: string, listener: ListenerNames): Trunk | undefined {
    const trunk = this.#byUser.get(user);
    return trunk && isServedOn(trunk, listener) ? trunk : undefined;
  }

  /** Reads only what a CANCEL shares with its INVITE (RFC 3261 section 9.1). */
  of({ message, arrival: { listener } }: SipRequest): Trunk | undefined {
    const isServed = (trunk: Trunk): boolean => isServedOn(trunk, listener);
    return (
      this.#namedIn(message.first(HeaderId.from), listener) ??
      this.#addressedBy(message)?.find(isServed) ??
      this.#byListener.get(listener.name ?? '')?.[0] ??
      (listener.trunksOnly === true ? this.#trunks.find(isServed) : undefined)
    );
  }

  ofContact({ message, arrival }: SipRequest): Trunk | undefined {
    return this.#namedIn(message.header('contact') ?? '', arrival.listener);
  }

  /** Most addresses contain no trunk's user, and need not be parsed. */
  #namedIn(address: string, listener: ListenerNames): Trunk | undefined {
    const mayName =
      address.includes('%') || this.#trunks.some(({ accept }) => address.includes(accept!.user));
    return mayName ? this.ofUser(userIn(address), listener) : undefined;
  }

  #addressedBy({ requestUri }: SipMessage): readonly Trunk[] | undefined {
    if (this.#byHost.size === 0) return undefined;
    return this.#byHost.get(hostOf(readUri(requestUri)?.hostPort));
  }
}

function isServedOn({ listener }: Trunk, { name }: ListenerNames): boolean {
  return (listener ?? name) === name;
}

function userIn(value: string): string {
  return percentDecoded(readRouteUri(value)?.user ?? '');
}
