import type { KeyDigest } from '../../../base/key-digest.ts';
import { poolNameLengthMax } from '../../../base/pool.ts';
import { Buffer } from 'node:buffer';
import { keyLimits } from '../../../base/limits.ts';
import { linkLimits } from '../../../cluster/limits.ts';
import {
  type BodyFraming,
  chunkedBody,
  HeaderBlock,
  type HeaderList,
  tunnelBody,
} from '../../../protocol/http/index.ts';
import type { Envelope } from '../../../cluster/routing/envelope.ts';
import { laneKinds, reasonOf, resetCodes, type BodyPart, type FrameSink } from './frame.ts';
import {
  readAnswer,
  readAsk,
  readNote,
  readTables,
  readToApplication,
  readToFlow,
} from './sip-frames.ts';
import { WireReader } from './wire-reader.ts';

/** The reason why a batch could not be decoded. The frames before the error have already been delivered. */
export type BatchError = 'malformed' | 'too-many-frames';

const noBytes: Buffer = Buffer.alloc(0);
const noFields: HeaderList = [];
const noFraming: BodyFraming = { kind: 'none' };

interface Placement {
  readonly instance: string;
  readonly ringVersion: string;
  readonly ingressPeer: string;
}

const noPlacement: Placement = { instance: '', ringVersion: '', ingressPeer: '' };

/**
 * Decodes the batches of one lane and calls the sink for each frame. Malformed input returns an error and never throws.
 * Fields, frames and enum values of newer versions are tolerated.
 */
export class BatchDecoder {
  readonly #sink: FrameSink;
  readonly #framesMax: number;
  #placement: Placement = noPlacement;
  #placementBytes: Buffer = noBytes;

  constructor(sink: FrameSink, framesMax: number) {
    this.#sink = sink;
    this.#framesMax = framesMax;
  }

  /** Decodes one batch. Returns the number of its frames, or the error that stopped decoding. */
  decode(batch: Buffer): number | BatchError {
    const reader = new WireReader(batch);
    const end = batch.length;
    let frames = 0;
    while (reader.more(end)) {
      const tag = reader.uint32(end);
      if (tag !== 0x0a) {
        reader.skip(tag, end);
        continue;
      }
      frames += 1;
      if (frames > this.#framesMax) return 'too-many-frames';
      this.#frame(reader, reader.block(end));
    }
    return reader.faulty ? 'malformed' : frames;
  }

  #frame(reader: WireReader, end: number): void {
    let contents = 0;
    while (reader.more(end)) {
      const tag = reader.uint32(end);
      if (tag > 0x82 || (tag & 7) !== 2) {
        reader.skip(tag, end);
        if (!reader.faulty) this.#sink.unknown();
        continue;
      }
      // The content of a frame is a protobuf `oneof`. Sailring's encoder writes only one content field per frame, so a
      // second one makes the batch malformed.
      contents += 1;
      if (contents > 1) reader.fail();
      this.#content(tag, reader, reader.block(end));
    }
  }

