import { Buffer } from 'node:buffer';
import { type BodyFraming, fieldLines } from '../../../protocol/http/index.ts';
import type { Envelope } from '../../../cluster/routing/envelope.ts';
import type { SipTarget } from '../../../proxy/sip-proxy/sip-target.ts';
import type { DetailedAssignment } from '../../../cluster/messages/index.ts';
import type { Assignment } from '../../../protocol/sip/index.ts';
import { framingKinds, laneKinds, numberOf, reasonNumbers, resetCodes } from './frame.ts';
import type { HelloFrame, HttpFrame, HttpHeadFrame, HttpOpenFrame, NoticeFrame } from './frame.ts';
import { WireWriter, bytesSize, uintSize, varintSize } from './wire-writer.ts';

export interface BatchLimits {
  /** The number of frames at which a batch is emitted. */
  readonly framesPerBatch: number;
  /** The size that a batch exceeds only if it consists of one frame. */
  readonly messageBytesMax: number;
}

const noBytes = new Uint8Array(0);

// The field numbers of link.proto as tag bytes: number << 3 | wire type (0 for varint, 2 for bytes).
const tag = {
  frame: 0x0a,
  sipRequest: 0x0a,
  sipResponse: 0x12,
  open: 0x1a,
  head: 0x22,
  data: 0x2a,
  reset: 0x32,
  credit: 0x3a,
  hello: 0x42,
  goodbye: 0x4a,
  note: 0x52,
  ask: 0x5a,
  answer: 0x62,
  toApplication: 0x6a,
  toFlow: 0x72,
  clientGone: 0x7a,
  tables: 0x82,
} as const;

/**
 * Encodes frames as `sailring.v1.Batch`, copying each message once, and passes a batch to `emit` when it is full or
 * flushed. The encoder is hand-written because a generic protobuf library costs several times as much per SIP message.
 * link.proto is authoritative, and the tests compare the two.
 *
 * An emitted batch is not modified before `release`.
 */
export class BatchEncoder {
  readonly #limits: BatchLimits;
  readonly #emit: (batch: Buffer, frames: number) => void;
  readonly #out: WireWriter;
  #frames = 0;
  #placementBytes: Uint8Array = noBytes;
  #instance = '';
  #ringVersion = '';
  #ingressPeer = '';

  constructor(limits: BatchLimits, emit: (batch: Buffer, frames: number) => void) {
    this.#limits = limits;
    this.#emit = emit;
    // A batch never spans two slabs, so the size of a slab limits it.
    this.#out = new WireWriter(limits.messageBytesMax);
  }

  /** The number of encoded bytes that are waiting for `flush`. */
  get pendingBytes(): number {
    return this.#out.pendingBytes;
  }

  /** Emits the pending frames, if there are any. */
  flush(): void {
    if (this.#frames === 0) return;
    const frames = this.#frames;
    this.#frames = 0;
    this.#emit(this.#out.take(), frames);
  }

  /** Declares that all emitted batches have been sent, so that the next ones can use their memory. */
  release(): void {
    this.#out.rewind();
  }

  sipRequest(message: Uint8Array, envelope: Envelope): void {
    const envelopeSize = this.#envelopeSize(envelope);
    const body = bytesSize(message.length) + 1 + varintSize(envelopeSize) + envelopeSize;
    this.#begin(tag.sipRequest, body);
    this.#out.bytes(0x0a, message);
    this.#envelope(0x12, envelope, envelopeSize);
    this.#end();
  }

  sipResponse(message: Uint8Array): void {
    this.#begin(tag.sipResponse, bytesSize(message.length));
    this.#out.bytes(0x0a, message);
    this.#end();
  }

  toApplication(message: Uint8Array): void {
    this.#begin(tag.toApplication, bytesSize(message.length));
    this.#out.bytes(0x0a, message);
    this.#end();
  }

  toFlow(message: Uint8Array, flow: string, target: SipTarget | undefined): void {
    const { transport = '', address = '', port = 0, trunk = '' } = target ?? {};
    const serverName = trunk === '' ? '' : (target?.serverName ?? '');
    this.#begin(
      tag.toFlow,
      bytesSize(message.length) +
        bytesSize(flow.length) +
        bytesSize(transport.length) +
        bytesSize(address.length) +
        uintSize(port) +
        bytesSize(trunk.length) +
        bytesSize(serverName.length),
    );
    this.#out.bytes(0x0a, message);
    this.#out.ascii(0x12, flow);
    this.#out.ascii(0x1a, transport);
    this.#out.ascii(0x22, address);
    this.#out.uint(0x28, port);
    this.#out.ascii(0x32, trunk);
    this.#out.ascii(0x3a, serverName);
    this.#end();
  }

