import type { Audio } from '../audio/index.ts';
import type {
  ApplicationContext,
  EmbeddedHttpRequest,
  EmbeddedHttpResponse,
  Session,
} from '../index.ts';
import { demoLimits } from './limits.ts';
import type { OpenPages } from './open-pages.ts';
import { pageScriptSource } from './page-script.ts';
import {
  conferencePage,
  conferenceState,
  errorPage,
  indexPage,
  pathOf,
  phonePage,
  shownName,
  type ConferenceView,
} from './page.ts';
import type { Participants } from './participants.ts';
import type { Visitors } from './visitors.ts';
import type { DemoWorld } from './world.ts';

/** The session cookie of the demo's pages. */
const sessionCookie = 'CONFSESSION';

const sessionPattern = /^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;

/**
 * The page has no authentication, so it may call only phones on loopback addresses. A number is no phone, because at the
 * peer's own address it would take an outbound route to a carrier.
 */
const phonePattern = /^sip:(?:[A-Za-z][\w.+-]*@)?(?:127\.0\.0\.1|\[::1\])(?::([1-9]\d{0,4}))?$/;

/** The allowed HTTP methods of each page. */
const pages: ReadonlyMap<string, readonly string[]> = new Map([
  ['/', ['GET', 'HEAD']],
  ['/phone', ['GET', 'HEAD']],
  ['/conference', ['GET', 'HEAD', 'POST']],
]);

/** The pages show text from callers' SIP headers, so they may run only their own script, and may not be framed. */
const contentPolicy = `default-src 'none'; script-src ${pageScriptSource}; connect-src 'self'; style-src 'unsafe-inline'; form-action 'self'; frame-ancestors 'none'`;

/** The reason why a request is rejected. */
interface Problem {
  readonly status: number;
  readonly text: string;
  readonly headers?: [string, string][];
}

export interface WebsiteParts {
  readonly context: ApplicationContext;
  readonly audio: Audio;
  readonly world: DemoWorld;
  readonly participants: Participants;
  readonly visitors: Visitors;
  readonly openPages: OpenPages;
}

/** Serves the conference pages and handles their forms. */
export class Website {
  readonly #parts: WebsiteParts;

  constructor(parts: WebsiteParts) {
    this.#parts = parts;
  }

  async serve(request: EmbeddedHttpRequest): Promise<EmbeddedHttpResponse> {
    const url = URL.parse(`http://conference.invalid${request.target}`);
    if (url === null) return this.#text(400, 'The request target is not a valid URL');
    // The rules take a space before a number for the unescaped + of a telephone number, so the page must too.
    const name = (url.searchParams.get('ConferenceName') ?? '').replace(/^ (?=\d)/, '+');
    const result = await this.#serve(request, url.pathname, name);
    if (!('text' in result)) return result;
    const { status, text, headers } = result;
    return accepts(request, 'text/html')
      ? this.#page(errorPage(text, name.trim() || undefined), headers, status)
      : this.#text(status, text, headers);
  }

