import type { Buffer } from 'node:buffer';
import { status, type ServerDuplexStream } from '@grpc/grpc-js';
import { InboundExchanges } from './exchanges.ts';
import type { HelloFrame, LaneKind } from './frame.ts';
import { checkHello } from './hello.ts';
import { Lane, type Greeting, type LaneContext } from './lane.ts';
import type { LinkPeer } from './link.ts';
import { widenWindow } from './service.ts';
import type { Trust } from './trust.ts';

type Call = ServerDuplexStream<Buffer, Buffer>;

/** A lane that another peer opened to this one. */
interface AcceptedLane {
  readonly call: Call;
  readonly lane: Lane;
  readonly peer: string;
  readonly epoch: number;
  readonly kind: LaneKind;
}

export interface AcceptedLinksEvents {
  /** Called when a remote peer announces that it is leaving the cluster. */
  goodbye(peer: string): void;
  exchangeClosed(): void;
}

/**
 * The server side of links. It authenticates inbound lanes and keeps at most one SIP lane and one HTTP lane per member.
 */
export class AcceptedLinks {
  readonly #context: LaneContext;
  readonly #trust: Trust;
  readonly #events: AcceptedLinksEvents;
  readonly #lanes = new Map<string, AcceptedLane>();
  #members: ReadonlyMap<string, LinkPeer> = new Map();
  #lanesAwaitingHello = 0;
  #isStopping = false;

  constructor(context: LaneContext, trust: Trust, events: AcceptedLinksEvents) {
    this.#context = context;
    this.#trust = trust;
    this.#events = events;
  }

  /** The number of open exchanges on inbound lanes. */
  get exchangeCount(): number {
    let count = 0;
    for (const { lane } of this.#lanes.values()) {
      if (lane.greeting?.kind === 'http') count += lane.greeting.exchanges.count;
    }
    return count;
  }

  /** Returns the inbound SIP lane from a peer. */
  sip(peer: string): Lane | undefined {
    return this.#lanes.get(`sip ${peer}`)?.lane;
  }

  setMembers(members: ReadonlyMap<string, LinkPeer>): void {
    this.#members = members;
    for (const accepted of [...this.#lanes.values()]) {
      const member = members.get(accepted.peer);
      if (member === undefined || member.epoch > accepted.epoch) this.#end(accepted);
    }
  }

  /** Rejects new exchanges from now on and announces to the peers that this one is leaving. */
  sayGoodbye(): void {
    this.#isStopping = true;
    for (const { lane, kind } of this.#lanes.values()) if (kind === 'sip') lane.sendGoodbye();
  }

  /** Closes every lane gracefully. */
  close(): void {
    for (const accepted of [...this.#lanes.values()]) this.#end(accepted);
  }

  /** Handles an incoming `Relay` gRPC call, which becomes a lane once its first frame, the hello, has been accepted. */
  relay(call: Call): void {
    if (this.#lanesAwaitingHello >= this.#context.limits.unknownSourcesMax || this.#isStopping) {
      this.#reject(call, this.#isStopping ? 'stopping' : 'strangers_max');
      return;
    }
    let accepted: AcceptedLane | undefined;
    let isAwaitingHello = true;
    const stopAwaitingHello = (): void => {
      if (!isAwaitingHello) return;
      isAwaitingHello = false;
      clearTimeout(helloTimer);
      this.#lanesAwaitingHello -= 1;
    };
    const over = (): void => {
      stopAwaitingHello();
      lane.close();
      if (accepted !== undefined) this.#forget(accepted);
    };
    const lane = new Lane({ write: (batch, done) => call.write(batch, done) }, this.#context, {
      hello: (hello) => {
        stopAwaitingHello();
        const greeting = this.#greeted(call, lane, hello);
        if (greeting === undefined) lane.close();
        else accepted = this.#lanes.get(`${hello.lane} ${hello.peer}`);
        return greeting;
      },
      goodbye: () => {
        if (accepted !== undefined) this.#events.goodbye(accepted.peer);
      },
      violated: () => fail(call, status.INVALID_ARGUMENT, 'violation'),
    });
    this.#lanesAwaitingHello += 1;
    const helloTimer = setTimeout(() => {
      this.#reject(call, 'no_hello');
      over();
    }, this.#context.limits.helloTimeoutMs);
    call.on('data', (batch: Buffer) => lane.receive(batch));
    call.on('end', () => {
      over();
      call.end();
    });
    call.on('error', over);
    call.on('cancelled', over);
  }

  #greeted(call: Call, lane: Lane, hello: HelloFrame): Greeting | undefined {
    const member = this.#members.get(hello.peer);
    const certificate = call.getAuthContext().sslPeerCertificate;
    const fault = checkHello(hello, this.#context, member, (peer) =>
      this.#trust.names(certificate, peer),
    );
    const kind = hello.lane;
    if (fault !== undefined || kind === undefined) {
      this.#reject(call, fault ?? 'bad_hello');
      return undefined;
    }
    const accepted = { call, lane, peer: hello.peer, epoch: hello.epoch, kind };
    this.#replace(accepted);
    lane.sendHello(kind, { name: hello.peer, epoch: hello.epoch });
    if (kind === 'sip') return { kind: 'sip' };
    const { limits, counters, log, handler, onBodyBytes } = this.#context;
    widenWindow(call, limits.connectionWindowBytes);
    const exchanges = new InboundExchanges(
      {
        outbox: lane.outbox,
        limits,
        counters,
        log,
        peerWindowBytes: hello.windowBytes,
        onBodyBytes,
        onClosed: () => this.#events.exchangeClosed(),
      },
      (request, envelope, response) => handler.http(request, envelope, response),
      () => this.#isStopping,
    );
    return { kind: 'http', exchanges };
  }

  /**
   * Registers an inbound lane. It closes the same peer's previous lane of that kind, and all lanes from an earlier
   * process of that peer. A peer that reconnects has lost its previous lane, even if this end has not noticed.
   */
  #replace(accepted: AcceptedLane): void {
    for (const old of [...this.#lanes.values()]) {
      if (old.peer !== accepted.peer) continue;
      if (old.kind === accepted.kind || old.epoch < accepted.epoch) this.#end(old);
    }
    this.#lanes.set(`${accepted.kind} ${accepted.peer}`, accepted);
  }

  #end(accepted: AcceptedLane): void {
    this.#forget(accepted);
    accepted.lane.leave(() => accepted.call.end());
  }

  #forget(accepted: AcceptedLane): void {
    const key = `${accepted.kind} ${accepted.peer}`;
    if (this.#lanes.get(key) === accepted) this.#lanes.delete(key);
  }

  #reject(call: Call, reason: string): void {
    this.#context.counters.count('link_refusals', reason);
    fail(call, status.PERMISSION_DENIED, reason);
  }
}

/** Ends a call with a gRPC status. On the server side, grpc-js takes the status from an `error` event. */
function fail(call: Call, code: status, details: string): void {
  call.emit('error', Object.assign(new Error(details), { code, details }));
}