  tables(json: Uint8Array): void {
    this.#begin(tag.tables, bytesSize(json.length));
    this.#out.bytes(0x0a, json);
    this.#end();
  }

  note(transaction: string, assignment: Assignment): void {
    const size = assignmentSize(assignment);
    this.#begin(tag.note, bytesSize(transaction.length) + bytesSize(size));
    this.#out.ascii(0x0a, transaction);
    this.#assignment(0x12, assignment, size);
    this.#end();
  }

  ask(id: number, transaction: string, proposal: Assignment | undefined): void {
    const size = assignmentSize(proposal);
    this.#begin(tag.ask, uintSize(id) + bytesSize(transaction.length) + bytesSize(size));
    this.#out.uint(0x08, id);
    this.#out.ascii(0x12, transaction);
    this.#assignment(0x1a, proposal, size);
    this.#end();
  }

  answer(id: number, assignment: Assignment | undefined): void {
    const size = assignmentSize(assignment);
    this.#begin(tag.answer, uintSize(id) + bytesSize(size));
    this.#out.uint(0x08, id);
    this.#assignment(0x12, assignment, size);
    this.#end();
  }

  frame(frame: HttpFrame | NoticeFrame): void {
    switch (frame.kind) {
      case 'open':
        this.#open(frame);
        break;
      case 'head':
        this.#head(frame);
        break;
      case 'data': {
        const trailers = fieldLines(frame.trailers);
        this.#begin(
          tag.data,
          uintSize(frame.exchange) + partSize(frame.data, frame.end) + bytesSize(trailers.length),
        );
        this.#out.uint(0x08, frame.exchange);
        this.#out.bytes(0x12, frame.data);
        this.#out.uint(0x18, frame.end ? 1 : 0);
        this.#out.latin1(0x22, trailers);
        break;
      }
      case 'reset': {
        const code = numberOf(resetCodes, frame.code);
        this.#begin(tag.reset, uintSize(frame.exchange) + uintSize(code));
        this.#out.uint(0x08, frame.exchange);
        this.#out.uint(0x10, code);
        break;
      }
      case 'credit':
        this.#begin(tag.credit, uintSize(frame.exchange) + uintSize(frame.bytes));
        this.#out.uint(0x08, frame.exchange);
        this.#out.uint(0x10, frame.bytes);
        break;
      case 'hello':
        this.#hello(frame);
        break;
      case 'goodbye':
        this.#begin(tag.goodbye, 0);
        break;
      case 'client-gone':
        this.#begin(tag.clientGone, bytesSize(frame.client.length));
        this.#out.ascii(0x0a, frame.client);
        break;
    }
    this.#end();
  }

  #open(frame: HttpOpenFrame): void {
    const { request, envelope } = frame;
    const headers = request.headers.text;
    const trailers = fieldLines(frame.trailers);
    const framing = framingSize(request.framing);
    const envelopeSize = this.#envelopeSize(envelope);
    const out = this.#out;
    this.#begin(
      tag.open,
      uintSize(frame.exchange) +
        bytesSize(request.method.length) +
        bytesSize(request.target.length) +
        bytesSize(headers.length) +
        bytesSize(framing) +
        bytesSize(envelopeSize) +
        partSize(frame.data, frame.end) +
        bytesSize(trailers.length),
    );
    out.uint(0x08, frame.exchange);
    out.latin1(0x12, request.method);
    out.latin1(0x1a, request.target);
    out.latin1(0x22, headers);
    this.#framing(0x2a, request.framing, framing);
    if (envelopeSize > 0) this.#envelope(0x32, envelope, envelopeSize);
    out.bytes(0x3a, frame.data);
    out.uint(0x40, frame.end ? 1 : 0);
    out.latin1(0x4a, trailers);
  }

  #head(frame: HttpHeadFrame): void {
    const { response } = frame;
    const headers = response.headers.text;
    const trailers = fieldLines(frame.trailers);
    const framing = framingSize(response.framing);
    const out = this.#out;
    this.#begin(
      tag.head,
      uintSize(frame.exchange) +
        uintSize(response.status) +
        bytesSize(response.reason.length) +
        bytesSize(headers.length) +
        bytesSize(framing) +
        partSize(frame.data, frame.end) +
        bytesSize(trailers.length),
    );
    out.uint(0x08, frame.exchange);
    out.uint(0x10, response.status);
    out.latin1(0x1a, response.reason);
    out.latin1(0x22, headers);
    this.#framing(0x2a, response.framing, framing);
    out.bytes(0x32, frame.data);
    out.uint(0x38, frame.end ? 1 : 0);
    out.latin1(0x42, trailers);
  }

  #hello(frame: HelloFrame): void {
    const cluster = Buffer.from(frame.cluster);
    const peer = Buffer.from(frame.peer);
    const proof = Buffer.from(frame.proof ?? '');
    const lane = numberOf(laneKinds, frame.lane);
    this.#begin(
      tag.hello,
      bytesSize(cluster.length) +
        bytesSize(peer.length) +
        uintSize(frame.epoch) +
        uintSize(frame.protocol) +
        uintSize(lane) +
        uintSize(frame.windowBytes) +
        uintSize(frame.clockMs) +
        bytesSize(proof.length),
    );
    this.#out.bytes(0x0a, cluster);
    this.#out.bytes(0x12, peer);
    this.#out.uint(0x18, frame.epoch);
    this.#out.uint(0x20, frame.protocol);
    this.#out.uint(0x28, lane);
    this.#out.uint(0x30, frame.windowBytes);
    this.#out.uint(0x38, frame.clockMs);
    this.#out.bytes(0x42, proof);
  }

  /**
   * Writes the header of a frame with `bodySize` bytes of content, after making sure that the whole frame fits the
   * output buffer.
   */
  #begin(contentTag: number, bodySize: number): void {
    const frameSize = (contentTag < 0x80 ? 1 : 2) + varintSize(bodySize) + bodySize;
    const total = 1 + varintSize(frameSize) + frameSize;
    if (!this.#out.fits(total)) {
      this.flush();
      this.#out.newSlab(total);
    }
    this.#out.length(tag.frame, frameSize);
    this.#out.varint(contentTag);
    this.#out.varint(bodySize);
  }

  #end(): void {
    this.#frames += 1;
    if (this.#frames >= this.#limits.framesPerBatch) this.flush();
  }

  #envelopeSize(envelope: Envelope): number {
    this.#rememberPlacement(envelope);
    return (
      bytesSize(envelope.keyDigest.length) +
      uintSize(reasonNumbers[envelope.reason]) +
      uintSize(envelope.hop) +
      bytesSize(this.#placementBytes.length) +
      bytesSize(envelope.transaction.length) +
      uintSize(envelope.isLastAttempt === true ? 1 : 0) +
      uintSize(Number(envelope.isInternal === true)) +
      bytesSize(envelope.client?.length ?? 0) +
      bytesSize(envelope.flow?.length ?? 0) +
      (envelope.keyText === undefined ? 0 : bytesSize(2 * envelope.keyText.length)) +
      optionalSize(envelope.keyHash) +
      optionalSize(envelope.visitor) +
      optionalSize(envelope.pool) +
      optionalSize(envelope.contextRoot) +
      optionalSize(envelope.clientAddress)
    );
  }

  #envelope(fieldTag: number, envelope: Envelope, size: number): void {
    this.#out.length(fieldTag, size);
    this.#out.ascii(0x0a, envelope.keyDigest);
    this.#out.uint(0x10, reasonNumbers[envelope.reason]);
    this.#out.uint(0x18, envelope.hop);
    this.#out.bytes(0x22, this.#placementBytes);
    this.#out.ascii(0x2a, envelope.transaction);
    this.#out.uint(0x30, envelope.isLastAttempt === true ? 1 : 0);
    if (envelope.client !== undefined) this.#out.ascii(0x3a, envelope.client);
    if (envelope.flow !== undefined) this.#out.ascii(0x42, envelope.flow);
    if (envelope.pool !== undefined) this.#out.ascii(0x4a, envelope.pool);
    if (envelope.contextRoot !== undefined) this.#out.ascii(0x52, envelope.contextRoot);
    if (envelope.isInternal === true) this.#out.uint(0x58, 1);
    if (envelope.visitor !== undefined) this.#out.ascii(0x62, envelope.visitor);
    if (envelope.keyText !== undefined) this.#out.utf16(0x6a, envelope.keyText);
    if (envelope.clientAddress !== undefined) this.#out.ascii(0x72, envelope.clientAddress);
    if (envelope.keyHash !== undefined) this.#out.ascii(0x7a, envelope.keyHash);
  }

  #assignment(fieldTag: number, assignment: DetailedAssignment | undefined, size: number): void {
    if (assignment === undefined) return;
    this.#out.length(fieldTag, size);
    this.#out.utf8(0x0a, assignment.instance, Buffer.byteLength(assignment.instance));
    this.#out.ascii(0x12, assignment.keyDigest);
    const { detail } = assignment;
    if (detail !== undefined) this.#out.utf8(0x1a, detail, Buffer.byteLength(detail));
  }

  /** Caches the encoded instance, ring version and ingress peer, because they rarely change on a link. */
  #rememberPlacement(envelope: Envelope): void {
    if (
      envelope.instance === this.#instance &&
      envelope.ringVersion === this.#ringVersion &&
      envelope.ingressPeer === this.#ingressPeer
    ) {
      return;
    }
    this.#instance = envelope.instance;
    this.#ringVersion = envelope.ringVersion;
    this.#ingressPeer = envelope.ingressPeer;
    const parts = [envelope.instance, envelope.ringVersion, envelope.ingressPeer].map((text) =>
      Buffer.from(text),
    );
    const size = parts.reduce((sum, part) => sum + bytesSize(part.length), 0);
    const writer = new WireWriter(size);
    parts.forEach((part, index) => writer.bytes(0x0a + index * 8, part));
    this.#placementBytes = writer.take();
  }

  #framing(fieldTag: number, framing: BodyFraming, size: number): void {
    if (size === 0) return;
    this.#out.length(fieldTag, size);
    this.#out.uint(0x08, numberOf(framingKinds, framing.kind));
    if (framing.kind === 'length') this.#out.uint(0x10, framing.bytes);
  }
}

function assignmentSize(assignment: DetailedAssignment | undefined): number {
  if (assignment === undefined) return 0;
  const { instance, keyDigest, detail } = assignment;
  const detailSize = detail === undefined ? 0 : bytesSize(Buffer.byteLength(detail));
  return bytesSize(Buffer.byteLength(instance)) + bytesSize(keyDigest.length) + detailSize;
}

function partSize(data: Uint8Array, end: boolean): number {
  return bytesSize(data.length) + (end ? 2 : 0);
}

function framingSize(framing: BodyFraming): number {
  switch (framing.kind) {
    case 'none':
      return 0;
    case 'length':
      return 2 + uintSize(framing.bytes);
    case 'chunked':
    case 'tunnel':
      return 2;
  }
}

function optionalSize(text: string | undefined): number {
  return text === undefined ? 0 : bytesSize(text.length);
}
