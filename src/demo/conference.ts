import { withAudio, type Audio, type AudioCall, type VoiceApplication } from '../audio/index.ts';
import type {
  ApplicationContext,
  CreateApplication,
  Dialog,
  EmbeddedHttpRequest,
  EmbeddedHttpResponse,
  EmbeddedSipRequest,
  Session,
} from '../index.ts';
import { demoLimits } from './limits.ts';
import { OpenPages } from './open-pages.ts';
import { Participants } from './participants.ts';
import { Registrar } from './registrar.ts';
import { RingingCalls, type Reply } from './ringing-calls.ts';
import { Visitors } from './visitors.ts';
import { Website } from './website.ts';
import { realWorld, type DemoWorld } from './world.ts';

const allow =
  'INVITE, ACK, BYE, CANCEL, OPTIONS, UPDATE, PRACK, INFO, MESSAGE, REGISTER, SUBSCRIBE';

/** The supported option tags (RFC 3262 and RFC 3327). */
const supported: ReadonlySet<string> = new Set(['100rel', 'path']);

/** The only supported event package (RFC 4575). */
const eventPackage = 'conference';

/**
 * The demo application: conferences that SIP callers join and web visitors watch.
 *
 * The demo shows SIP and HTTP requests with the same routing key, the conference name, reaching the same instance. Each
 * conference is one session, whose dialogs are the participants and subscribers, so a conference survives the failure
 * of its instance. Registrations, visitor counts and calls that are still ringing are not replicated.
 *
 * The demo imports only the package's public interfaces, so it also serves as an example for module authors.
 */
export const createApplication: CreateApplication = withAudio((context, audio) =>
  createConference(context, audio, realWorld),
);

/** Creates the demo application with an injected clock, timers and id generator. */
export function createConference(
  context: ApplicationContext,
  audio: Audio,
  world: DemoWorld,
): VoiceApplication {
  return new Conference(context, audio, world);
}

class Conference implements VoiceApplication {
  readonly sipHeaders: readonly (readonly [name: string, value: string])[];
  readonly #audio: Audio;
  readonly #world: DemoWorld;
  readonly #ringing: RingingCalls;
  readonly #openPages: OpenPages;
  readonly #participants: Participants;
  readonly #registrar = new Registrar();
  readonly #visitors = new Visitors();
  readonly #website: Website;
  #cancelSweep: (() => void) | undefined;

  constructor(context: ApplicationContext, audio: Audio, world: DemoWorld) {
    this.sipHeaders = [['X-Served-By', context.instance]];
    this.#audio = audio;
    this.#world = world;
    this.#ringing = new RingingCalls(world, this.#reply);
    this.#openPages = new OpenPages(world);
    this.#participants = new Participants(world, context.instance, this.#openPages);
    this.#website = new Website({
      context,
      audio,
      world,
      participants: this.#participants,
      visitors: this.#visitors,
      openPages: this.#openPages,
    });
  }

  async sip(request: EmbeddedSipRequest): Promise<void> {
    // The peer handles the ACKs of stored dialogs, and other ACKs need no action.
    if (request.method === 'ACK') return;
    const unsupported = request
      .headers('Require')
      .filter((tag) => !supported.has(tag.toLowerCase()));
    if (unsupported.length > 0) {
      this.#reply(request, { status: 420, headers: [['Unsupported', unsupported.join(', ')]] });
    } else if (!this.#ringing.serve(request)) {
      const isKnown = request.dialog !== undefined || this.#ringing.has(request);
      if (request.toTag === undefined || isKnown) await this.#serve(request);
      else this.#reply(request, { status: 481 });
    }
  }

  async talk(call: AudioCall): Promise<void> {
    await call.conference();
  }

  async http(request: EmbeddedHttpRequest): Promise<EmbeddedHttpResponse> {
    const response = await this.#website.serve(request);
    this.#sweepLater();
    return response;
  }

  ended(dialog: Dialog): void {
    this.#participants.leave(dialog);
  }

  refreshed(subscription: Dialog): void {
    this.#participants.notify(subscription);
  }

  resumed(session: Session): void {
    this.#participants.resume(session);
  }

  stop(): void {
    this.#cancelSweep?.();
    this.#ringing.stop();
    this.#openPages.stop();
    this.#participants.stop();
  }

  readonly #reply: Reply = (request, response) =>
    request.respond({ ...response, headers: [...this.sipHeaders, ...(response.headers ?? [])] });

  async #serve(request: EmbeddedSipRequest): Promise<void> {
    switch (request.method) {
      case 'INVITE':
        await this.#invite(request);
        break;
      case 'SUBSCRIBE':
        this.#subscribe(request);
        break;
      case 'REGISTER':
        this.#reply(request, this.#registrar.register(request, this.#world.now()));
        this.#sweepLater();
        break;
      case 'MESSAGE':
        this.#reply(request, { status: 200 });
        break;
      case 'OPTIONS':
        this.#options(request);
        break;
      case 'INFO':
        this.#reply(request, { status: request.toTag === undefined ? 481 : 200 });
        break;
      case 'BYE':
      case 'PRACK':
      case 'UPDATE':
        this.#reply(request, { status: 481 });
        break;
      default:
        this.#reply(request, { status: 405, headers: [['Allow', allow]] });
    }
  }

  async #invite(request: EmbeddedSipRequest): Promise<void> {
    const contentType = (request.header('Content-Type') ?? '').split(';')[0]!.trim();
    if (request.body.length > 0 && contentType.toLowerCase() !== 'application/sdp') {
      this.#reply(request, { status: 415, headers: [['Accept', 'application/sdp']] });
    } else if (request.user === 'busy') {
      this.#reply(request, { status: 486 });
    } else if (await this.#ringing.ring(request)) {
      const dialog = await this.#answer(request);
      if (dialog) this.#participants.join(dialog, request.callId, request.header('From') ?? '');
    }
  }

  /**
   * A phone that insists on encryption or another codec takes part without sound. So do test tools: one that offers no
   * SDP would not answer ours, and SIPp's built-in caller would ignore the re-INVITE after a failover.
   */
  async #answer(request: EmbeddedSipRequest): Promise<Dialog | undefined> {
    const isTool = request.body.length === 0 || request.from.user === 'sipp';
    const hasSound = !isTool && this.#audio.canAnswer(request);
    return hasSound ? this.#audio.answer(request) : request.accept();
  }

  #subscribe(request: EmbeddedSipRequest): void {
    const event = (request.header('Event') ?? '').split(';')[0]!.trim();
    // A subscription must have its own dialog (RFC 6665 section 4.5.2).
    if (event === eventPackage && request.toTag === undefined) this.#participants.watch(request);
    else this.#reply(request, { status: 489, headers: [['Allow-Events', eventPackage]] });
  }

  #options(request: EmbeddedSipRequest): void {
    this.#reply(request, {
      status: 200,
      headers: [
        ['Allow', allow],
        ['Accept', 'application/sdp'],
        ['Supported', [...supported].join(', ')],
        ['Allow-Events', eventPackage],
      ],
    });
  }

  /**
   * Schedules the next check for expired SIP registrations and web visitors. The timer runs only while at least one
   * registration or visitor exists.
   */
  #sweepLater(): void {
    if (this.#registrar.size + this.#visitors.size === 0 || this.#cancelSweep !== undefined) return;
    this.#cancelSweep = this.#world.schedule(demoLimits.sweepMs, () => {
      this.#cancelSweep = undefined;
      const now = this.#world.now();
      this.#registrar.sweep(now);
      this.#visitors.sweep(now);
      this.#sweepLater();
    });
  }
}
