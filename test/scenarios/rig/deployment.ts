import type { Overview } from '../../../src/observability/status/shape.ts';
import type { SipSubject } from '../../../src/protocol/dcr/index.ts';
import type { Ban } from '../../../src/host/features/bans/ban-list.ts';
import type { Death } from '../../../src/testing/simulated-cluster.ts';
import type { AccountCarrier } from '../../sim/site/account-carrier.ts';
import type { SimulatedEngine } from '../../sim/site/simulated-engine.ts';
import type { StrictAgent } from '../../sim/site/strict-agent.ts';
import type { StrictTransactions } from '../../sim/site/strict-transactions.ts';
import type { Plan } from './plan.ts';

/** A SIP user agent: a {@link StrictAgent}, or an embedded module that behaves like one. */
export interface Agent extends Pick<
  StrictAgent,
  'name' | 'user' | 'received' | 'call' | 'send' | 'behaviour' | 'reply' | 'admits' | 'capacity'
> {
  readonly transactions: Pick<StrictTransactions, 'headers' | 'onSend'>;
}

/** A user agent with its place in the site. */
export interface Party {
  /** For a server, this is the name of its instance. */
  readonly name: string;
  readonly role: 'server' | 'phone' | 'gateway';
  readonly agent: Agent;
  /** The IP address of a phone or gateway. */
  readonly host?: string;
  /** The pool of a server. */
  readonly pool?: string;
  /** The `ip:port` of a server's outbound proxy. An embedded module has none. */
  readonly proxy?: string;
  /** The peer with which a server dies. */
  readonly peer?: string;
}

export type Headers = Readonly<Record<string, string>>;

/** The response to a web request. The status is 0 if the connection broke. */
export interface Page {
  readonly status: number;
  readonly headers: readonly (readonly [name: string, value: string])[];
}

/** A WebSocket client that reconnects whenever its connection ends. */
export interface Member {
  readonly room: number;
  /** The instance of the open connection. */
  readonly instance: string | undefined;
  /** The times at which it received a Close frame with code 1012. */
  readonly closedAtMs: readonly number[];
  leave(): void;
}

/** Receives what the applications and the rules of a site see, besides SIP messages. */
export interface Observer {
  webRequest(
    instance: string,
    target: string,
    header: (name: string) => string | undefined,
    isInternal?: boolean,
  ): void;
  ruleEvaluated(subject: SipSubject): void;
  /** Called when a server dies whose calls the peers are to hang up or recover. */
  callsLost(instance: string, atMs: number): void;
}

/** A running site, either simulated or made of real processes. */
export interface Deployment {
  readonly plan: Plan;
  readonly nowMs: number;
  readonly peers: readonly string[];
  readonly servers: readonly Party[];
  readonly gateways: readonly Party[];
  /** The account checks of the gateways, if the plan has an account. */
  readonly carrier: AccountCarrier | undefined;
  readonly engines: readonly SimulatedEngine[];
  /** The IP address from which browsers connect. */
  readonly browserHost: string;
  observer: Observer | undefined;

  /** Lets time pass until a fact holds, and returns whether it held in time. */
  until(fact: () => boolean, atMostMs: number): Promise<boolean>;
  /** @param address the phone's `ip:port`; by default it has an IP address of its own */
  createPhone(name: string, address?: string): Party;
  fetch(path: string, headers: Headers, body: string): Promise<Page>;
  joinRoom(room: number, headers: Headers): Member;

  /** Does what `sailring instance drain` does. */
  drain(instance: string): Promise<void>;
  /** Does what `sailring instance enable` does. */
  enable(instance: string): Promise<void>;
  /** Makes the health page of a web server respond with one of `health.drainStatuses`, or with 200 again. */
  setHealthPage(instance: string, isDraining: boolean): void;
  /** Does what `sailring rules set` does. */
  setRules(xml: string): Promise<void>;
  /** Changes the weight of an instance in the configuration files, and makes the peers reload them. */
  setWeight(instance: string, weight: number): Promise<void>;
  /** Replaces the `limits` of the trunk in the configuration files, and makes the peers reload them. */
  setTrunkLimits(limits: object): Promise<void>;
  /** Kills all processes of a peer, but not its sidecar server. The sprayer then stops using the peer. */
  killPeer(peer: string, death: Death): void;
  /** Sends SIGTERM to a peer, and a second one after `patienceMs`. Resolves when the peer has exited. */
  terminatePeer(peer: string, patienceMs: number): Promise<void>;
  pausePeer(peer: string, durationMs: number): void;
  /** Starts a peer that has ended. Resolves when it is ready and the sprayer uses it. */
  startPeer(peer: string): Promise<void>;
  /** Kills the SIP and HTTP servers of an instance, whose ports then refuse. A simulated dead host is silent. */
  killServer(instance: string, death?: Death): void;
  /** Starts the servers of an instance again, without their former state. */
  startServer(instance: string): Promise<void>;
  /** Stalls the SIP server of an instance, which then serves its backlog. */
  pauseServer(instance: string, durationMs: number): void;

  /** @param peer the peer that gathers the overview; by default any */
  overview(peer?: string): Promise<Overview>;
  /** Returns the bans of each running process, by the name or admin address of that process. */
  bans(): Promise<Map<string, readonly Ban[]>>;
  /** Returns the metrics of all running processes in the text format of Prometheus. */
  metrics(): Promise<string>;
  /** Returns the lines of the access logs and the call records of all processes. */
  records(): Readonly<Record<string, unknown>>[];
  /** Returns the lines that the peers have logged at any level. */
  logs(): string[];
  /** Returns the errors that peers and modules have logged. */
  defects(): string[];
}

/** Returns a test for the requests that a web server rejects with 429: the first one for each page below `/busy`. */
export function busyPages(): (target: string) => boolean {
  const rejected = new Set<string>();
  return (target) => {
    if (!target.startsWith('/busy') || rejected.has(target)) return false;
    rejected.add(target);
    return true;
  };
}

/** Returns the headers with which every web server responds. The page `/login` starts a session. */
export function pageHeaders(instance: string, target: string): [string, string][] {
  const cookie: [string, string] = [
    'Set-Cookie',
    `JSESSIONID=${target.replaceAll('/', '')}; Path=/`,
  ];
  return [['X-Instance', instance], ...(target.startsWith('/login') ? [cookie] : [])];
}