  #content(tag: number, reader: WireReader, end: number): void {
    if (reader.faulty) return;
    if (tag >= 0x52) return this.#later(tag, reader, end);
    switch (tag) {
      case 0x0a:
        this.#sipRequest(reader, end);
        break;
      case 0x12:
        this.#sipResponse(reader, end);
        break;
      case 0x1a:
        this.#open(reader, end);
        break;
      case 0x22:
        this.#head(reader, end);
        break;
      case 0x2a:
        this.#data(reader, end);
        break;
      case 0x32:
        this.#reset(reader, end);
        break;
      case 0x3a:
        this.#credit(reader, end);
        break;
      case 0x42:
        this.#hello(reader, end);
        break;
      case 0x4a:
        reader.position = end;
        this.#sink.goodbye();
        break;
      default:
        reader.fail();
    }
  }

  #later(tag: number, reader: WireReader, end: number): void {
    switch (tag) {
      case 0x52:
        readNote(reader, end, this.#sink);
        break;
      case 0x5a:
        readAsk(reader, end, this.#sink);
        break;
      case 0x62:
        readAnswer(reader, end, this.#sink);
        break;
      case 0x6a:
        readToApplication(reader, end, this.#sink);
        break;
      case 0x72:
        readToFlow(reader, end, this.#sink);
        break;
      case 0x7a:
        this.#clientGone(reader, end);
        break;
      case 0x82:
        readTables(reader, end, this.#sink);
        break;
      default:
        reader.fail();
    }
  }

  #sipRequest(reader: WireReader, end: number): void {
    let message = noBytes;
    let envelope: Envelope | undefined;
    while (reader.more(end)) {
      const tag = reader.uint32(end);
      if (tag === 0x0a) message = reader.view(end);
      else if (tag === 0x12) envelope = this.#envelope(reader, reader.block(end));
      else reader.skip(tag, end);
    }
    if (envelope === undefined) reader.fail();
    else if (!reader.faulty) this.#sink.sipRequest(message, envelope);
  }

  #sipResponse(reader: WireReader, end: number): void {
    let message = noBytes;
    while (reader.more(end)) {
      const tag = reader.uint32(end);
      if (tag === 0x0a) message = reader.view(end);
      else reader.skip(tag, end);
    }
    if (!reader.faulty) this.#sink.sipResponse(message);
  }

  #open(reader: WireReader, end: number): void {
    const part = emptyPart();
    let exchange = 0;
    let method = '';
    let target = '';
    let headers = HeaderBlock.empty;
    let framing: BodyFraming | undefined = noFraming;
    let envelope: Envelope | undefined;
    while (reader.more(end)) {
      const tag = reader.uint32(end);
      if (tag === 0x08) exchange = reader.varint(end);
      else if (tag === 0x12) method = reader.usualLatin1(end, 'GET');
      else if (tag === 0x1a) target = reader.latin1(end);
      else if (tag === 0x22) headers = readBlock(reader, end);
      else if (tag === 0x2a) framing = readFraming(reader, reader.block(end));
      else if (tag === 0x32) envelope = this.#envelope(reader, reader.block(end));
      else readPart(reader, tag, 0x3a, part, end);
    }
    if (envelope === undefined || exchange === 0) reader.fail();
    else if (framing === undefined) this.#unknown(reader, exchange);
    else if (!reader.faulty) {
      const request = { method, target, headers, framing };
      const { data, trailers } = part;
      this.#sink.http({ kind: 'open', exchange, request, envelope, data, end: part.end, trailers });
    }
  }

  #head(reader: WireReader, end: number): void {
    const part = emptyPart();
    let exchange = 0;
    let status = 0;
    let reason = '';
    let headers = HeaderBlock.empty;
    let framing: BodyFraming | undefined = noFraming;
    while (reader.more(end)) {
      const tag = reader.uint32(end);
      if (tag === 0x08) exchange = reader.varint(end);
      else if (tag === 0x10) status = reader.uint32(end);
      else if (tag === 0x1a) reason = reader.usualLatin1(end, 'OK');
      else if (tag === 0x22) headers = readBlock(reader, end);
      else if (tag === 0x2a) framing = readFraming(reader, reader.block(end));
      else readPart(reader, tag, 0x32, part, end);
    }
    if (exchange === 0 || status < 100 || status > 999) reader.fail();
    else if (framing === undefined) this.#unknown(reader, exchange);
    else if (!reader.faulty) {
      const response = { status, reason, headers, framing };
      const { data, trailers } = part;
      this.#sink.http({ kind: 'head', exchange, response, data, end: part.end, trailers });
    }
  }

  #unknown(reader: WireReader, exchange: number): void {
    if (!reader.faulty) this.#sink.http({ kind: 'unknown', exchange });
  }

  #data(reader: WireReader, end: number): void {
    const part = emptyPart();
    let exchange = 0;
    while (reader.more(end)) {
      const tag = reader.uint32(end);
      if (tag === 0x08) exchange = reader.varint(end);
      else readPart(reader, tag, 0x12, part, end);
    }
    const { data, trailers } = part;
    if (exchange === 0) reader.fail();
    else if (!reader.faulty)
      this.#sink.http({ kind: 'data', exchange, data, end: part.end, trailers });
  }

  #reset(reader: WireReader, end: number): void {
    const [exchange, number] = readPair(reader, end);
    // An unknown reset code, sent by a newer release, still ends the exchange.
    const code = resetCodes[number - 1] ?? 'broken';
    if (exchange === 0) reader.fail();
    else if (!reader.faulty) this.#sink.http({ kind: 'reset', exchange, code });
  }

  #credit(reader: WireReader, end: number): void {
    const [exchange, bytes] = readPair(reader, end);
    if (exchange === 0 || bytes === 0) reader.fail();
    else if (!reader.faulty) this.#sink.http({ kind: 'credit', exchange, bytes });
  }

  #hello(reader: WireReader, end: number): void {
    const hello = {
      cluster: '',
      peer: '',
      epoch: 0,
      protocol: 0,
      lane: 0,
      windowBytes: 0,
      clockMs: 0,
    };
    while (reader.more(end)) {
      const tag = reader.uint32(end);
      if (tag === 0x0a) hello.cluster = reader.text(end);
      else if (tag === 0x12) hello.peer = reader.text(end);
      else if (tag === 0x18) hello.epoch = reader.varint(end);
      else if (tag === 0x20) hello.protocol = reader.uint32(end);
      else if (tag === 0x28) hello.lane = reader.uint32(end);
      else if (tag === 0x30) hello.windowBytes = reader.uint32(end);
      else if (tag === 0x38) hello.clockMs = reader.varint(end);
      else if (tag === 0x42) Object.assign(hello, { proof: reader.text(end) });
      else reader.skip(tag, end);
    }
    const lane = laneKinds[hello.lane - 1];
    if (!reader.faulty) this.#sink.hello({ kind: 'hello', ...hello, lane });
  }

  #clientGone(reader: WireReader, end: number): void {
    let client = '';
    while (reader.more(end)) {
      const tag = reader.uint32(end);
      if (tag === 0x0a) client = reader.shortLatin1(end, linkLimits.clientCharactersMax);
      else reader.skip(tag, end);
    }
    if (!reader.faulty) this.#sink.clientGone(client);
  }

  #envelope(reader: WireReader, end: number): Envelope | undefined {
    let keyDigest = '';
    let reason = 0;
    let hop = 0;
    let placement = noPlacement;
    let transaction = '';
    let rareFields: RareFields = noRareFields;
    while (reader.more(end)) {
      const tag = reader.uint32(end);
      if (tag === 0x0a) keyDigest = reader.shortLatin1(end, linkLimits.keyDigestCharactersMax);
      else if (tag === 0x10) reason = reader.uint32(end);
      else if (tag === 0x18) hop = reader.uint32(end);
      else if (tag === 0x22) placement = this.#placementOf(reader, reader.block(end));
      else if (tag === 0x2a)
        transaction = reader.shortLatin1(end, linkLimits.transactionCharactersMax);
      else rareFields = readRareField(reader, tag, end, rareFields);
    }
    if (hop !== 0 && hop !== 1 && hop !== 2) return undefined;
    const { instance, ringVersion, ingressPeer } = placement;
    const envelope: Envelope = {
      keyDigest: keyDigest as KeyDigest,
      instance,
      reason: reasonOf(reason),
      ringVersion,
      ingressPeer,
      hop,
      transaction,
    };
    return rareFields === noRareFields ? envelope : { ...envelope, ...rareFields };
  }

  /**
   * Decodes an envelope's placement: the instance, the ring version and the ingress peer. These rarely change on a
   * link, so the previous result is reused if the bytes are the same.
   */
  #placementOf(reader: WireReader, end: number): Placement {
    const known = this.#placementBytes;
    if (sameBytes(reader.bytes, reader.position, end, known)) {
      reader.position = end;
      return this.#placement;
    }
    const bytes = Buffer.from(reader.bytes.subarray(reader.position, end));
    const placement = { instance: '', ringVersion: '', ingressPeer: '' };
    const { nameBytesMax, ringVersionBytesMax } = linkLimits;
    while (reader.more(end)) {
      const tag = reader.uint32(end);
      if (tag === 0x0a) placement.instance = reader.shortText(end, nameBytesMax);
      else if (tag === 0x12) placement.ringVersion = reader.shortText(end, ringVersionBytesMax);
      else if (tag === 0x1a) placement.ingressPeer = reader.shortText(end, nameBytesMax);
      else reader.skip(tag, end);
    }
    if (!reader.faulty) {
      this.#placement = placement;
      this.#placementBytes = bytes;
    }
    return placement;
  }
}

