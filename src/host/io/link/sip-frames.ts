import { Buffer } from 'node:buffer';
import { isIP } from 'node:net';
import type { KeyDigest } from '../../../base/key-digest.ts';
import { linkLimits } from '../../../cluster/limits.ts';
import type { SipTarget } from '../../../proxy/sip-proxy/sip-target.ts';
import type { DetailedAssignment } from '../../../cluster/messages/index.ts';
import type { Assignment } from '../../../protocol/sip/index.ts';
import { transports, type SipFrameSink } from './frame.ts';
import type { WireReader } from './wire-reader.ts';

// Decoders for the Note, Ask, Answer, ToApplication and ToFlow frames. Each reads up to `end` and then either calls the
// sink once or marks the reader as faulty.

const noBytes: Buffer = Buffer.alloc(0);

export function readNote(reader: WireReader, end: number, sink: SipFrameSink): void {
  let transaction = '';
  let assignment: Assignment | undefined;
  while (reader.more(end)) {
    const tag = reader.uint32(end);
    if (tag === 0x0a) transaction = readTransaction(reader, end);
    else if (tag === 0x12) assignment = readAssignment(reader, reader.block(end));
    else reader.skip(tag, end);
  }
  if (transaction === '' || assignment === undefined) reader.fail();
  else if (!reader.faulty) sink.note(transaction, assignment);
}

export function readAsk(reader: WireReader, end: number, sink: SipFrameSink): void {
  let id = 0;
  let transaction = '';
  let proposal: Assignment | undefined;
  while (reader.more(end)) {
    const tag = reader.uint32(end);
    if (tag === 0x08) id = reader.varint(end);
    else if (tag === 0x12) transaction = readTransaction(reader, end);
    else if (tag === 0x1a) proposal = readAssignment(reader, reader.block(end));
    else reader.skip(tag, end);
  }
  if (id === 0 || transaction === '') reader.fail();
  else if (!reader.faulty) sink.ask(id, transaction, proposal);
}

export function readAnswer(reader: WireReader, end: number, sink: SipFrameSink): void {
  let id = 0;
  let assignment: Assignment | undefined;
  while (reader.more(end)) {
    const tag = reader.uint32(end);
    if (tag === 0x08) id = reader.varint(end);
    else if (tag === 0x12) assignment = readAssignment(reader, reader.block(end));
    else reader.skip(tag, end);
  }
  if (id === 0) reader.fail();
  else if (!reader.faulty) sink.answer(id, assignment);
}

export function readToApplication(reader: WireReader, end: number, sink: SipFrameSink): void {
  const message = readFirstField(reader, end);
  if (!reader.faulty) sink.toApplication(message);
}

export function readTables(reader: WireReader, end: number, sink: SipFrameSink): void {
  const json = readFirstField(reader, end);
  if (!reader.faulty) sink.tables(json);
}

function readFirstField(reader: WireReader, end: number): Buffer {
  let bytes = noBytes;
  while (reader.more(end)) {
    const tag = reader.uint32(end);
    if (tag === 0x0a) bytes = reader.view(end);
    else reader.skip(tag, end);
  }
  return bytes;
}

export function readToFlow(reader: WireReader, end: number, sink: SipFrameSink): void {
  const targetFields = { transport: '', address: '', port: 0, trunk: '', serverName: '' };
  let message = noBytes;
  let flow = '';
  while (reader.more(end)) {
    const tag = reader.uint32(end);
    if (tag === 0x0a) message = reader.view(end);
    else if (tag === 0x12) flow = reader.shortLatin1(end, linkLimits.flowCharactersMax);
    else readTargetField(reader, tag, end, targetFields);
  }
  const target = targetOf(targetFields);
  if (flow === '' || target === 'bad') reader.fail();
  else if (target === 'unknown') sink.unknown();
  else if (!reader.faulty) sink.toFlow(message, flow, target);
}

interface TargetFields {
  transport: string;
  address: string;
  port: number;
  trunk: string;
  serverName: string;
}

function readTargetField(
  reader: WireReader,
  tag: number,
  end: number,
  targetFields: TargetFields,
): void {
  const { transportCharactersMax, addressCharactersMax, hostCharactersMax } = linkLimits;
  if (tag === 0x1a) targetFields.transport = reader.shortLatin1(end, transportCharactersMax);
  else if (tag === 0x22) targetFields.address = reader.shortLatin1(end, addressCharactersMax);
  else if (tag === 0x28) targetFields.port = reader.uint32(end);
  else if (tag === 0x32) targetFields.trunk = reader.shortLatin1(end, hostCharactersMax);
  else if (tag === 0x3a) targetFields.serverName = reader.shortLatin1(end, hostCharactersMax);
  else reader.skip(tag, end);
}

/**
 * Returns whether an address and port are valid as the destination in a `ToFlow` frame. Senders must check this,
 * because the receiver closes the link on an invalid destination.
 */
export function isFlowTarget(target: Pick<SipTarget, 'address' | 'port' | 'serverName'>): boolean {
  const { address, port, serverName } = target;
  const { addressCharactersMax, hostCharactersMax } = linkLimits;
  const isShort = address.length <= addressCharactersMax && serverName.length <= hostCharactersMax;
  return isShort && isIP(address) !== 0 && port >= 1 && port <= 65_535;
}

/**
 * Validates the destination in a `ToFlow` frame: transport, address and port must be all present or all absent. The
 * address is an IP, because the sender has resolved any name. `unknown` means a transport that only a newer release
 * knows.
 */
function targetOf(targetFields: TargetFields): SipTarget | 'bad' | 'unknown' | undefined {
  const { address, port, trunk, serverName } = targetFields;
  if (targetFields.transport === '' && address === '' && port === 0) return undefined;
  const transport = transports.find((name) => name === targetFields.transport);
  if (targetFields.transport === '' || !isFlowTarget(targetFields)) return 'bad';
  if (transport === undefined) return 'unknown';
  return { transport, address, port, serverName: serverName || address, ...(trunk && { trunk }) };
}

function readTransaction(reader: WireReader, end: number): string {
  return reader.shortLatin1(end, linkLimits.transactionCharactersMax);
}

/** Reads an `Assignment` of link.proto: an instance and a routing key digest. One without an instance is malformed. */
function readAssignment(reader: WireReader, end: number): DetailedAssignment {
  let instance = '';
  let keyDigest = '';
  let detail: string | undefined;
  while (reader.more(end)) {
    const tag = reader.uint32(end);
    if (tag === 0x0a) instance = reader.shortText(end, linkLimits.nameBytesMax);
    else if (tag === 0x12) keyDigest = reader.shortLatin1(end, linkLimits.keyDigestCharactersMax);
    else if (tag === 0x1a) detail = reader.text(end);
    else reader.skip(tag, end);
  }
  if (instance === '') reader.fail();
  const assignment = { instance, keyDigest: keyDigest as KeyDigest };
  return detail === undefined ? assignment : { ...assignment, detail };
}
