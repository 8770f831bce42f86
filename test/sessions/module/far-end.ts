import assert from 'node:assert/strict';
import type {
  ApplicationContext,
  CreateApplication,
  Dialog,
  EmbeddedApplication,
  Session,
} from '../../../src/sessions/module/interface.ts';
import {
  buildResponse,
  parseSipMessage,
  type SipMessage,
} from '../../../src/protocol/sip/index.ts';
import { HostBench, sipRequest, type SipRequestParts } from './embedded-bench.ts';

export interface AnswerParts {
  readonly toTag?: string;
  readonly contact?: string;
  readonly headers?: readonly (readonly [string, string])[];
  readonly body?: string;
}

/** A module that keeps all that it is told, and the phones on the other side of it. */
export class FarEnd {
  readonly bench: HostBench;
  readonly ended: Dialog[] = [];
  readonly endedAtUnixMs: number[] = [];
  readonly resumed: Session[] = [];
  context!: ApplicationContext;

  /** @param application a whole module, or what it does beyond keeping what it is told */
  constructor(application: EmbeddedApplication | CreateApplication = {}) {
    this.bench = new HostBench((context) => {
      this.context = context;
      if (typeof application === 'function') return application(context);
      return {
        ended: (dialog, { at }) => {
          this.ended.push(dialog);
          this.endedAtUnixMs.push(at);
        },
        resumed: (session) => void this.resumed.push(session),
        ...application,
      };
    });
  }

  static async with(application: EmbeddedApplication | CreateApplication = {}): Promise<FarEnd> {
    const end = new FarEnd(application);
    await end.bench.host.start();
    return end;
  }

  /** Returns another instance that has taken over the sessions of this one. */
  async failOver(application: EmbeddedApplication | CreateApplication = {}): Promise<FarEnd> {
    const next = await FarEnd.with(application);
    next.bench.sessions.resume(this.bench.sessions);
    await settled();
    return next;
  }

  /** Requests of the module since the last call. */
  requests(): SipMessage[] {
    return this.bench.sent.splice(0).map((bytes) => {
      const parsed = parseSipMessage(bytes);
      assert.ok(parsed.ok && parsed.message.isRequest);
      return parsed.message;
    });
  }

  /** The one request since the last call. */
  request(method: string): SipMessage {
    const requests = this.requests();
    assert.deepEqual(
      requests.map((request) => request.method),
      [method],
    );
    return requests[0]!;
  }

  /** A phone answers a request of the module. */
  async answer(request: SipMessage, status: number, parts: AnswerParts = {}): Promise<void> {
    const { toTag = 'phone', contact = '<sip:phone@192.0.2.9>', headers = [], body = '' } = parts;
    const isTaken = status >= 200 && status < 300;
    const message = buildResponse(request, {
      status,
      toTag,
      headers: [...(isTaken ? [['Contact', contact] as const] : []), ...headers],
      body: Buffer.from(body),
    });
    this.bench.host.answer('amodule', { message });
    await settled();
  }

  /** A phone sends a request; the module's answers come back. */
  async send(method: string, parts: SipRequestParts = {}): Promise<SipMessage[]> {
    this.bench.deliver(sipRequest(method, withContact(parts)));
    await settled();
    return this.bench.responses();
  }

  /** The next request of a phone in a dialog that the module has begun. @param invite of the module */
  async sendBack(
    invite: SipMessage,
    method: string,
    parts: SipRequestParts = {},
  ): Promise<SipMessage[]> {
    const { callId, fromTag } = invite;
    return this.send(method, { callId, fromTag: 'phone', toTag: fromTag, cseq: 7, ...parts });
  }

  /** Advances time while the phones respond to the probes of their calls. */
  async advanceAlive(ms: number): Promise<void> {
    for (let leftMs = ms; leftMs > 0; leftMs -= 30_000) {
      await this.advance(Math.min(leftMs, 30_000));
      for (const request of this.requests()) {
        if (request.method === 'OPTIONS') await this.answer(request, 200);
        else this.bench.sent.push(request.bytes);
      }
    }
  }

  async advance(ms: number): Promise<SipMessage[]> {
    this.bench.time.advance(ms);
    await settled();
    return this.bench.responses();
  }
}

function withContact(parts: SipRequestParts): SipRequestParts {
  return { ...parts, headers: ['Contact: <sip:ann@192.0.2.7>', ...(parts.headers ?? [])] };
}

/** All that promises lead to has happened. */
export function settled(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

/** Methods and statuses in order. */
export function words(messages: readonly SipMessage[]): string[] {
  return messages.map(({ method, status }) => (status === 0 ? method : String(status)));
}