/** The body fields of a frame. Frames copy them one by one, because V8 spreads an object into a literal slowly. */
type Part = Omit<BodyPart, 'exchange'>;

function emptyPart(): Part {
  return { data: noBytes, end: false, trailers: noFields };
}

function sameBytes(bytes: Buffer, start: number, end: number, known: Buffer): boolean {
  if (end - start !== known.length) return false;
  for (let index = 0; index < known.length; index++) {
    if (bytes[start + index] !== known[index]) return false;
  }
  return true;
}

/**
 * Reads the `data`, `end` or `trailers` field of a frame that carries part of an HTTP body. The three fields have
 * consecutive field numbers in every such frame, so `dataTag` determines all three tags.
 */
function readPart(reader: WireReader, tag: number, dataTag: number, part: Part, end: number): void {
  if (tag === dataTag) part.data = reader.view(end);
  else if (tag === dataTag + 6) part.end = reader.uint32(end) !== 0;
  else if (tag === dataTag + 16) part.trailers = readBlock(reader, end).list();
  else reader.skip(tag, end);
}

function readPair(reader: WireReader, end: number): [first: number, second: number] {
  let first = 0;
  let second = 0;
  while (reader.more(end)) {
    const tag = reader.uint32(end);
    if (tag === 0x08) first = reader.varint(end);
    else if (tag === 0x10) second = reader.uint32(end);
    else reader.skip(tag, end);
  }
  return [first, second];
}

