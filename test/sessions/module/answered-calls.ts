import assert from 'node:assert/strict';
import type { SipMessage } from '../../../src/protocol/sip/index.ts';
import type {
  Dialog,
  EmbeddedApplication,
  EmbeddedSipRequest,
} from '../../../src/sessions/module/interface.ts';
import type { SipRequestParts } from './embedded-bench.ts';
import { FarEnd, settled } from './far-end.ts';

export function sdp(port: number, rest = ''): string {
  return `v=0\r\no=- 1 ${port} IN IP4 192.0.2.7\r\ns=-\r\nt=0 0\r\nm=audio ${port} RTP/AVP 8\r\n${rest}`;
}

/** Returns the audio port of an SDP or of a message. */
export function portOf(it: string | SipMessage | undefined): number | undefined {
  const text = typeof it === 'object' ? it.body.toString() : it;
  return text ? Number(/^m=audio (\d+)/m.exec(text)![1]) : undefined;
}

/** The port in the module's own SDP. */
export const ownPort = 1000;

/** A call that the module has accepted. */
export interface Party {
  readonly dialog: Dialog;
  /** The partners that the listener of `onBridge` has seen. */
  readonly partners: (Dialog | undefined)[];
  /** Sends the phone's next request. An ACK belongs to the request before it. */
  readonly send: (method: string, parts?: SipRequestParts, to?: FarEnd) => Promise<SipMessage[]>;
}

/** A module that leaves its requests to the test. All its calls are in one session. */
export class AnsweredCalls {
  readonly incoming: EmbeddedSipRequest[] = [];
  end!: FarEnd;

  static async with(application: EmbeddedApplication = {}): Promise<AnsweredCalls> {
    const calls = new AnsweredCalls();
    calls.end = await FarEnd.with({ sip: (it) => void calls.incoming.push(it), ...application });
    return calls;
  }

  /** Returns a call whose 2xx has no ACK yet. */
  async accept(callId: string, invite: SipRequestParts, body = sdp(ownPort)): Promise<Party> {
    await this.end.send('INVITE', { callId, ...invite });
    const dialog = this.incoming.pop()!.accept({ body });
    const { toTag } = this.end.bench.responses()[0]!;
    const partners: Party['partners'] = [];
    dialog.onBridge(() => void partners.push(dialog.partner));
    let cseq = 1;
    const send: Party['send'] = (method, parts, to = this.end) =>
      to.send(method, { callId, toTag, cseq: method === 'ACK' ? cseq : ++cseq, ...parts });
    return { dialog, partners, send };
  }

  async establish(callId: string, port: number, body?: string): Promise<Party> {
    const party = await this.accept(callId, { body: sdp(port) }, body);
    await party.send('ACK');
    return party;
  }

  /** Returns the module's requests since the last call, after a check of their `METHOD Call-ID port`. */
  async expect(...lines: string[]): Promise<SipMessage[]> {
    await settled();
    const requests = this.end.requests();
    const lineOf = (it: SipMessage): string => [it.method, it.callId, portOf(it)].join(' ').trim();
    assert.deepEqual(requests.map(lineOf), lines);
    return requests;
  }

  /** Responds to the last of the expected requests. */
  async respond(lines: string[], status: number, port?: number): Promise<void> {
    const request = (await this.expect(...lines)).at(-1)!;
    await this.end.answer(request, status, { body: port === undefined ? '' : sdp(port) });
  }

  count(reason: string): number {
    return this.end.bench.counters.get('application_sip', reason);
  }
}
