import type { Log } from '../../../base/log.ts';
import type { Rejection } from '../../../protocol/sip/index.ts';
import type { SipEvents, TrunkCount } from '../events.ts';
import type { SipRequest } from '../request.ts';
import type { AccountStatus } from './account/account-status.ts';
import { dialledTrunk } from './dialled-trunk.ts';
import type { TrunkAdmission, TrunkUsage } from './limits/settings.ts';
import type { SourceNames, SourceStatus } from './source-names.ts';
import type { GatewayHealth, Trunk, Trunks } from './trunks.ts';

/** The state of one trunk, as `status` and the metrics show it. */
export interface TrunkStatus extends AccountStatus {
  readonly name: string;
  /** The number of requests that this process has received from the trunk, including retransmissions. */
  readonly requestsIn: number;
  /** The number of requests that servers have sent through this process by naming the trunk. */
  readonly requestsOut: number;
  readonly gateways: GatewayHealth[];
  readonly incoming?: TrunkUsage;
  readonly outgoing?: TrunkUsage;
  /** The DNS names in `sources`; omitted if there are none. */
  readonly sourceNames?: SourceStatus[];
  /** The trunk's number format, and the requests whose numbers this process has converted; omitted without `numbers`. */
  readonly numbers?: { readonly format: string; readonly in: number; readonly out: number };
}

/** The parts of the peer that know more about a trunk. */
export interface TrunkInformants {
  readonly admission?: TrunkAdmission;
  readonly sources?: SourceNames;
  readonly accounts?: { statusOf(trunk: Trunk): AccountStatus };
}

const noCounts: Record<TrunkCount, number> = {
  requestsIn: 0,
  requestsOut: 0,
  numbersIn: 0,
  numbersOut: 0,
};

/** Counts the requests of each trunk, and logs the requests that are rejected because of the trunk settings. */
export class TrunkMonitor implements Partial<SipEvents> {
  readonly #trunks: Trunks;
  readonly #informants: TrunkInformants;
  readonly #log: Log<'warn'>;
  readonly #counts = new Map<string, typeof noCounts>();

  /** @param log must be rate-limited, because strangers can cause its lines */
  constructor(trunks: Trunks, log: Log<'warn'>, informants: TrunkInformants = {}) {
    this.#trunks = trunks;
    this.#log = log;
    this.#informants = informants;
  }

  get status(): TrunkStatus[] {
    return this.#trunks.all.map((trunk) => this.#statusOf(trunk));
  }

  #statusOf(trunk: Trunk): TrunkStatus {
    const { admission, sources, accounts } = this.#informants;
    const { name, numbers } = trunk;
    const { numbersIn, numbersOut, ...requests } = this.#counts.get(name) ?? noCounts;
    const sourceNames = sources?.statusOf(trunk) ?? [];
    return {
      name,
      ...requests,
      gateways: this.#trunks.healthOf(trunk),
      ...(admission && {
        incoming: admission.usageOf(trunk, 'incoming'),
        outgoing: admission.usageOf(trunk, 'outgoing'),
      }),
      ...(sourceNames.length > 0 && { sourceNames }),
      ...(numbers && {
        numbers: { format: `${numbers.country} ${numbers.format}`, in: numbersIn, out: numbersOut },
      }),
      ...accounts?.statusOf(trunk),
    };
  }

  trunkUsed(trunk: string, count: TrunkCount): void {
    let counts = this.#counts.get(trunk);
    if (counts === undefined) this.#counts.set(trunk, (counts = { ...noCounts }));
    counts[count]++;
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