  async #serve(
    request: EmbeddedHttpRequest,
    pathname: string,
    name: string,
  ): Promise<EmbeddedHttpResponse | Problem> {
    const methods = pages.get(pathname);
    if (methods === undefined) return { status: 404, text: 'There is no such page' };
    if (!methods.includes(request.method)) {
      const allow = methods.join(', ');
      return { status: 405, text: `Method not allowed; use ${allow}`, headers: [['Allow', allow]] };
    }
    if (pathname === '/') return this.#page(indexPage(this.#parts.context.instance));
    const conference = name.trim();
    if (conference === '')
      return { status: 400, text: 'Name a conference, as in ?ConferenceName=42' };
    // The spaces are part of the routing key, so this request has reached another session than the callers.
    if (conference !== name) return this.#redirect(307, pathOf(pathname, conference));
    if (pathname === '/phone') return this.#page(phonePage(conference));
    if (request.method !== 'POST' && !request.isWebSocket)
      return this.#conference(request, conference);
    if (isCrossOrigin(request))
      return { status: 403, text: 'Cross-origin requests are not allowed' };
    return request.isWebSocket
      ? this.#watch(request, conference)
      : this.#change(request, conference);
  }

  #conference(request: EmbeddedHttpRequest, conference: string): EmbeddedHttpResponse {
    const { you, headers } = this.#visitorOf(request);
    this.#visit(request.session, conference, you);
    const view = this.#viewOf(request.session, conference, you);
    return accepts(request, 'application/json')
      ? this.#answer(200, 'application/json', jsonOf(view), headers)
      : this.#page(conferencePage(view, this.#parts.world.dashboardUrl), headers);
  }

  /** Accepts the WebSocket of a page. It gets the current state at once, because it may have missed changes. */
  #watch(request: EmbeddedHttpRequest, conference: string): EmbeddedHttpResponse {
    const { world, openPages } = this.#parts;
    const { session } = request;
    const { you, headers } = this.#visitorOf(request);
    const render = (): string =>
      conferenceState(this.#viewOf(session, conference, you), world.dashboardUrl);
    this.#visit(session, conference, you);
    return {
      status: 101,
      headers,
      webSocket: (socket) => {
        openPages.add(socket, render);
        socket.send(render());
        socket.onMessage(() => {
          this.#visit(session, conference, you);
          socket.send(render());
        });
      },
    };
  }

  /** Returns the visitor's id, and the headers that give a new visitor its cookie. */
  #visitorOf(request: EmbeddedHttpRequest): { you: string; headers: [string, string][] } {
    const known = request.cookie(sessionCookie) ?? '';
    if (sessionPattern.test(known)) return { you: known, headers: [] };
    const you = this.#parts.world.newId();
    return {
      you,
      headers: [['Set-Cookie', `${sessionCookie}=${you}; Path=/; HttpOnly; SameSite=Lax`]],
    };
  }

  #visit(session: Session, conference: string, you: string): void {
    const { world, visitors, openPages } = this.#parts;
    const name = shownName(conference);
    const formerCount = visitors.count(name);
    visitors.visit(name, you, world.now());
    if (visitors.count(name) !== formerCount) openPages.changed(session);
  }

  #viewOf(session: Session, conference: string, you: string): ConferenceView {
    const { context, participants, visitors } = this.#parts;
    return {
      conference,
      instance: context.instance,
      participants: participants.of(session),
      visitors: visitors.count(shownName(conference)),
      you,
    };
  }

  /** Handles a form that hangs up or calls a participant, then returns the updated conference or a redirect to it. */
  async #change(
    request: EmbeddedHttpRequest,
    conference: string,
  ): Promise<EmbeddedHttpResponse | Problem> {
    const form = await formOf(request);
    if (form === undefined)
      return { status: 413, text: `The form is larger than ${demoLimits.formBytesMax} bytes` };
    const id = form.get('out');
    const phone = form.get('call');
    if (id !== null) {
      // A participant that has already left is not an error.
      void request.session.dialogs.find((dialog) => dialog.id === id)?.end();
      // The phone may never respond to the BYE.
      this.#parts.openPages.changed(request.session);
    } else if (phone !== null) {
      const problem = await this.#call(phone, request);
      if (problem !== undefined) return problem;
    } else {
      return {
        status: 400,
        text: 'Send call=<SIP URI> to call a phone, or out=<participant id> to hang up',
      };
    }
    if (accepts(request, 'application/json')) return this.#conference(request, conference);
    return this.#redirect(303, pathOf('/conference', conference));
  }

  /** Calls a phone into the conference. Returns undefined on success. */
  async #call(uri: string, { session, signal }: EmbeddedHttpRequest): Promise<Problem | undefined> {
    const phone = phonePattern.exec(uri);
    if (phone === null || Number(phone[1] ?? 0) > 65_535)
      return {
        status: 403,
        text: 'The demo can call only sip: URIs at 127.0.0.1 or [::1] whose user begins with a letter',
      };
    const { audio, participants } = this.#parts;
    const answer = await audio.call({ uri, session, signal, ringMs: demoLimits.phoneRingMs });
    if (answer.dialog === undefined)
      return { status: 502, text: `The call failed with SIP status ${answer.status}` };
    const from = answer.header('To') ?? `<${uri}>`;
    participants.join(answer.dialog, answer.header('Call-ID') ?? '', from);
    return undefined;
  }

  #page(html: string, headers: [string, string][] = [], status = 200): EmbeddedHttpResponse {
    return this.#answer(status, 'text/html; charset=utf-8', html, [
      ...headers,
      ['Content-Security-Policy', contentPolicy],
    ]);
  }

  #redirect(status: number, path: string): EmbeddedHttpResponse {
    return this.#text(status, path, [['Location', path]]);
  }

  #text(status: number, text: string, headers: [string, string][] = []): EmbeddedHttpResponse {
    return this.#answer(status, 'text/plain; charset=utf-8', `${text}\n`, headers);
  }

  #answer(
    status: number,
    contentType: string,
    body: string,
    headers: [string, string][],
  ): EmbeddedHttpResponse {
    return {
      status,
      headers: [
        ['X-Served-By', this.#parts.context.instance],
        ['Content-Type', contentType],
        ['Cache-Control', 'no-store'],
        ['Vary', 'Accept, Cookie'],
        ...headers,
      ],
      body,
    };
  }
}

function accepts(request: EmbeddedHttpRequest, type: string): boolean {
  return (request.header('Accept') ?? '').includes(type);
}

function isCrossOrigin(request: EmbeddedHttpRequest): boolean {
  const origin = request.header('Origin');
  return origin !== undefined && URL.parse(origin)?.host !== new URL(request.url).host;
}

function jsonOf(view: ConferenceView): string {
  const { conference, participants } = view;
  return `${JSON.stringify({
    ...view,
    conference: shownName(conference),
    participants: participants.slice(0, demoLimits.participantsShownMax),
    participantCount: participants.length,
  })}\n`;
}

/** Reads a URL-encoded form. Returns undefined if the body exceeds `formBytesMax`. */
async function formOf({ body }: EmbeddedHttpRequest): Promise<URLSearchParams | undefined> {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of body) {
    bytes += chunk.length;
    if (bytes > demoLimits.formBytesMax) return undefined;
    chunks.push(chunk);
  }
  return new URLSearchParams(Buffer.concat(chunks).toString());
}
