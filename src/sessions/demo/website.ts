import type {
  ApplicationContext,
  EmbeddedHttpRequest,
  EmbeddedHttpResponse,
} from '../module/interface.ts';
import { demoLimits } from './limits.ts';
import { conferencePage, indexPage, phonePage, type ConferenceView } from './page.ts';
import type { Participants } from './participants.ts';
import type { Visitors } from './visitors.ts';
import type { DemoWorld } from './world.ts';

/** The session cookie of the demo's pages. */
const sessionCookie = 'CONFSESSION';

const sessionPattern = /^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;

/** The page has no authentication, so it may call only phones on loopback addresses. */
const phonePattern = /^sip:(?:[\w.+-]+@)?(?:127\.0\.0\.1|\[::1\])(?::([1-9]\d{0,4}))?$/;

/** The allowed HTTP methods of each page. */
const pages: ReadonlyMap<string, readonly string[]> = new Map([
  ['/', ['GET', 'HEAD']],
  ['/phone', ['GET', 'HEAD']],
  ['/conference', ['GET', 'HEAD', 'POST']],
]);

export interface WebsiteParts {
  readonly context: ApplicationContext;
  readonly world: DemoWorld;
  readonly participants: Participants;
  readonly visitors: Visitors;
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
    const { pathname, searchParams } = url;
    const methods = pages.get(pathname);
    if (methods === undefined) return this.#text(404, 'There is no such page');
    if (!methods.includes(request.method)) {
      const allow = methods.join(', ');
      return this.#text(405, `Method not allowed; use ${allow}`, [['Allow', allow]]);
    }
    if (pathname === '/') return this.#page(indexPage(this.#parts.context.instance));
    const name = (searchParams.get('ConferenceName') ?? '').trim();
    const conference = name.slice(0, demoLimits.nameCharactersMax).toWellFormed();
    if (conference === '') return this.#text(400, 'Which conference? Add ?ConferenceName=42');
    if (pathname === '/phone') return this.#page(phonePage(conference));
    return request.method === 'POST'
      ? this.#change(request, conference)
      : this.#conference(request, conference);
  }

  #conference(request: EmbeddedHttpRequest, conference: string): EmbeddedHttpResponse {
    const { context, world, participants, visitors } = this.#parts;
    const known = request.cookie(sessionCookie) ?? '';
    const isKnown = sessionPattern.test(known);
    const you = isKnown ? known : world.newId();
    visitors.visit(conference, you, world.now());
    const view: ConferenceView = {
      conference,
      instance: context.instance,
      participants: participants.of(request.session).slice(0, demoLimits.participantsShownMax),
      visitors: visitors.count(conference),
      you,
    };
    const cookie = `${sessionCookie}=${you}; Path=/; HttpOnly; SameSite=Lax`;
    const headers: [string, string][] = isKnown ? [] : [['Set-Cookie', cookie]];
    return acceptsJson(request)
      ? this.#answer(200, 'application/json', `${JSON.stringify(view)}\n`, headers)
      : this.#page(conferencePage(view, world.dashboardUrl), headers);
  }

  /** Handles a form that hangs up or calls a participant, then returns the updated conference or a redirect to it. */
  async #change(request: EmbeddedHttpRequest, conference: string): Promise<EmbeddedHttpResponse> {
    const origin = request.header('Origin');
    if (origin !== undefined && URL.parse(origin)?.host !== new URL(request.url).host) {
      return this.#text(403, 'Cross-origin form submissions are not allowed');
    }
    const form = await formOf(request);
    if (form === undefined)
      return this.#text(413, `The form is larger than ${demoLimits.formBytesMax} bytes`);
    const id = form.get('out');
    const phone = form.get('call');
    if (id !== null) {
      // A participant that has already left is not an error.
      void request.session.dialogs.find((dialog) => dialog.id === id)?.end();
    } else if (phone !== null) {
      const rejection = await this.#call(phone, request);
      if (rejection !== undefined) return rejection;
    } else {
      return this.#text(
        400,
        'Send call=<SIP URI> to call a phone, or out=<participant id> to hang up',
      );
    }
    if (acceptsJson(request)) return this.#conference(request, conference);
    const page = `/conference?ConferenceName=${encodeURIComponent(conference)}`;
    return this.#text(303, page, [['Location', page]]);
  }

  /** Calls a phone into the conference. Returns an error response if the call fails, or undefined on success. */
  async #call(
    uri: string,
    { session, signal }: EmbeddedHttpRequest,
  ): Promise<EmbeddedHttpResponse | undefined> {
    const phone = phonePattern.exec(uri);
    if (phone === null || Number(phone[1] ?? 0) > 65_535) {
      return this.#text(403, 'The demo can call only sip: URIs at 127.0.0.1 or [::1]');
    }
    const { context, participants } = this.#parts;
    const answer = await context.call({ uri, session, signal, ringMs: demoLimits.phoneRingMs });
    if (answer.dialog === undefined) {
      return this.#text(502, `The call failed with SIP status ${answer.status}`);
    }
    const from = answer.header('To') ?? `<${uri}>`;
    participants.join(answer.dialog, answer.header('Call-ID') ?? '', from);
    return undefined;
  }

  #page(html: string, headers: [string, string][] = []): EmbeddedHttpResponse {
    // The page shows text from callers' SIP headers, so forbid scripts, external resources and framing.
    const policy =
      "default-src 'none'; style-src 'unsafe-inline'; form-action 'self'; frame-ancestors 'none'";
    return this.#answer(200, 'text/html; charset=utf-8', html, [
      ...headers,
      ['Content-Security-Policy', policy],
    ]);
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

function acceptsJson(request: EmbeddedHttpRequest): boolean {
  return (request.header('Accept') ?? '').includes('application/json');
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
