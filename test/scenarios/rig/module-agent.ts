import { withAudio, type Audio, type VoiceApplication } from '../../../src/audio/index.ts';
import type * as embedded from '../../../src/sessions/module/interface.ts';
import type { SimulatedPeer } from '../../../src/testing/peer.ts';
import { sdpAt } from '../../sim/site/sdp.ts';
import type { Call, Dialog, RequestOptions } from '../../sim/site/strict-agent.ts';
import type { Responded } from '../../sim/site/strict-transactions.ts';
import { TextMessage } from '../../sim/site/text-message.ts';
import { pageHeaders, type Agent, type Observer } from './deployment.ts';
import { domain } from './plan.ts';

export const closeLaterMs = 7_000;
/** A call to this user sets an alarm, which requests a page with `context.fetch`. The response waits for `sync()`. */
export const callback = { user: 'callback', delayMs: 30_000 } as const;

/** A call of a module. The agent and the handle change when another instance takes the session over. */
interface Leg {
  readonly dialog: Dialog;
  agent: ModuleAgent;
  handle: embedded.Dialog;
}

/** The legs at all instances of one site, by the ID of their dialog. */
export type Legs = Map<string, Leg>;

/** An embedded module that does what a strict user agent would, so that the scenarios need not know the difference. */
export class ModuleAgent implements Agent {
  readonly name: string;
  user: string | undefined;
  readonly received: Dialog[] = [];
  readonly transactions: Agent['transactions'] = { headers: [], onSend: undefined };
  behaviour: Agent['behaviour'] = () => ({});
  reply: Agent['reply'] = () => ({});
  admits: Agent['admits'] = () => true;
  /** A module has no queue of its own, so it ignores this. */
  capacity: Agent['capacity'];
  readonly #peer: SimulatedPeer<unknown>;
  readonly #legs: Legs;
  readonly #observer: () => Observer | undefined;
  /** The latest request of each Call-ID and CSeq, because a module's handler does not get the bytes. */
  readonly #requests = new Map<string, TextMessage>();
  /** The latest SDP that the module has sent, and that it has received, by Call-ID. */
  readonly #sdps = { local: new Map<string, string>(), remote: new Map<string, string>() };
  readonly #hasSdp: boolean;
  #mediaPort = 10_000;
  #context: embedded.ApplicationContext | undefined;
  #audio: Audio | undefined;

  constructor(
    peer: SimulatedPeer<unknown>,
    legs: Legs,
    observer: () => Observer | undefined,
    hasSdp: boolean,
  ) {
    this.name = peer.appName;
    this.#peer = peer;
    this.#legs = legs;
    this.#hasSdp = hasSdp;
    this.#observer = observer;
  }

  readonly module: embedded.CreateApplication = (context) => {
    this.#context = context;
    return {
      sip: (request) => {
        const { method, session } = request;
        if (method !== 'INVITE' || !request.header('to')!.includes(`:${callback.user}@`))
          return this.#serve(request);
        session.setAlarm(callback.user, Date.now() + callback.delayMs);
        return session.sync().then(() => this.#serve(request));
      },
      http: (request) => this.#serveWeb(request),
      async alarm(session, room) {
        await context.fetch(room, '/close', { session });
      },
      ended: ({ id }) => {
        this.#legs.get(id)!.dialog.state = 'ended';
      },
      resumed: ({ dialogs }) => {
        for (const handle of dialogs)
          Object.assign(this.#legs.get(handle.id)!, { agent: this, handle });
      },
    };
  };

  /** Returns the same module, in which the audio library answers and places the calls. */
  withAudio(talk: VoiceApplication['talk']): embedded.CreateApplication {
    return withAudio(async (context, audio) => {
      this.#audio = audio;
      return { ...(await this.module(context)), talk };
    });
  }

  /** Must be called for each message that the peer delivers to the module. */
  delivered(bytes: Buffer): void {
    const message = new TextMessage(bytes);
    // The message does not cross a network, so it counts as one on a reliable transport.
    this.admits(message, 'TCP');
    if (message.body !== '') this.#sdps.remote.set(message.first('call-id'), message.body);
    if (message.status === 0)
      this.#requests.set(`${message.first('call-id')} ${message.first('cseq')}`, message);
  }

  /** Must be called for each message that the module sends. */
  sent(bytes: Buffer): void {
    const message = new TextMessage(bytes);
    if (message.body !== '') this.#sdps.local.set(message.first('call-id'), message.body);
    this.transactions.onSend?.(bytes);
  }

  call(uri: string, _challenge?: TextMessage, { to = uri, headers }: RequestOptions = {}): Call {
    const abort = new AbortController();
    const cancel = (): void => this.#peer.run(() => abort.abort());
    const call: Call = { callId: '', hasSentCancel: false, dialogs: new Map(), cancel };
    const progress = (): void => void (call.hasRung = true);
    const outgoing = {
      ...this.#from,
      uri,
      to,
      ...this.#withSdp(this.#pairs(headers)),
      signal: abort.signal,
      progress,
    };
    this.#peer.run(() => {
      void (this.#audio ?? this.#context!).call(outgoing).then(({ status, dialog }) => {
        Object.assign(call, { status, callId: dialog?.callId ?? '' });
        if (dialog !== undefined) call.dialogs.set(dialog.id, this.#dialogOf(dialog));
        call.onFinal?.();
      });
    });
    return call;
  }

