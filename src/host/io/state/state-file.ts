import { createHash } from 'node:crypto';

/** The cluster and peer that a state file belongs to, as recorded in its header. */
export interface StateOwner {
  readonly cluster: string;
  /** The name of the peer that wrote the file. */
  readonly peer: string;
}

/** A parsed state file, or the reason why it is invalid. */
export type StateFile =
  | { readonly ok: true; readonly owner: StateOwner; readonly state: Buffer }
  | { readonly ok: false; readonly fault: 'checksum' | 'format' };

const headerPattern =
  /^sailring-state 1\ncluster ([A-Za-z0-9._-]{1,64})\npeer ([A-Za-z0-9._-]{1,64})\nsha256 ([0-9a-f]{64})\n\n/;
/** An upper bound for the size of the state file's header. */
const headerBytesMax = 512;

/**
 * Serialises a state file as a four-line header, an empty line, and the state:
 *
 *     sailring-state 1
 *     cluster blue
 *     peer peer-1
 *     sha256 <SHA-256 of cluster, peer and state>
 */
export function serializeStateFile(owner: StateOwner, state: Uint8Array): Buffer {
  const { cluster, peer } = owner;
  const sum = checksum(owner, state);
  const text = `sailring-state 1\ncluster ${cluster}\npeer ${peer}\nsha256 ${sum}\n\n`;
  return Buffer.concat([Buffer.from(text, 'latin1'), state]);
}

/** Parses the format of {@link serializeStateFile} and verifies the checksum. */
export function parseStateFile(bytes: Buffer): StateFile {
  const found = headerPattern.exec(bytes.toString('latin1', 0, headerBytesMax));
  if (found === null) return { ok: false, fault: 'format' };
  const [text, cluster = '', peer = '', sum] = found;
  const owner = { cluster, peer };
  const state = bytes.subarray(text.length);
  if (checksum(owner, state) !== sum) return { ok: false, fault: 'checksum' };
  return { ok: true, owner, state };
}

function checksum({ cluster, peer }: StateOwner, state: Uint8Array): string {
  return createHash('sha256').update(`${cluster}\n${peer}\n`).update(state).digest('hex');
}
