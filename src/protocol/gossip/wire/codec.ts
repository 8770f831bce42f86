import { Encoder } from '@msgpack/msgpack';
import { gossipLimits } from '../limits.ts';
import { addressBytes } from '../address.ts';
import {
  memberStates,
  type Decoded,
  type Message,
  type RemoteState,
  type WireError,
  type Ping,
} from '../message.ts';
import { Fields } from './msgpack.ts';

/** memberlist's message types. The type is the first byte of a message. */
export const wireType = {
  ping: 0,
  indirectPing: 1,
  ack: 2,
  suspect: 3,
  alive: 4,
  dead: 5,
  pushPull: 6,
  compound: 7,
  user: 8,
  compressed: 9,
  encrypted: 10,
  nack: 11,
  checksum: 12,
  error: 13,
  label: 244,
} as const;

/**
 * The protocol versions that this peer announces. For memberlist, the minimum is 1, the maximum 5 and the current
 * version 2. For Serf, they are 2, 5 and 4.
 */
export const ourVersions: Uint8Array = Uint8Array.of(1, 5, 2, 2, 5, 4);

/** One encoder serves all messages, so that its buffer is reused. */
const encoder = new Encoder({ ignoreUndefined: true });

const uint32Max = 0xffff_ffff;
const portMax = 0xffff;
const versionBytesMax = 16;

/**
 * Encodes a message as its type byte followed by a msgpack map. The field names are sorted bytewise, as memberlist
 * writes them.
 */
export function encodeMessage(message: Message): Uint8Array {
  if (message.kind === 'user')
    return Buffer.concat([Uint8Array.of(wireType.user), message.payload]);
  const body = encoder.encodeSharedRef(messageFields(message));
  return Buffer.concat([Uint8Array.of(wireType[message.kind]), body]);
}

/** Decodes one message. Invalid input yields an error result, never an exception. */
export function decodeMessage(bytes: Uint8Array): Decoded<Message> {
  if (bytes.length === 0) return errorCode('empty');
  if (bytes.length > gossipLimits.elementBytesMax) return errorCode('too-large');
  const body = bytes.subarray(1);
  if (bytes[0] === wireType.user) {
    return { ok: true, value: { kind: 'user', payload: Uint8Array.from(body) } };
  }
  const read = readers.get(bytes[0]!);
  if (read === undefined) return errorCode('unsupported');
  try {
    return { ok: true, value: read(Fields.read(body)) };
  } catch {
    return errorCode('malformed');
  }
}

/** The header of a full sync, which gives the number of member states and of user-state bytes that follow. */
export interface PushPullHeader {
  readonly nodes: number;
  readonly userStateLen: number;
  readonly join: boolean;
}

export function encodePushPullHeader(header: PushPullHeader): Uint8Array {
  const { nodes, userStateLen, join } = header;
  return encoder.encode({ Join: join, Nodes: nodes, UserStateLen: userStateLen });
}

export function decodePushPullHeader(body: Uint8Array): Decoded<PushPullHeader> {
  return attempt(() => {
    const fields = Fields.read(body);
    return {
      nodes: fields.uint('Nodes', uint32Max),
      userStateLen: fields.uint('UserStateLen', uint32Max),
      join: fields.flag('Join'),
    };
  });
}

export function encodeRemoteState(state: RemoteState): Uint8Array {
  return encoder.encode({
    Addr: wireAddress(state.address),
    Incarnation: state.incarnation,
    Meta: wireBytes(state.meta),
    Name: state.name,
    Port: state.port,
    State: memberStates.indexOf(state.state),
    Vsn: wireBytes(state.versions),
  });
}

export function decodeRemoteState(body: Uint8Array): Decoded<RemoteState> {
  return attempt(() => {
    const fields = Fields.read(body);
    return {
      name: fields.memberName('Name'),
      address: fields.address('Addr'),
      port: fields.uint('Port', portMax),
      meta: fields.bytes('Meta', gossipLimits.metaBytesMax),
      incarnation: fields.uint('Incarnation', uint32Max),
      state: memberStates[fields.uint('State', memberStates.length - 1)]!,
      versions: fields.bytes('Vsn', versionBytesMax),
    };
  });
}

const readers: ReadonlyMap<number, (fields: Fields) => Message> = new Map<
  number,
  (fields: Fields) => Message