  send(method: string, uri: string, { headers }: RequestOptions, responded: Responded): void {
    this.#peer.run(() => {
      const request = { ...this.#from, method, uri, headers: this.#pairs(headers) };
      void this.#context!.send(request).then(({ status }) => responded(status));
    });
  }

  get #from(): { from?: string } {
    return this.user === undefined ? {} : { from: `sip:${this.user}@${domain}` };
  }

  #pairs(lines: readonly string[] = []): [string, string][] {
    return [...lines, ...this.transactions.headers].map(pairOf);
  }

  /** Unlike a strict user agent, a module changes its port with each offer and answer. */
  #withSdp(headers: [string, string][] = []): embedded.Content {
    if (!this.#hasSdp) return { headers };
    const body = sdpAt(this.#peer.internal.own.replace(/\d+$/u, String((this.#mediaPort += 2))));
    return { headers: [...headers, ['Content-Type', 'application/sdp']], body };
  }

  #after(delayMs: number, action: () => void): void {
    this.#peer.environment.clock.after(delayMs, () => this.#peer.run(action));
  }

  #dialogOf(handle: embedded.Dialog): Dialog {
    const dialog: Dialog = {
      callId: handle.callId,
      state: 'established',
      wasAnswered: true,
      get localSdp() {
        return leg.agent.#sdps.local.get(handle.callId);
      },
      get remoteSdp() {
        return leg.agent.#sdps.remote.get(handle.callId) ?? '';
      },
      hangUp: () => {
        if (dialog.state === 'ended') return;
        leg.agent.#peer.run(() => void leg.handle.end({ headers: this.#pairs() }));
      },
      join: (other, responded) =>
        leg.agent.#peer.run(() => {
          const otherLeg = this.#legs.values().find((it) => it.dialog === other)!;
          void leg.handle.join(otherLeg.handle).then(({ status }) => responded(status));
        }),
      send: (method, lines, responded) =>
        leg.agent.#peer.run(() => {
          const headers = this.#pairs(lines);
          const request = { method, headers, ...(method === 'INVITE' && this.#withSdp(headers)) };
          void leg.handle.send(request).then(({ status }) => responded(status));
        }),
    };
    const leg: Leg = { dialog, handle, agent: this };
    this.#legs.set(handle.id, leg);
    return dialog;
  }

  /**
   * The page `/close-later/ROOM` sets an alarm, whose request to the room's session closes the WebSockets there.
   * The page `/own/NAME` responds with 409 if its session has had another name, and `/owned/NAME` unless it has that one.
   * The page `/disown` clears its session, and `/unowned` responds with 409 if its session has a name.
   */
  #serveWeb(request: embedded.EmbeddedHttpRequest): embedded.EmbeddedHttpResponse {
    const { instance } = this.#context!;
    const { target, isInternal } = request;
    this.#observer()?.webRequest(instance, target, (name) => request.header(name), isInternal);
    const [, page, room] = target.split('/');
    if (page === 'close-later') request.session.setAlarm(room!, Date.now() + closeLaterMs);
    if (isInternal) for (const socket of request.session.webSockets) socket.close(1012);
    const headers = pageHeaders(instance, target);
    if (page === 'client') headers.push(['X-Client', `${request.clientAddress} ${request.url}`]);
    if (page === 'own') {
      if ((request.session.get('owner') ?? room) !== room) return { status: 409, headers };
      request.session.set('owner', room);
    }
    if (page === 'owned' && request.session.get('owner') !== room) return { status: 409, headers };
    if (page === 'disown') request.session.clear();
    if (page === 'unowned' && request.session.get('owner') !== undefined)
      return { status: 409, headers };
    if (!request.isWebSocket) return { status: 200, headers };
    return { status: 101, headers, webSocket: () => undefined };
  }

  #serve(request: embedded.EmbeddedSipRequest): void {
    const { method, callId, toTag, dialog } = request;
    if (method === 'ACK') return;
    if (toTag !== undefined && dialog === undefined) return request.respond({ status: 481 });
    const message = this.#requests.get(`${callId} ${request.header('cseq')}`)!;
    if (method !== 'INVITE') {
      const { status = 200, delayMs = 0, headers = [] } = this.reply(message);
      return this.#after(delayMs, () => request.respond({ status, headers: headers.map(pairOf) }));
    }
    if (dialog !== undefined) return void request.accept(this.#withSdp());
    const { rejection, ringMs } = this.behaviour(callId, message);
    if (rejection !== undefined) {
      const headers = rejection === 503 ? [pairOf('Retry-After: 60')] : [];
      return request.respond({
        status: rejection,
        toTag: `${this.name}-${this.#requests.size}`,
        headers,
      });
    }
    request.respond({ status: 180 });
    const answered = (handle?: embedded.Dialog): void =>
      handle && void this.received.push(this.#dialogOf(handle));
    if (ringMs === undefined) return;
    this.#after(ringMs, () => {
      if (this.#audio === undefined) answered(request.accept(this.#withSdp()));
      else void this.#audio.answer(request).then(answered);
    });
  }
}

function pairOf(line: string): [string, string] {
  const colon = line.indexOf(': ');
  return [line.slice(0, colon), line.slice(colon + 2)];
}
