import type { Clock } from '../../base/clock.ts';
import type { Log } from '../../base/log.ts';
import { Timer } from '../../base/timer.ts';
import { digestOf } from '../../routing/routing-key.ts';
import { buildProbe, type SipMessage } from '../../sip/index.ts';
import type { ListenerNames } from '../arrival.ts';
import { trunkLimits } from '../limits.ts';
import type { SipTarget } from '../sip-target.ts';
import { advertising } from './advertised-names.ts';
import { addressOf, carrierHost, resolveGateways, type GatewayTools } from './gateways.ts';
import { outgoingLines } from './trunk-headers.ts';
import { gatewayNames, type GatewayHealth, type Trunk, type Trunks } from './trunks.ts';
import { originFor, processNamed, type OriginTools } from './border/own-requests.ts';

/*
 * Probes every address of every gateway with OPTIONS. Any final response except 503 shows that the gateway is up,
 * because many carriers answer OPTIONS with 403, 404 or 405.
 *
 * Each peer probes for itself, since the route to a carrier may fail for one machine only. Of the worker processes of a
 * peer, one probes and sends the results to the others. A response may arrive at any process that shares the port, or
 * through the sprayer at another peer, so the Call-ID names the process to which it must be relayed.
 */

export interface GatewayProbesOptions extends GatewayTools, OriginTools {
  readonly trunks: Trunks;
  readonly clock: Clock;
  readonly random: () => number;
  readonly log: Log<'info' | 'warn'>;
  readonly ports: GatewayTools['ports'] & {
    send(target: SipTarget, message: Buffer, failed: () => void): void;
    relayResponse(peer: string, message: Buffer): boolean;
  };
  /** Returns the listener from which a request to a target leaves. */
  readonly listenerFor: (target: SipTarget) => ListenerNames | undefined;
  /** Whether this process is the one that probes for its peer. */
  readonly isProber: () => boolean;
  /** Sends the result of a probe to the other worker processes of this peer. */
  readonly share: (trunk: string, address: string, isUp: boolean) => void;
}

interface Probe {
  readonly trunk: Trunk;
  readonly target: SipTarget;
  readonly timer: Timer;
}

const callIdPrefix = 'sailring-probe-';

export class GatewayProbes {
  readonly #options: GatewayProbesOptions;
  /** The probes that wait for a response, by Call-ID. */
  readonly #pending = new Map<string, Probe>();
  /** The timer of each trunk's next round of probes. */
  readonly #rounds = new Map<Trunk, Timer>();

  constructor(options: GatewayProbesOptions) {
    this.#options = options;
  }

  /** Starts to probe the configured trunks. After a reload, call it again. */
  start(): void {
    this.stop();
    const { trunks, clock } = this.#options;
    for (const trunk of trunks.all) {
      if (trunk.probeIntervalMs === 0 || trunk.gateways.length === 0) continue;
      const timer: Timer = new Timer(clock, () => {
        timer.set(clock.now() + Math.max(trunk.probeIntervalMs, trunkLimits.probeIntervalMinMs));
        this.#round(trunk);
      });
      timer.set(clock.now());
      this.#rounds.set(trunk, timer);
    }
  }

  stop(): void {
    for (const timer of this.#rounds.values()) timer.stop();
    for (const { timer } of this.#pending.values()) timer.stop();
    this.#rounds.clear();
    this.#pending.clear();
  }

  /** Handles the response to a probe of any process of this cluster. Returns false for all other responses. */
  takeResponse(response: SipMessage): boolean {
    const { callId, status } = response;
    if (!callId.startsWith(callIdPrefix)) return false;
    const end = callId.indexOf('@');
    // The probe of another Sailring cluster passes through this one to a server, and its response has our Via on top. Only
    // the branch shows whose transaction a response belongs to (RFC 3261 section 17.1.3).
    if (response.topVia?.branch !== branchOf(callId.slice(callIdPrefix.length, end))) return false;
    const { names, ports } = this.#options;
    const prober = processNamed(callId.slice(end + 1), this.#options);
    if (prober !== names.self) ports.relayResponse(prober, response.bytes);
    else if (status >= 200) this.#end(callId, status === 503 ? 'it responded with 503' : undefined);
    return true;
  }

  /** Every worker process resolves the gateways, which also keeps its DNS cache filled for calls. */
  #round(trunk: Trunk): void {
    resolveGateways(trunk, trunk.name, this.#options, (targets) => {
      // A reload or a shutdown may have happened during the DNS lookup.
      if (!this.#rounds.has(trunk)) return;
      this.#setAddresses(trunk, targets);
      if (!this.#options.isProber()) return;
      const waiting = [...this.#pending.values()].filter((probe) => probe.trunk === trunk);
      const busy = new Set(waiting.map(({ target }) => addressOf(target)));
      for (const target of targets) if (!busy.has(addressOf(target))) this.#probe(trunk, target);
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
    const { clock, random, ports, listenerFor } = this.#options;
    const startMs = clock.now();
    const endMs = startMs + trunkLimits.probeTimeoutMs;
    // The digest hides the state of the random generator, so an outsider cannot predict the ID and forge a response.
    const id = digestOf(`${random()} ${startMs} ${trunk.name} ${addressOf(target)}`);
    const listener = listenerFor(target);
    if (listener === undefined) return this.#record(trunk, target, 'no listener can send to it');
    const shown = advertising(listener, trunk);
    const { sentBy, name } = originFor(trunk, shown, this.#options);
    const callId = `${callIdPrefix}${id}@${name}`;
    const request = probeRequest(trunk, target, { ...shown, own: sentBy }, id, callId);
    let delayMs: number = trunkLimits.probeRetransmitMs;
    const send = (): void => {
      // RFC 3261 section 17.1.2.2: only a request over UDP is retransmitted, at doubling intervals.
      timer.set(target.transport === 'UDP' ? Math.min(endMs, clock.now() + delayMs) : endMs);
      delayMs *= 2;
      ports.send(target, request, () => this.#end(callId, 'it cannot be reached'));
    };
    const timer = new Timer(clock, () => {
      if (clock.now() < endMs) send();
      else this.#end(callId, `it sent no final response within ${trunkLimits.probeTimeoutMs} ms`);
    });
    this.#pending.set(callId, { trunk, target, timer });
    send();
  }

  /** @param failure the reason why the gateway is down, or undefined if it is up */
  #end(callId: string, failure: string | undefined): void {
    const probe = this.#pending.get(callId);
    if (probe === undefined) return;
    this.#pending.delete(callId);
    probe.timer.stop();
    this.#record(probe.trunk, probe.target, failure);
  }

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