/** Reads the framing of a body. Returns undefined for a kind that only a newer version knows. */
function readFraming(reader: WireReader, end: number): BodyFraming | undefined {
  let kind = 0;
  let bytes = 0;
  while (reader.more(end)) {
    const tag = reader.uint32(end);
    if (tag === 0x08) kind = reader.uint32(end);
    else if (tag === 0x10) bytes = reader.varint(end);
    else reader.skip(tag, end);
  }
  if (kind === 1) return { kind: 'length', bytes };
  if (kind === 2) return chunkedBody;
  if (kind === 3) return tunnelBody;
  return kind === 0 ? noFraming : undefined;
}

/** Reads header lines. Text that {@link HeaderBlock} does not accept makes the batch malformed. */
function readBlock(reader: WireReader, end: number): HeaderBlock {
  const text = reader.latin1(end);
  const block = HeaderBlock.read(text, reader.bytes, reader.position - text.length);
  if (block === undefined) reader.fail();
  return block ?? HeaderBlock.empty;
}

/**
 * The rarely used envelope fields. They are added to a decoded envelope only if the frame contains them, so that all
 * envelopes without them share one V8 object shape.
 */
type RareFields = Pick<
  Envelope,
  | 'isLastAttempt'
  | 'client'
  | 'flow'
  | 'pool'
  | 'contextRoot'
  | 'isInternal'
  | 'visitor'
  | 'keyText'
  | 'keyHash'
  | 'clientAddress'
>;
const noRareFields: RareFields = {};

function readRareField(
  reader: WireReader,
  tag: number,
  end: number,
  rareFields: RareFields,
): RareFields {
  const { clientCharactersMax, flowTokenCharactersMax } = linkLimits;
  if (tag === 0x30) return { ...rareFields, isLastAttempt: reader.uint32(end) !== 0 };
  if (tag === 0x3a) return { ...rareFields, client: reader.shortLatin1(end, clientCharactersMax) };
  if (tag === 0x42) return { ...rareFields, flow: reader.shortLatin1(end, flowTokenCharactersMax) };
  if (tag === 0x4a) return { ...rareFields, pool: reader.shortLatin1(end, poolNameLengthMax) };
  if (tag === 0x52) return { ...rareFields, contextRoot: reader.latin1(end) };
  if (tag === 0x58) return { ...rareFields, isInternal: reader.uint32(end) !== 0 };
  if (tag === 0x62) return { ...rareFields, visitor: reader.shortLatin1(end, clientCharactersMax) };
  if (tag === 0x6a)
    return { ...rareFields, keyText: reader.shortUtf16(end, keyLimits.keyTextCharactersMax) };
  if (tag === 0x72) return { ...rareFields, clientAddress: reader.latin1(end) };
  if (tag === 0x7a)
    return { ...rareFields, keyHash: reader.shortLatin1(end, linkLimits.keyDigestCharactersMax) };
  reader.skip(tag, end);
  return rareFields;
}
