import {
  cookieOf,
  decodeDatagram,
  encodeDatagram,
  listOf,
  numberOf,
  textOf,
  type Dictionary,
} from '../../../src/proxy/media/ng-codec.ts';
import { versionOf } from '../../../src/proxy/media/sdp-edits.ts';
import type { Appointment } from '../../../src/testing/clock.ts';
import type { Environment } from '../../../src/testing/peer.ts';
import type { Death } from '../../../src/testing/simulated-cluster.ts';
import { SimulatedProcess } from '../../../src/testing/simulated-process.ts';
import { endpointOf, protocolOf, sdpAt } from './sdp.ts';
import type { Dialog } from './strict-agent.ts';

/** One party of a session. */
interface Leg {
  /** The answerer's tag is empty until its first answer, as in recent versions of rtpengine. */
  tag: string;
  label: string;
  protocol: string;
  /** The version of the latest SDP that this party has got. The first one has that of its original. */
  version?: number;
  /** The engine's `ip:port` to which this party sends. */
  readonly relay: string;
  /** The `ip:port` in each SDP of this party. */
  readonly endpoints: { readonly atMs: number; readonly endpoint: string }[];
}

export interface EngineSession {
  readonly callId: string;
  readonly legs: readonly [offerer: Leg, answerer: Leg];
  readonly createdAtMs: number;
  /** Infinity while the session has its ports. */
  endedAtMs: number;
  deletion?: Appointment;
}

const latencyMs = 0.2;
/** rtpengine keeps a reply for between 30 and 60 s. */
export const cookieMs = 30_000;
const portsPerSession = 2;
/** The replies to `query` and `statistics` exceed the usual MTU. */
const padding = Buffer.alloc(1_500);

/**
 * Models the control port of rtpengine on virtual time. It never reuses a port and has no timeouts, and each SDP that it
 * writes has a new version. A stale SDP, a forgotten session and a command that ran twice are therefore all visible.
 */
export class SimulatedEngine extends SimulatedProcess {
  readonly name: string;
  /** The `ip:port` of the control port. */
  readonly address: string;
  /** The IP address of each interface. An unknown name stands for the first one. */
  readonly interfaces: Readonly<Record<string, string>>;
  /** All sessions, including those that have ended. */
  readonly history: EngineSession[] = [];
  /** The time for which each command waits. */
  delayMs = 0;
  /** The fraction of datagrams that are lost in each direction. */
  loss = 0;
  /** The number of ports on each interface. A session takes two. */
  portsMax = 10_000;
  /** The size above which a reply is lost, as on a network that drops IP fragments. */
  replyBytesMax = Infinity;
  /** The commands that the engine has executed for calls. */
  readonly commands: Dictionary[] = [];
  /** Further members of the reply to a `query`, such as quality reports, and of each stream in it. */
  report: { flags?: string[]; call?: Dictionary; stream?: (tag: string) => Dictionary } = {};
  readonly #environment: Pick<Environment, 'clock' | 'random'>;
  readonly #live = new Set<EngineSession>();
  readonly #replies = new Map<string, { readonly datagram: Buffer; readonly atMs: number }>();
  #death: Death | undefined;
  #nextPort = 20_000;

  constructor(number: number, environment: Pick<Environment, 'clock' | 'random'>) {
    super();
    ({ name: this.name, address: this.address } = engineKeys(number));
    this.interfaces = { public: `192.0.2.${number}`, private: `10.0.3.${number}` };
    this.#environment = environment;
  }

