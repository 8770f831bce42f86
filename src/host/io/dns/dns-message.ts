import { Buffer } from 'node:buffer';
import { ipv6Text } from '../../../base/network.ts';
import { encodeName, readName } from './dns-name.ts';
import type { NaptrRecord } from './naptr.ts';
import type { SrvRecord } from './srv.ts';

/** The data of each supported record type. */
export interface DnsRecords {
  /** An IPv4 address. */
  readonly A: string;
  /** An IPv6 address. */
  readonly AAAA: string;
  readonly NAPTR: NaptrRecord;
  readonly SRV: SrvRecord;
}

export type DnsType = keyof DnsRecords;

/** The records of a name, which may be an empty list, and the time for which they may be cached. */
export interface DnsAnswer<Type extends DnsType> {
  readonly records: readonly DnsRecords[Type][];
  /** The lowest TTL of the records, or the negative-caching TTL (RFC 2308). Undefined if the response gives none. */
  readonly ttlSeconds: number | undefined;
  /** The CNAME target, if the response did not include that target's records. */
  readonly alias: string | undefined;
}

/** The result of decoding a DNS response. */
export type DnsReply<Type extends DnsType> =
  | { readonly kind: 'answer'; readonly answer: DnsAnswer<Type> }
  /** The response was truncated, so the query must be repeated over TCP. */
  | { readonly kind: 'truncated' }
  /** The message is malformed or does not match the query, so the caller keeps waiting. */
  | { readonly kind: 'foreign' }
  /** The server returned FORMERR or NOTIMP, as one without EDNS does (RFC 6891 section 7). */
  | { readonly kind: 'unsupported' }
  /** The server returned an error such as SERVFAIL or REFUSED. */
  | { readonly kind: 'refused' };

const headerBytes = 12;
const typeNumbers: Readonly<Record<DnsType, number>> = { A: 1, AAAA: 28, SRV: 33, NAPTR: 35 };
const typeCname = 5;
const typeSoa = 6;
const classInternet = 1;
const maskOfCode = 0x000f;
const flagTruncated = 0x0200;
const flagResponse = 0x8000;
const flagRecursionDesired = 0x0100;
const codeNoError = 0;
const codeFormatError = 1;
const codeNameError = 3;
const codeNotImplemented = 4;
/** An OPT record (RFC 6891 section 6.1.2) that accepts UDP responses of 1,232 bytes, which need no IP fragments. */
const ednsRecord = Buffer.from([0, 0, 41, 0x04, 0xd0, 0, 0, 0, 0, 0, 0]);
/** The longest CNAME chain that is followed within one response. */
const aliasesMax = 8;

/** Encodes a query (RFC 1035 section 4.1). The labels of `name` must have 1 to 63 ASCII characters. */
export function encodeDnsQuery(id: number, name: string, type: DnsType, hasEdns = false): Buffer {
  const header = Buffer.alloc(headerBytes);
  header.writeUInt16BE(id, 0);
  header.writeUInt16BE(flagRecursionDesired, 2);
  header.writeUInt16BE(1, 4);
  header.writeUInt16BE(Number(hasEdns), 10);
  return Buffer.concat([header, encodeQuestion(name, type), ...(hasEdns ? [ednsRecord] : [])]);
}

function encodeQuestion(name: string, type: DnsType): Buffer {
  return Buffer.concat([encodeName(name), Buffer.from([0, typeNumbers[type], 0, classInternet])]);
}

/**
 * Decodes the response to the query with this id, name and type. Invalid input never causes an exception.
 *
 * `dns-packet` is not used here because it does not limit chains of compression pointers, ignores the length of address
 * records, and reads a label that contains a dot as two labels.
 *
 * @param isTcp the response came over TCP, so its records are used even if it is truncated: no longer response exists
 */
export function decodeDnsReply<Type extends DnsType>(
  bytes: Buffer,
  id: number,
  name: string,
  type: Type,
  isTcp = false,
): DnsReply<Type> {
  if (isUnsupported(bytes, id)) return { kind: 'unsupported' };
  const question = encodeQuestion(name, type);
  const end = headerBytes + question.length;
  if (!isResponseTo(bytes, id, question)) return { kind: 'foreign' };
  const flags = bytes.readUInt16BE(2);
  if ((flags & flagTruncated) !== 0 && !isTcp) return { kind: 'truncated' };
  const code = flags & maskOfCode;
  if (code !== codeNoError && code !== codeNameError) return { kind: 'refused' };
  try {
    const sections = readSections(bytes, end, type);
    return { kind: 'answer', answer: answerOf(sections, name.toLowerCase().replace(/\.$/, '')) };
  } catch (error) {
    // The message is malformed, for example because a length points beyond its end.
    if (error instanceof RangeError) return { kind: 'foreign' };
    throw error;
  }
}

function isResponse(bytes: Buffer, id: number): boolean {
  if (bytes.length < headerBytes || bytes.readUInt16BE(0) !== id) return false;
  return (bytes.readUInt16BE(2) & flagResponse) !== 0;
}

