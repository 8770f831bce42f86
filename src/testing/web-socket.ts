import type { BrowserSocket } from './interface.ts';
import type { VirtualTime } from './virtual-time.ts';

/** The connection of a request whose 101 has arrived. */
export interface Tunnel {
  /** The chunks that have not been read yet. */
  readonly chunks: Buffer[];
  readonly state: 'open' | 'complete' | 'broken';
  readonly send: (chunk: Buffer) => void;
  onChunk?: () => void;
}

interface Frame {
  readonly opcode: number;
  readonly isFinal: boolean;
  readonly payload: Buffer;
}

const opcodes = { text: 1, binary: 2, close: 8, ping: 9, pong: 10 } as const;
/** The codes for a close frame without a code, and for a missing close frame (RFC 6455 section 7.4.1). */
const [noStatus, abnormalClosure] = [1005, 1006];
const patienceMs = 600_000;

/** A WebSocket client for the simulated cluster. Like a browser, it responds to pings by itself. */
export class SimulatedWebSocket implements BrowserSocket {
  readonly messages: (string | Uint8Array)[] = [];
  readonly #tunnel: Tunnel;
  readonly #time: VirtualTime;
  #unread: Buffer = Buffer.alloc(0);
  /** The frames of the message that is being received. */
  readonly #fragments: Frame[] = [];
  #returnedCount = 0;
  #receivedCode: number | undefined;
  #hasSentClose = false;

  constructor(tunnel: Tunnel, time: VirtualTime) {
    this.#tunnel = tunnel;
    this.#time = time;
    tunnel.onChunk = () => this.#read();
    this.#read();
  }

  get closeCode(): number | undefined {
    return this.#receivedCode ?? (this.#tunnel.state === 'open' ? undefined : abnormalClosure);
  }

  send(message: string | Uint8Array): void {
    this.#write(typeof message === 'string' ? opcodes.text : opcodes.binary, Buffer.from(message));
  }

  async next(): Promise<string | Uint8Array> {
    const hasMessage = (): boolean => this.#returnedCount < this.messages.length;
    await this.#time.until(() => hasMessage() || this.closeCode !== undefined, patienceMs);
    if (hasMessage()) return this.messages[this.#returnedCount++]!;
    if (this.closeCode === undefined)
      throw new Error('The WebSocket received no message for ten minutes');
    throw new Error(`The WebSocket has closed with code ${this.closeCode}`);
  }

  async close(code = 1000): Promise<void> {
    this.#write(opcodes.close, Buffer.from([code >> 8, code]));
    await this.#time.until(() => this.#tunnel.state !== 'open', patienceMs);
  }

  /** Sends one frame, with a mask of zeros (RFC 6455 section 5.2). */
  #write(opcode: number, payload: Buffer): void {
    if (this.#hasSentClose) return;
    this.#hasSentClose = opcode === opcodes.close;
    const { length } = payload;
    const isShort = length < 126;
    const header = Buffer.alloc(isShort ? 6 : 14);
    header.set([0x80 | opcode, 0x80 | (isShort ? length : 127)]);
    if (!isShort) header.writeUInt32BE(length, 6);
    this.#tunnel.send(Buffer.concat([header, payload]));
  }

  #read(): void {
    this.#unread = Buffer.concat([this.#unread, ...this.#tunnel.chunks.splice(0)]);
    for (let frame = frameIn(this.#unread); frame; frame = frameIn(this.#unread)) {
      const { opcode, payload, rest } = frame;
      this.#unread = rest;
      if (opcode === opcodes.close) {
        this.#receivedCode = payload.length < 2 ? noStatus : payload.readUInt16BE();
        this.#write(opcodes.close, payload);
      } else if (opcode === opcodes.ping) this.#write(opcodes.pong, payload);
      else this.#addFragment(frame);
    }
  }

  #addFragment(frame: Frame): void {
    this.#fragments.push(frame);
    if (!frame.isFinal) return;
    const isText = this.#fragments[0]!.opcode === opcodes.text;
    const bytes = Buffer.concat(this.#fragments.splice(0).map(({ payload }) => payload));
    this.messages.push(isText ? bytes.toString() : new Uint8Array(bytes));
  }
}

/** Returns the first frame, or undefined if it is incomplete. */
function frameIn(bytes: Buffer): (Frame & { rest: Buffer }) | undefined {
  const [first = 0, size = 0] = bytes;
  const start = { 126: 4, 127: 10 }[size] ?? 2;
  if (bytes.length < start) return undefined;
  const lengthBytes = start / 2;
  const end = start + bytes.readUIntBE(start - lengthBytes, lengthBytes);
  if (bytes.length < end) return undefined;
  return {
    opcode: first & 0x0f,
    isFinal: first >= 0x80,
    payload: bytes.subarray(start, end),
    rest: bytes.subarray(end),
  };
}
