import type { Socket } from 'node:dgram';
import { setTimeout as passed } from 'node:timers/promises';
import { getSystemErrorName } from 'node:util';
import { udpHandleOf } from '../node-internals/udp-handle.ts';
import { systemClock } from '../system-clock.ts';
import { isWildcard } from '../../config/address.ts';
import { datagramLimits } from './limits.ts';
import type { SocketEnd } from '../sip-mirror.ts';
import { atTurnEnd } from '../turn.ts';
import { SocketReads } from './datagram-reads.ts';
import { DatagramTable, type Outgoing } from './datagram-table.ts';
import { libc, wouldBlock, type Libc } from './libc.ts';

export type ReceiveDatagram = (message: Buffer, source: SocketEnd) => void;

/**
 * Called asynchronously with the error if a datagram could not be sent. On success it is called with null, except that it is not
 * called for a datagram that was sent through the C library.
 */
export type DatagramSent = (error: Error | null) => void;

interface Waiting extends Outgoing {
  readonly sent: DatagramSent;
}

/** The batch buffers. All sockets share them, because a batch is always processed synchronously. */
interface Tables {
  readonly inbox: DatagramTable;
  readonly outbox: DatagramTable;
  /**
   * True if the last batch read found datagrams. Under such load, it pays to delay outgoing datagrams and batch them
   * too.
   */
  isBusy: boolean;
  /** The time of the first batch read in this turn of the event loop, or undefined if there was none. */
  turnSinceMs: number | undefined;
}

function tablesFor(calls: Libc): Tables {
  const { batchMax, receivedBytesMax, sentBytesMax } = datagramLimits;
  return {
    inbox: new DatagramTable(calls, batchMax, receivedBytesMax),
    outbox: new DatagramTable(calls, batchMax, sentBytesMax),
    isBusy: false,
    turnSinceMs: undefined,
  };
}

const allTables = new WeakMap<Libc, Tables>();

/**
 * Sends and receives on a bound UDP socket. Node's overhead per datagram exceeds the cost of routing it, so this class
 * uses `recvmmsg` and `sendmmsg` through the optional package `koffi`.
 *
 * Node's socket still waits for the network and reports errors. When it delivers a datagram, the rest of the socket's
 * queue is read in one call. Under load, outgoing datagrams are collected and sent at the end of the event-loop turn.
 * Otherwise each is sent at once by the same call, which runs much less code than Node's `send`.
 * Datagrams always leave in the order in which they were passed to `send`.
 *
 * Without `koffi`, on an unsupported platform or on an untested version of Node, each datagram goes through Node.
 */
export class UdpTraffic {
  readonly #socket: Socket;
  readonly #receive: ReceiveDatagram;
  readonly #now: () => number;
  readonly #tables: Tables | undefined;
  readonly #descriptor: number;
  readonly #reads = new SocketReads();
  /**
   * The number of datagrams to receive singly before the next batch read, because the last one found the socket empty.
   */
  #singleReads = 0;
  #outgoing: Waiting[] = [];
  /** True while the send buffer is full. All datagrams then go through Node's queue, which preserves their order. */
  #isFull = false;
  /** True once `leave` has made new datagrams go to the other sockets that share this socket's port. */
  #hasLeft = false;
  #isClosed = false;

