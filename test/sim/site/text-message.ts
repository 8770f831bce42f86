import type { SipTransport } from '../../../src/proxy/sip-proxy/arrival.ts';
import { Stamper } from '../../../src/cluster/routing/stamp.ts';
import { open } from '../../../src/proxy/sip-proxy/trunks/border/seals.ts';
import { stampSecret } from '../../../src/testing/configs.ts';

/** The stamp key of all simulated peers, and the one that replaces it in a rotation. */
export const stampKeys = [
  { id: 'k1', secret: stampSecret },
  { id: 'k2', secret: 'the next stamp key of all simulated peers' },
] as const;

const stamper = new Stamper(
  stampKeys.map(({ id, secret }) => ({ id, secret: Buffer.from(secret) })),
);

const longNames: ReadonlyMap<string, string> = new Map(
  Object.entries({
    v: 'via',
    f: 'from',
    t: 'to',
    i: 'call-id',
    m: 'contact',
    k: 'supported',
    c: 'content-type',
    l: 'content-length',
  }),
);

/** A SIP message. The strict user agent does not share the product's parser, nor its mistakes. */
export class TextMessage {
  /** The method of a request, or the method in the CSeq of a response. */
  readonly method: string;
  /** The status of a response, or 0 for a request. */
  readonly status: number;
  /** The Request-URI, or an empty string for a response. */
  readonly uri: string;
  readonly head: string;
  readonly body: string;
  readonly #headers = new Map<string, string[]>();

  constructor(bytes: Buffer) {
    const [head = '', body = ''] = bytes.toString('latin1').split('\r\n\r\n');
    const [start = '', ...lines] = head.split('\r\n');
    for (const line of lines) {
      const colon = line.indexOf(':');
      const written = line.slice(0, colon).toLowerCase();
      const name = longNames.get(written) ?? written;
      const text = line.slice(colon + 1);
      const values = text.includes(',') ? text.split(',').map((it) => it.trim()) : [text.trim()];
      this.#headers.set(name, this.#headers.get(name)?.concat(values) ?? values);
    }
    this.status = start.startsWith('SIP/') ? Number(start.slice(8, 11)) : 0;
    this.head = head;
    this.body = body;
    this.uri = this.status === 0 ? start.split(' ')[1]! : '';
    this.method = this.first('cseq').split(' ')[1] ?? '';
  }

  all(name: string): string[] {
    return this.#headers.get(name) ?? [];
  }

  first(name: string): string {
    return this.all(name)[0] ?? '';
  }

  tag(name: 'from' | 'to'): string | undefined {
    return parameterOf(this.first(name), 'tag');
  }

  get cseq(): number {
    return parseInt(this.first('cseq'), 10);
  }

  /** The Vias with those that topology hiding has sealed. Only checks may read them, and no user agent. */
  get unsealedVias(): string[] {
    const sealed = parameterOf(this.first('via'), 'th') ?? '';
    return open(sealed, { kind: 'via', callId: this.first('call-id') }, stamper) ?? this.all('via');
  }

  /** The branch that the first sender of a request has chosen. */
  get firstBranch(): string {
    return parameterOf(this.unsealedVias.at(-1) ?? '', 'branch') ?? '';
  }

  /** The side in whose name a peer has written the request, to repair or end a lost call. */
  get standIn(): 'server' | 'party' | undefined {
    const [, side] =
      / (server|party)\.recovery\.invalid/u.exec(this.unsealedVias.at(-1) ?? '') ?? [];
    return side as 'server' | 'party' | undefined;
  }

  get via(): { transport: SipTransport; sentBy: string; branch: string; hasRport: boolean } {
    const value = this.first('via');
    const [, transport, sentBy = ''] = /^SIP\/2\.0\/(\w+) ([^;]+)/.exec(value) ?? [];
    const branch = parameterOf(value, 'branch') ?? '';
    return {
      transport: transport as SipTransport,
      sentBy,
      branch,
      hasRport: /;rport\b/.test(value),
    };
  }
}

function parameterOf(value: string, name: string): string | undefined {
  return value.split(`;${name}=`)[1]?.split(/[;>]/)[0];
}

/** Returns the URI between the angle brackets of a header value. */
export function uriOf(value: string): string {
  return value.slice(value.indexOf('<') + 1, value.indexOf('>'));
}

/** Returns the transport and `ip:port` of a URI that has an IP address (RFC 3263 section 4). */
export function destinationOf(uri: string): [SipTransport, string] {
  const transport = (parameterOf(uri, 'transport')?.toUpperCase() ?? 'UDP') as SipTransport;
  const [, host = '', port] = /^sips?:(?:[^@]*@)?([^:;]+)(?::(\d+))?/.exec(uri) ?? [];
  return [transport, `${host}:${port ?? (transport === 'TLS' ? 5061 : 5060)}`];
}

export function serialize(lines: readonly string[], sdp = ''): Buffer {
  const hasType = lines.some((line) => line.startsWith('Content-Type:'));
  const type = sdp === '' || hasType ? '' : 'Content-Type: application/sdp\r\n';
  return Buffer.from(
    `${lines.join('\r\n')}\r\n${type}Content-Length: ${sdp.length}\r\n\r\n${sdp}`,
    'latin1',
  );
}
