import type { Log } from '../../../base/log.ts';
import { Timer } from '../../../base/timer.ts';
import { digestOf } from '../../../cluster/routing/routing-key.ts';
import { buildProbe } from '../../../protocol/sip/index.ts';
import type { ListenerNames } from '../arrival.ts';
import { trunkLimits } from '../limits.ts';
import type { SipTarget } from '../sip-target.ts';
import { advertising } from './advertised-names.ts';
import {
  GatewayRequests,
  type GatewayRequestTools,
  type GatewayResult,
} from './gateway-requests.ts';
import { addressOf, carrierHost, resolveGateways, type GatewayTools } from './gateways.ts';
import { outgoingLines } from './trunk-headers.ts';
import { gatewayNames, type GatewayHealth, type Trunk, type Trunks } from './trunks.ts';

/*
 * Probes every address of every gateway with OPTIONS. Any final response except 503 shows that the gateway is up,
 * because many carriers answer OPTIONS with 403, 404 or 405.
 *
 * Each peer probes for itself, since the route to a carrier may fail for one machine only. Of the worker processes of a
 * peer, one probes and sends the results to the others.
 */

export interface GatewayProbesOptions extends GatewayTools, GatewayRequestTools {
  readonly trunks: Trunks;
  readonly random: () => number;
  readonly log: Log<'info' | 'warn'>;
  readonly ports: GatewayTools['ports'] & GatewayRequestTools['ports'];
  /** Returns the listener from which a request to a target leaves. */
  readonly listenerFor: (target: SipTarget) => ListenerNames | undefined;
  /** Whether this process is the one that probes for its peer. */
  readonly isProber: () => boolean;
  /** Sends the result of a probe to the other worker processes of this peer. */
  readonly share: (trunk: string, address: string, isUp: boolean) => void;
}

export class GatewayProbes {
  readonly requests: GatewayRequests;
  readonly #options: GatewayProbesOptions;
  /** The trunk name and the address of each probe that waits for a response. */
  readonly #busy = new Set<string>();
  /** The timer of each trunk's next round of probes. */
  readonly #rounds = new Map<Trunk, Timer>();

  constructor(options: GatewayProbesOptions) {
    this.#options = options;
    this.requests = new GatewayRequests('sailring-probe-', options);
  }

  /** Starts to probe the configured trunks. After a reload, call it again. */
  start(): void {
    this.stop();
    const { trunks, clock } = this.#options;
    const probed = trunks.all.filter((it) => it.probeIntervalMs > 0 && it.gateways.length > 0);
    for (const [at, trunk] of probed.entries()) {
      const intervalMs = Math.max(trunk.probeIntervalMs, trunkLimits.probeIntervalMinMs);
      // The trunks take turns, because the responses to hundreds of probes at once would overflow the socket's buffer.
      const spacingMs = Math.min(trunkLimits.probeSpacingMs, intervalMs / probed.length);
      let dueMs = clock.now() + Math.floor(at * spacingMs);
      const timer: Timer = new Timer(clock, () => {
        // A late round keeps its turn, or a stall would gather the trunks for good.
        dueMs += intervalMs * Math.max(1, Math.ceil((clock.now() - dueMs) / intervalMs));
        timer.set(dueMs);
        this.#round(trunk);
      });
      timer.set(dueMs);
      this.#rounds.set(trunk, timer);
    }
  }