>([
  [wireType.ping, (fields) => ({ kind: 'ping', ...readPing(fields) })],
  [
    wireType.indirectPing,
    (fields) => ({
      kind: 'indirectPing',
      ...readPing(fields),
      address: fields.address('Target'),
      port: fields.uint('Port', portMax),
      nack: fields.flag('Nack'),
    }),
  ],
  [
    wireType.ack,
    (fields) => ({
      kind: 'ack',
      seqNo: fields.uint('SeqNo', uint32Max),
      payload: fields.bytes('Payload', gossipLimits.elementBytesMax),
    }),
  ],
  [wireType.nack, (fields) => ({ kind: 'nack', seqNo: fields.uint('SeqNo', uint32Max) })],
  [wireType.suspect, (fields) => ({ kind: 'suspect', ...readAccusation(fields) })],
  [wireType.dead, (fields) => ({ kind: 'dead', ...readAccusation(fields) })],
  [
    wireType.alive,
    (fields) => ({
      kind: 'alive',
      incarnation: fields.uint('Incarnation', uint32Max),
      node: fields.memberName('Node'),
      address: fields.address('Addr'),
      port: fields.uint('Port', portMax),
      meta: fields.bytes('Meta', gossipLimits.metaBytesMax),
      versions: fields.bytes('Vsn', versionBytesMax),
    }),
  ],
  [
    wireType.error,
    (fields) => ({ kind: 'error', error: fields.text('Error', gossipLimits.elementBytesMax) }),
  ],
]);

type PingFields = Omit<Ping, 'kind'>;

function readPing(fields: Fields): PingFields {
  return {
    seqNo: fields.uint('SeqNo', uint32Max),
    node: fields.memberName('Node'),
    sourceAddress: fields.address('SourceAddr'),
    sourcePort: fields.uint('SourcePort', portMax),
    sourceNode: fields.memberName('SourceNode'),
  };
}

function readAccusation(fields: Fields): { incarnation: number; node: string; from: string } {
  return {
    incarnation: fields.uint('Incarnation', uint32Max),
    node: fields.memberName('Node'),
    from: fields.memberName('From'),
  };
}

function messageFields(
  message: Exclude<Message, { kind: 'user' }>,
): Readonly<Record<string, unknown>> {
  switch (message.kind) {
    case 'ping':
      return { Node: message.node, SeqNo: message.seqNo, ...source(message) };
    case 'indirectPing':
      return {
        Nack: message.nack,
        Node: message.node,
        Port: message.port,
        SeqNo: message.seqNo,
        ...source(message),
        Target: wireAddress(message.address),
      };
    case 'ack':
      return { Payload: wireBytes(message.payload), SeqNo: message.seqNo };
    case 'nack':
      return { SeqNo: message.seqNo };
    case 'suspect':
    case 'dead':
      return { From: message.from, Incarnation: message.incarnation, Node: message.node };
    case 'alive':
      return {
        Addr: wireAddress(message.address),
        Incarnation: message.incarnation,
        Meta: wireBytes(message.meta),
        Node: message.node,
        Port: message.port,
        Vsn: wireBytes(message.versions),
      };
    case 'error':
      return { Error: message.error };
  }
}

/** Returns the sender's address fields. Empty fields are omitted, as in memberlist. */
function source(fields: {
  readonly sourceAddress: string;
  readonly sourcePort: number;
  readonly sourceNode: string;
}): {
  readonly SourceAddr: Uint8Array | null | undefined;
  readonly SourceNode: string | undefined;
  readonly SourcePort: number | undefined;
} {
  const { sourceAddress, sourcePort, sourceNode } = fields;
  return {
    SourceAddr: sourceAddress === '' ? undefined : wireAddress(sourceAddress),
    SourceNode: sourceNode === '' ? undefined : sourceNode,
    SourcePort: sourcePort === 0 ? undefined : sourcePort,
  };
}

/** Encodes empty bytes as nil, as Go does for a nil slice. */
function wireBytes(bytes: Uint8Array): Uint8Array | null {
  return bytes.length === 0 ? null : bytes;
}

function wireAddress(address: string): Uint8Array | null {
  return addressBytes(address) ?? null;
}

function attempt<T>(read: () => T): Decoded<T> {
  try {
    return { ok: true, value: read() };
  } catch {
    return errorCode('malformed');
  }
}

function errorCode(code: WireError): { readonly ok: false; readonly errorCode: WireError } {
  return { ok: false, errorCode: code };
}