  /** The sessions that still have their ports. */
  get sessions(): EngineSession[] {
    return [...this.#live];
  }

  /** Ends all sessions. The port of a dead process refuses, and a dead host is silent. */
  crash(death: Death = 'process'): void {
    this.isRunning = false;
    this.#death = death;
    this.goOn();
    this.#replies.clear();
    for (const session of this.#live) this.#end(session);
  }

  get isHostUp(): boolean {
    return this.#death !== 'host';
  }

  start(): void {
    this.isRunning = true;
    this.#death = undefined;
  }

  /** Stalls the engine, which then executes its backlog. */
  freeze(durationMs: number): void {
    this.standStill();
    this.#environment.clock.after(durationMs, () => this.goOn());
  }

  /** Returns the `ip:port` to which the engine relays the media that arrives at one of its ports at a certain time. */
  targetOf(relay: string | undefined, atMs = this.#environment.clock.nowMs): string | undefined {
    const session = this.history.findLast(({ legs }) => legs.some((leg) => leg.relay === relay));
    if (session === undefined || session.endedAtMs <= atMs) return undefined;
    const { endpoints } = session.legs.find((leg) => leg.relay !== relay)!;
    return endpoints.findLast((it) => it.atMs <= atMs)?.endpoint;
  }

  /** Carries a datagram to the engine, and its reply or an ICMP error back. */
  receive(datagram: Buffer, replied: (datagram: Buffer) => void, refused: () => void): void {
    this.#carry(this.delayMs, () => {
      if (this.#death === 'process') this.#carry(0, refused);
      this.run(() => {
        const reply = this.#replyTo(datagram);
        if (reply.length <= this.replyBytesMax) this.#carry(0, () => replied(reply));
      });
    });
  }

  #carry(delayMs: number, arrive: () => void): void {
    const { clock, random } = this.#environment;
    if (this.loss === 0 || random() >= this.loss) clock.after(latencyMs + delayMs, arrive);
  }

  #replyTo(request: Buffer): Buffer {
    const { nowMs } = this.#environment.clock;
    const cookie = cookieOf(request);
    // Most datagrams are pings, and decoding them would slow every simulation down.
    if (request.includes('7:command4:ping')) return Buffer.from(`${cookie} d6:result4:ponge`);
    const known = this.#replies.get(cookie);
    if (known !== undefined && nowMs < known.atMs + cookieMs) return known.datagram;
    const result = this.#execute(decodeDatagram(request)!);
    const datagram = encodeDatagram(
      cookie,
      typeof result === 'string'
        ? { result: 'error', 'error-reason': result }
        : { result: 'ok', ...result },
    );
    this.#replies.set(cookie, { datagram, atMs: nowMs });
    return datagram;
  }

  /** Returns the members of the reply, or the reason for an error. */
  #execute(command: Dictionary): Dictionary | string {
    const [name, callId, tag] = [
      textOf(command['command']),
      textOf(command['call-id']),
      textOf(command['from-tag']),
    ];
    if (name === 'statistics') return this.#statistics();
    if (callId.startsWith('sailring-trial-'))
      return this.#freePorts < portsPerSession ? 'Ran out of ports' : { sdp: command['sdp'] };
    this.commands.push(command);
    if ('sdp' in command && endpointOf(textOf(command['sdp'])) === undefined)
      return 'Failed to parse SDP';
    const ofCall = this.sessions.filter((it) => it.callId === callId);
    const tags = [tag, textOf(command['to-tag'])].filter(Boolean);
    const named = ofCall.filter(
      ({ legs }) => tag === '' || legs.some((leg) => tags.includes(leg.tag)),
    );
    if (name === 'offer') {
      const session =
        named[0] ?? this.#create(callId, tag, listOf(command['direction']).map(textOf));
      return session === undefined ? 'Ran out of ports' : this.#negotiate(session, command);
    }
    if (ofCall.length === 0) return 'Unknown call-id';
    if (name === 'query') return this.#describe(named);
    if (name === 'answer')
      return named[0] ? this.#negotiate(named[0], command) : 'Invalid dialogue association';
    if (name !== 'delete') return 'Unrecognized command';
    const delayMs = 1_000 * (numberOf(command['delete-delay']) ?? 30);
    for (const session of named) {
      session.deletion?.cancel();
      if (delayMs === 0) this.#end(session);
      else session.deletion = this.#environment.clock.after(delayMs, () => this.#end(session));
    }
    return {};
  }

  get #freePorts(): number {
    return Math.max(0, this.portsMax - portsPerSession * this.#live.size);
  }

  #statistics(): Dictionary {
    const interfaces = Object.keys(this.interfaces).map((name) => ({
      name,
      ports: { free: this.#freePorts },
    }));
    return {
      statistics: { currentstatistics: { sessionsown: this.#live.size }, interfaces },
      padding,
    };
  }

  #create(
    callId: string,
    offerer: string,
    [from, to]: readonly string[],
  ): EngineSession | undefined {
    if (this.#freePorts < portsPerSession) return undefined;
    const leg = (tag: string, name = ''): Leg => {
      const relay = `${this.interfaces[name] ?? this.interfaces['public']}:${(this.#nextPort += 2)}`;
      return { tag, relay, label: '', protocol: '', endpoints: [] };
    };
    const legs = [leg(offerer, from), leg('', to)] as const;
    const session = {
      callId,
      legs,
      createdAtMs: this.#environment.clock.nowMs,
      endedAtMs: Infinity,
    };
    this.history.push(session);
    this.#live.add(session);
    return session;
  }

  /** Executes an offer or an answer. In both, `from-tag` names the party that has made the offer. */
  #negotiate({ legs, deletion }: EngineSession, command: Dictionary): Dictionary {
    const text = (name: string): string => textOf(command[name]);
    const isOffer = text('command') === 'offer';
    const [sender, receiver] =
      (legs[0].tag === text('from-tag')) === isOffer ? legs : [legs[1], legs[0]];
    deletion?.cancel();
    sender.tag = text(isOffer ? 'from-tag' : 'to-tag');
    if (isOffer) receiver.tag ||= text('to-tag');
    sender.label = text('label') || sender.label;
    sender.protocol = protocolOf(text('sdp'))!;
    sender.endpoints.push({
      atMs: this.#environment.clock.nowMs,
      endpoint: endpointOf(text('sdp'))!,
    });
    if (isOffer) receiver.protocol = text('transport-protocol') || sender.protocol;
    receiver.version = (receiver.version ?? Number(versionOf(text('sdp'))) - 1) + 1;
    return { sdp: sdpAt(receiver.relay, receiver.protocol, receiver.version) };
  }

  #describe(sessions: readonly EngineSession[]): Dictionary {
    const tagged = sessions.flatMap(({ legs }) => legs).filter(({ tag }) => tag !== '');
    const tags = tagged.map(({ tag, label, protocol, endpoints }) => {
      const flags = protocol.includes('TLS') ? ['DTLS-SRTP', 'ICE', 'rtcp-mux'] : [];
      flags.push(...(this.report.flags ?? []));
      const advertised = { 'advertised endpoint': { port: endpoints.length } };
      const streams = [
        { family: 'IPv4', flags: ['RTP'], ...advertised, ...this.report.stream?.(tag) },
      ];
      return [tag, { tag, label, medias: [{ type: 'audio', protocol, flags, streams }] }] as const;
    });
    return { tags: Object.fromEntries(tags), padding, ...this.report.call };
  }

  #end(session: EngineSession): void {
    if (this.#live.delete(session)) session.endedAtMs = this.#environment.clock.nowMs;
  }
}