function isResponseTo(bytes: Buffer, id: number, question: Buffer): boolean {
  if (!isResponse(bytes, id) || bytes.readUInt16BE(4) !== 1) return false;
  const echoed = bytes.toString('latin1', headerBytes, headerBytes + question.length);
  return echoed.toLowerCase() === question.toString('latin1').toLowerCase();
}

/** The question is not compared, because a server that cannot parse the query may omit it. */
function isUnsupported(bytes: Buffer, id: number): boolean {
  if (!isResponse(bytes, id)) return false;
  const code = bytes.readUInt16BE(2) & maskOfCode;
  return code === codeFormatError || code === codeNotImplemented;
}

interface Sections<Type extends DnsType> {
  readonly records: { owner: string; ttl: number; record: DnsRecords[Type] }[];
  readonly aliases: Map<string, { target: string; ttl: number }>;
  negativeTtl: number | undefined;
}

function readSections<Type extends DnsType>(
  bytes: Buffer,
  start: number,
  type: Type,
): Sections<Type> {
  const answers = bytes.readUInt16BE(6);
  const count = answers + bytes.readUInt16BE(8);
  const read: (bytes: Buffer, start: number, end: number) => DnsRecords[Type] = readers[type];
  const sections: Sections<Type> = { records: [], aliases: new Map(), negativeTtl: undefined };
  let at = start;
  for (let index = 0; index < count; index += 1) {
    const { text: owner, next } = readName(bytes, at);
    const found = bytes.readUInt16BE(next);
    const isInternet = bytes.readUInt16BE(next + 2) === classInternet;
    const ttl = readTtl(bytes, next + 4);
    const data = next + 10;
    at = data + bytes.readUInt16BE(next + 8);
    if (at > bytes.length) throw new RangeError('record beyond the end');
    if (!isInternet) continue;
    if (found === typeNumbers[type] && index < answers) {
      sections.records.push({ owner, ttl, record: read(bytes, data, at) });
    } else if (found === typeCname && index < answers) {
      sections.aliases.set(owner, { target: readName(bytes, data).text, ttl });
    } else if (found === typeSoa && index >= answers) {
      // The negative-caching TTL is the lesser of the SOA's TTL and its MINIMUM field (RFC 2308 section 5).
      sections.negativeTtl = Math.min(ttl, bytes.readUInt32BE(at - 4));
    }
  }
  return sections;
}

/** Reads a TTL. A value with the highest bit set counts as zero (RFC 2181 section 8). */
function readTtl(bytes: Buffer, at: number): number {
  const ttl = bytes.readUInt32BE(at);
  return ttl > 0x7fff_ffff ? 0 : ttl;
}

/** Follows CNAMEs to the records that belong to the name (RFC 1034 section 4.3.2). */
function answerOf<Type extends DnsType>(
  { records, aliases, negativeTtl }: Sections<Type>,
  name: string,
): DnsAnswer<Type> {
  let owner = name;
  let ttlSeconds = Number.POSITIVE_INFINITY;
  for (let step = 0; step < aliasesMax; step += 1) {
    const alias = aliases.get(owner);
    if (alias === undefined) break;
    owner = alias.target;
    ttlSeconds = Math.min(ttlSeconds, alias.ttl);
  }
  const own = records.filter((record) => record.owner === owner);
  for (const { ttl } of own) ttlSeconds = Math.min(ttlSeconds, ttl);
  if (own.length === 0) ttlSeconds = Math.min(ttlSeconds, negativeTtl ?? ttlSeconds);
  const isOpen = own.length === 0 && owner !== name && negativeTtl === undefined;
  return {
    records: own.map(({ record }) => record),
    ttlSeconds: Number.isFinite(ttlSeconds) ? ttlSeconds : undefined,
    alias: isOpen ? owner : undefined,
  };
}

const readers: {
  readonly [Type in DnsType]: (bytes: Buffer, start: number, end: number) => DnsRecords[Type];
} = {
  A: (bytes, start, end) => {
    if (end - start !== 4) throw new RangeError('no IPv4 address');
    return bytes.subarray(start, end).join('.');
  },
  AAAA: (bytes, start, end) => {
    if (end - start !== 16) throw new RangeError('no IPv6 address');
    return ipv6Text(Array.from({ length: 8 }, (_, at) => bytes.readUInt16BE(start + 2 * at)));
  },
  SRV: (bytes, start) => ({
    priority: bytes.readUInt16BE(start),
    weight: bytes.readUInt16BE(start + 2),
    port: bytes.readUInt16BE(start + 4),
    target: readName(bytes, start + 6).text,
  }),
  NAPTR: readNaptr,
};

function readNaptr(bytes: Buffer, start: number): NaptrRecord {
  const texts: string[] = [];
  let at = start + 4;
  for (let index = 0; index < 3; index += 1) {
    const end = at + 1 + bytes.readUInt8(at);
    if (end > bytes.length) throw new RangeError('text beyond the end');
    texts.push(bytes.toString('utf8', at + 1, end));
    at = end;
  }
  const [flags = '', service = '', regexp = ''] = texts;
  return {
    order: bytes.readUInt16BE(start),
    preference: bytes.readUInt16BE(start + 2),
    flags,
    service,
    regexp,
    replacement: readName(bytes, at).text,
  };
}
