import { Engine } from '../../src/audio/engine/engine.ts';
import type {
  Command,
  Endpoint,
  RemoteMedia,
  Report,
  Signalling,
} from '../../src/audio/engine/messages.ts';
import { readPacket, writePacket, type Packet } from '../../src/audio/engine/rtp.ts';
import type { ServiceListener } from '../../src/audio/engine/world.ts';
import { g711 } from '../../src/audio/sound/g711.ts';
import { tone } from '../../src/audio/sound/tone.ts';
import { seededRandom } from '../../src/testing/seeded-random.ts';
import { joined } from './signal.ts';

export interface Service extends ServiceListener {
  readonly received: Record<string, never>[];
  closeCode?: number;
}

/** An engine on a clock and a network that the test drives. */
export class EngineBench {
  nowMs = 0;
  readonly sent: (Packet & { readonly port: number; readonly to: Endpoint })[] = [];
  readonly reports: [number, Report][] = [];
  readonly services: Service[] = [];
  readonly sockets = new Map<number, (bytes: Uint8Array, from: Endpoint) => void>();
  readonly engine: Engine;
  /** Each sends one packet in every frame. */
  readonly senders = new Set<() => void>();
  #timer: { atMs: number; callback: () => void } | undefined;
  #channels = 0;

  constructor(portMin = 22_000, portMax = 22_999) {
    const random = seededRandom(1);
    this.engine = new Engine(
      {
        now: () => this.nowMs,
        schedule: (atMs, callback) => void (this.#timer = { atMs, callback }),
        random: (limit) => Math.floor(random() * limit),
        report: ([channel, report]) => void this.reports.push([channel, report]),
        bind: (port, received) => {
          if (this.sockets.has(port)) return 'EADDRINUSE';
          this.sockets.set(port, received);
          return {
            send: (bytes, { address, port: to }) =>
              void this.sent.push({ ...readPacket(bytes)!, port, to: { address, port: to } }),
            close: () => void this.sockets.delete(port),
          };
        },
        connect: (_url, _headers, listener) => {
          const service: Service = { ...listener, received: [] };
          this.services.push(service);
          return {
            send: (text) => void service.received.push(JSON.parse(text) as never),
            close: (code) => void (service.closeCode = code),
          };
        },
      },
      { address: '192.0.2.9', listenAddress: '192.0.2.9', portMin, portMax },
    );
  }

  get isTicking(): boolean {
    return this.#timer !== undefined;
  }

  run(durationMs: number): void {
    for (const endMs = this.nowMs + durationMs; this.nowMs < endMs; this.nowMs += 20) {
      for (const send of this.senders) send();
      while (this.#timer !== undefined && this.#timer.atMs <= this.nowMs) {
        const { callback } = this.#timer;
        this.#timer = undefined;
        callback();
      }
    }
  }

  counts(): string[] {
    return this.reports.flatMap(([, report]) => (report.kind === 'count' ? report.reason : []));
  }

  /** Opens a channel whose party has sent its SIP from the address in its SDP, unless `signalling` says otherwise. */
  call(offered: Endpoint & Partial<RemoteMedia>, signalling: Partial<Signalling> = {}) {
    const channel = ++this.#channels;
    const send = (command: Command): void => this.engine.handle([channel, command]);
    const reports = <Kind extends Report['kind']>(kind: Kind) =>
      this.reports.flatMap(([number, it]) =>
        number === channel && it.kind === kind ? (it as Report & { kind: Kind }) : [],
      );
    const negotiate = (change: Partial<RemoteMedia> = {}): void =>
      send({
        kind: 'negotiated',
        media: {
          codec: 'PCMU',
          payloadType: 0,
          keyTypes: [101],
          sends: true,
          receives: true,
          ...offered,
          ...change,
        },
        signalling: { addresses: [offered.address], reported: [], isTrusted: false, ...signalling },
      });
    send({ kind: 'open' });
    const port = reports('opened')[0]?.port ?? 0;
    negotiate();
    send({ kind: 'listen', isOn: true });
    const deliver = (from: Endpoint, parts: Partial<Packet>): void =>
      this.sockets.get(port)?.(
        writePacket({
          payloadType: 0,
          isMarked: false,
          sequence: 1,
          timestamp: 0,
          ssrc: 7,
          payload: new Uint8Array(160),
          ...parts,
        }),
        from,
      );
    const packets = () => this.sent.filter((packet) => packet.port === port);
    return {
      port,
      send,
      reports,
      negotiate,
      deliver,
      packets,
      /** Sends a tone whose frequency is a multiple of 50 Hz, until the result is called. */
      speak: (hertz: number, from: Endpoint = offered, ssrc = hertz): (() => void) => {
        const payload = g711.PCMU.encode(tone(hertz, 20));
        const next = (): void =>
          deliver(from, { ssrc, payload, sequence: this.nowMs / 20, timestamp: this.nowMs * 8 });
        this.senders.add(next);
        return () => void this.senders.delete(next);
      },
      /** The last frames that the module has heard, and that the party was sent. */
      heard: (frames = Infinity) =>
        joined(
          reports('heard')
            .slice(-frames)
            .map((it) => it.samples),
        ),
      played: (frames = Infinity) =>
        joined(
          packets()
            .slice(-frames)
            .map((it) => g711[offered.codec ?? 'PCMU'].decode(it.payload)),
        ),
    };
  }
}