  /** @param calls the C library, or null to disable batching */
  constructor(
    socket: Socket,
    receive: ReceiveDatagram,
    calls: Libc | null = libc,
    now: () => number = systemClock.now,
  ) {
    this.#socket = socket;
    this.#receive = receive;
    this.#now = now;
    this.#descriptor = udpHandleOf(socket)?.fd ?? -1;
    if (calls !== null && this.#descriptor >= 0) {
      this.#tables = allTables.getOrInsertComputed(calls, tablesFor);
    }
    socket.on('message', (message, source) => {
      this.#reads.add();
      receive(message, source);
      if (this.#tables !== undefined && !this.#isClosed) this.#receiveMore(this.#tables);
    });
  }

  /** Whether this socket sends and receives in batches. */
  get isBatched(): boolean {
    return this.#tables !== undefined;
  }

  /**
   * Sends a datagram, unless the socket is closed.
   *
   * @param port omitted together with `address` to send to the remote end of a connected socket
   */
  send(message: Buffer, sent: DatagramSent, port = 0, address = ''): void {
    if (this.#isClosed) return;
    if (this.#isFull) this.#isFull = this.#socket.getSendQueueCount() > 0;
    if (this.#tables === undefined || this.#isFull)
      return this.#sendAlone(message, sent, port, address);
    const count = this.#outgoing.push({ message, sent, port, address });
    if (!this.#tables.isBusy || count >= datagramLimits.batchMax) this.#flush();
    else if (count === 1) atTurnEnd(this.#flush);
  }

  /**
   * Hands this socket's port over to the other sockets that share it, and reads the datagrams that are already queued.
   * To stop new datagrams, the socket is connected to an unused remote port. Node cannot send to other addresses on a
   * connected socket, so this requires the C library (`koffi`). Without the C library, this method does nothing and
   * queued datagrams are lost on close.
   */
  async leave(): Promise<void> {
    const { address, family } = this.#socket.address();
    const self = isWildcard(address) ? (family === 'IPv6' ? '::1' : '127.0.0.1') : address;
    if (this.#tables === undefined || this.#isClosed) return;
    this.#hasLeft = true;
    // Bypass Node's queue from now on, because Node refuses to send to other addresses on a connected socket.
    this.#isFull = false;
    await new Promise<void>((resolve) =>
      this.#socket.connect(datagramLimits.discardPort, self, () => resolve()),
    );
    await passed(datagramLimits.leaveMs);
  }

  /** Sends the pending datagrams and closes the socket. */
  close(): Promise<void> {
    this.#flush();
    this.#isClosed = true;
    return new Promise((resolve) => this.#socket.close(() => resolve()));
  }

  /** Reads the rest of the socket's queue in one call, after Node has delivered a datagram. */
  #receiveMore(tables: Tables): void {
    if (this.#singleReads-- > 0 || !this.#isInTime(tables)) return;
    const { inbox } = tables;
    const count = inbox.receive(this.#descriptor);
    tables.isBusy = count > 0;
    if (count < inbox.count) this.#reads.emptied();
    this.#singleReads = count > 0 ? 0 : datagramLimits.singleReads;
    if (count < 0 && count !== wouldBlock) this.#socket.emit('error', errorOf('recvmmsg', count));
    // The callback may close the socket.
    for (let at = 0; at < count && !this.#isClosed; at++) {
      this.#receive(inbox.message(at), inbox.source(at));
    }
  }

  /**
   * Returns whether this turn of the event loop still has time for a batch read. Node delivers up to 32 datagrams per
   * turn, and a batch read after each of them could delay all other work.
   */
  #isInTime(tables: Tables): boolean {
    const nowMs = this.#now();
    if (tables.turnSinceMs === undefined) {
      tables.turnSinceMs = nowMs;
      atTurnEnd(() => (tables.turnSinceMs = undefined));
    }
    return nowMs - tables.turnSinceMs < datagramLimits.turnMs;
  }

  readonly #flush = (): void => {
    const outgoing = this.#outgoing;
    if (outgoing.length === 0 || this.#tables === undefined || this.#isClosed) return;
    this.#outgoing = [];
    for (let at = 0; at < outgoing.length;) at += this.#sendSome(outgoing, at, this.#tables.outbox);
  };

  /** Sends datagrams starting at index `from`. Returns how many were sent, queued in Node or reported as failed. */
  #sendSome(outgoing: readonly Waiting[], from: number, outbox: DatagramTable): number {
    const most = this.#isFull ? 0 : Math.min(outgoing.length - from, outbox.count);
    let count = 0;
    while (count < most && outbox.put(count, outgoing[from + count]!)) count++;
    const sent = count === 0 ? wouldBlock : outbox.send(this.#descriptor, count);
    if (sent > 0) return sent;
    const first = outgoing[from]!;
    if (sent === wouldBlock && !this.#hasLeft) {
      this.#sendAlone(first.message, first.sent, first.port, first.address);
      this.#isFull = this.#socket.getSendQueueCount() > 0;
    } else {
      process.nextTick(first.sent, errorOf('sendmmsg', sent));
    }
    return 1;
  }

  #sendAlone(message: Buffer, sent: DatagramSent, port: number, address: string): void {
    if (port === 0) this.#socket.send(message, sent);
    else this.#socket.send(message, port, address, sent);
  }
}

/** Builds an error with the same properties as Node's own socket errors. */
function errorOf(call: string, result: number): Error {
  const code = getSystemErrorName(result);
  return Object.assign(new Error(`${call} ${code}`), { code, errno: result, syscall: call });
}
