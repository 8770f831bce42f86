import type { Log } from '../../base/log.ts';
import type { Rejection } from '../../sip/index.ts';
import type { SipEvents } from '../events.ts';
import type { SipRequest } from '../request.ts';
import { dialledTrunk } from './dialled-trunk.ts';
import type { TrunkAdmission, TrunkUsage } from './limits/settings.ts';
import type { SourceNames, SourceStatus } from './source-names.ts';
import type { GatewayHealth, Trunk, Trunks } from './trunks.ts';

/** The state of one trunk, as `status` and the metrics show it. */
export interface TrunkStatus {
  readonly name: string;
  /** The number of requests that this process has received from the trunk, including retransmissions. */
  readonly requestsIn: number;
  /** The number of requests that servers have sent through this process by naming the trunk. */
  readonly requestsOut: number;
  readonly gateways: GatewayHealth[];
  /** Peers of 0.3.0 omit the usage of both directions. */
  readonly incoming?: TrunkUsage;
  readonly outgoing?: TrunkUsage;
  /** The DNS names in `sources`; omitted if there are none. */
  readonly sourceNames?: SourceStatus[];
}

/** Counts the requests of each trunk, and logs the requests that are rejected because of the trunk settings. */
export class TrunkMonitor implements Partial<SipEvents> {
  readonly #trunks: Trunks;
  readonly #admission: TrunkAdmission | undefined;
  readonly #sources: SourceNames | undefined;
  readonly #log: Log<'warn'>;
  readonly #counts = new Map<string, { requestsIn: number; requestsOut: number }>();

  /** @param log must be rate-limited, because strangers can cause its lines */
  constructor(trunks: Trunks, log: Log<'warn'>, admission?: TrunkAdmission, sources?: SourceNames) {
    this.#sources = sources;
    this.#trunks = trunks;
    this.#log = log;
    this.#admission = admission;
  }

  get status(): TrunkStatus[] {
    return this.#trunks.all.map((trunk) => ({
      name: trunk.name,
      ...(this.#counts.get(trunk.name) ?? { requestsIn: 0, requestsOut: 0 }),
      gateways: this.#trunks.healthOf(trunk),
      ...(this.#admission && {
        incoming: this.#admission.usageOf(trunk, 'incoming'),
        outgoing: this.#admission.usageOf(trunk, 'outgoing'),
      }),
      ...this.#sourceNamesOf(trunk),
    }));
  }

  #sourceNamesOf(trunk: Trunk): Pick<TrunkStatus, 'sourceNames'> {
    const sourceNames = this.#sources?.statusOf(trunk) ?? [];
    return sourceNames.length === 0 ? {} : { sourceNames };
  }

  trunkUsed(trunk: string, direction: 'requestsIn' | 'requestsOut'): void {
    let counts = this.#counts.get(trunk);
    if (counts === undefined) this.#counts.set(trunk, (counts = { requestsIn: 0, requestsOut: 0 }));
    counts[direction]++;
  }

  rejected(request: SipRequest, { cause, reason }: Rejection): void {
    const { message, arrival, sender: instance } = request;
    if (cause === 'trunk-unknown' || cause === 'trunk-unusable') {
      this.#log.warn(
        { trunk: dialledTrunk(request), instance, reason },
        "a server's request cannot be sent through the trunk that it names; correct the request or the trunks section",
      );
    } else if (cause === 'trunk-dialog') {
      this.#log.warn(
        { instance, method: message.method },
        'a server sent a request with a To tag to a trunk, but its Route headers show no call on that trunk; if the server is a proxy, make it authenticate in-dialog requests, because somebody may be trying to call at your expense',
      );
    } else if (cause === 'trunk-limit') {
      this.#log.warn(
        { trunk: request.trunk?.name ?? dialledTrunk(request), instance, reason },
        'a call was rejected because its trunk has reached a limit; if the carrier allows more calls, raise the limits of the trunk',
      );
    } else if (cause === 'not-a-trunk') {
      this.#log.warn(
        { address: arrival.address, port: arrival.port, listener: arrival.listener.own },
        'a trunksOnly listener rejected a request from an unknown source; if the source is your carrier, add its address to the sources of its trunk',
      );
    }
  }
}