/** Returns the entry of an engine in `media.engines`. Engines are numbered from 1. */
export function engineKeys(number: number): { name: string; address: string } {
  return { name: `rtp-${number}`, address: `10.0.3.${number}:2223` };
}

/** Returns the `media` section for the first engines of a site. */
export function mediaKeys(count: number): object {
  const engines = Array.from({ length: count }, (_, at) => engineKeys(at + 1));
  return { engines, interfaces: { outside: 'public', inside: 'private' } };
}

/** Returns the `ip:port` at which the media of the party that holds an SDP arrives, or undefined if no session relays it. */
export function relayedTo(
  engines: readonly SimulatedEngine[],
  sdp: string | undefined,
  atMs?: number,
): string | undefined {
  const follow = (relay: string | undefined): string | undefined => {
    const target = engines.map((engine) => engine.targetOf(relay, atMs)).find(Boolean);
    return target && (follow(target) ?? target);
  };
  return follow(endpointOf(sdp));
}

/** Whether the two ends of a call send their media to each other, through an engine if there are any. */
export function hasAudio(engines: readonly SimulatedEngine[], one: Dialog, other: Dialog): boolean {
  const reaches = ({ remoteSdp }: Dialog, { localSdp }: Dialog): boolean =>
    (engines.length > 0 ? relayedTo(engines, remoteSdp) : endpointOf(remoteSdp)) ===
    endpointOf(localSdp);
  return reaches(one, other) && reaches(other, one);
}