  stop(): void {
    for (const timer of this.#rounds.values()) timer.stop();
    this.#rounds.clear();
    this.#busy.clear();
    this.requests.clear();
  }

  /** Every worker process resolves the gateways, which also keeps its DNS cache filled for calls. */
  #round(trunk: Trunk): void {
    resolveGateways(trunk, trunk.name, this.#options, (targets) => {
      // A reload or a shutdown may have happened during the DNS lookup.
      if (!this.#rounds.has(trunk)) return;
      this.#setAddresses(trunk, targets);
      if (!this.#options.isProber()) return;
      for (const target of targets) this.#probe(trunk, target);
    });
  }

  /** Records the current addresses of the gateways. A gateway without an address of its own counts as down. */
  #setAddresses(trunk: Trunk, targets: readonly SipTarget[]): void {
    const { trunks, log } = this.#options;
    const before = trunks.healthOf(trunk);
    const health = gatewayNames(trunk).flatMap((gateway): GatewayHealth[] => {
      const addresses = targets.filter((target) => target.gateway === gateway).map(addressOf);
      const known = before.filter((one) => one.gateway === gateway);
      const stateOf = (address?: string): GatewayHealth['state'] =>
        known.find((one) => one.address === address)?.state ?? 'unknown';
      if (addresses.length > 0)
        return addresses.map((address) => ({ gateway, address, state: stateOf(address) }));
      if (stateOf() !== 'down')
        log.warn(
          { trunk: trunk.name, gateway },
          'a gateway has no address of its own in DNS; check its name and sip.dns.servers',
        );
      return [{ gateway, state: 'down' }];
    });
    trunks.setHealth(trunk, health);
  }

  #probe(trunk: Trunk, target: SipTarget): void {
    const { clock, random, listenerFor } = this.#options;
    const probed = `${trunk.name} ${addressOf(target)}`;
    if (this.#busy.has(probed)) return;
    // The digest hides the state of the random generator, so an outsider cannot predict the ID and forge a response.
    const id = digestOf(`${random()} ${clock.now()} ${probed}`);
    const listener = listenerFor(target);
    if (listener === undefined) return this.#record(trunk, target, 'no listener can send to it');
    const shown = advertising(listener, trunk);
    const { sentBy, callId } = this.requests.originFor(trunk, shown, id);
    const bytes = probeRequest(trunk, target, { ...shown, own: sentBy }, id, callId);
    const request = { target, bytes, branch: branchOf(id), timeoutMs: trunkLimits.probeTimeoutMs };
    this.#busy.add(probed);
    this.requests.send(request, (result) => {
      this.#busy.delete(probed);
      this.#record(trunk, target, failureOf(result));
    });
  }

  /** @param failure the reason why the gateway is down, or undefined if it is up */
  #record(trunk: Trunk, target: SipTarget, failure: string | undefined): void {
    const { trunks, log, share } = this.#options;
    const address = addressOf(target);
    // Every result is shared, because a notification may be lost and a worker process may have restarted.
    share(trunk.name, address, failure === undefined);
    const before = trunks.setState(trunk, address, failure === undefined ? 'up' : 'down');
    if (before === undefined) return;
    const details = { trunk: trunk.name, gateway: before.gateway, address };
    if (failure === undefined) log.info(details, 'a gateway is up');
    else log.warn({ ...details, cause: failure }, 'a gateway is down; calls try it last');
  }
}

function failureOf(result: GatewayResult): string | undefined {
  if (result === 'unreachable') return 'it cannot be reached';
  if (result === 'timeout')
    return `it sent no final response within ${trunkLimits.probeTimeoutMs} ms`;
  return result.status === 503 ? 'it responded with 503' : undefined;
}

function branchOf(id: string): string {
  return `z9hG4bK${id}`;
}

/** Builds a probe. It has a Contact and the trunk's headers, because some carriers identify the customer by them. */
function probeRequest(
  trunk: Trunk,
  { transport, gateway = '' }: SipTarget,
  { own, advertised }: ListenerNames,
  id: string,
  callId: string,
): Buffer {
  return buildProbe({
    uri: `sip:${carrierHost(trunk, gateway)}`,
    via: `SIP/2.0/${transport} ${own};rport;branch=${branchOf(id)}`,
    from: `<sip:sailring@${advertised}>;tag=${id}`,
    maxForwards: 70,
    callId,
    lines: `Contact: <sip:${advertised};transport=${transport.toLowerCase()}>\r\n${outgoingLines(trunk)}`,
  });
}
