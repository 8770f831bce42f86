import type { CreateApplication, EmbeddedApplication, EmbeddedSipRequest } from '../index.ts';
import { Calls } from './calls.ts';
import type { Audio, CreateVoiceApplication, VoiceApplication } from './interface.ts';

const allow = ['Allow', 'INVITE, ACK, BYE, CANCEL, INFO, OPTIONS, UPDATE'] as const;

/**
 * Returns the `createApplication` of a module with audio. The library handles the holds, refreshes and keys of its calls
 * before the module's `sip` handler, and moves their audio before its `resumed` handler.
 */
export function withAudio(create: CreateVoiceApplication): CreateApplication {
  return async (context) => {
    // `create` may place a call, which can be answered before the handlers exist.
    const { promise, resolve } = Promise.withResolvers<VoiceApplication>();
    const calls = new Calls(context, async (call) => (await promise).talk(call));
    try {
      const application = await create(context, calls);
      if (typeof (application as Partial<VoiceApplication> | undefined)?.talk !== 'function')
        throw new TypeError(
          'The function in withAudio() must return handlers that include talk(call)',
        );
      resolve(application);
      return Object.defineProperties(
        handlersFor(application, calls),
        otherMembersOf(application, ['sip', 'resumed', 'ended', 'stop']),
      );
    } catch (error) {
      calls.channels.stop();
      throw error;
    }
  };
}

function handlersFor(application: VoiceApplication, calls: Calls): EmbeddedApplication {
  const pass = (request: EmbeddedSipRequest): void | Promise<void> =>
    application.sip === undefined ? answerAll(request, calls) : application.sip(request);
  const ended: EmbeddedApplication['ended'] = (dialog, ...end) => {
    const run = (): unknown => application.ended?.(dialog, ...end);
    // The handler may upload a recording, which must be complete by then.
    return calls.whenRecorded(dialog)?.then(run) ?? run();
  };
  return {
    ...(application.ended && { ended }),
    async sip(request) {
      if (request.dialog === undefined || !(await calls.intercept(request))) await pass(request);
    },
    resumed(session) {
      for (const dialog of session.dialogs) calls.of(dialog);
      return application.resumed?.(session);
    },
    stop() {
      calls.channels.stop();
      return application.stop?.();
    },
  };
}

/** The peer responds with 481 to a request whose dialog it does not know. */
async function answerAll(request: EmbeddedSipRequest, audio: Audio): Promise<void> {
  const { method, toTag, dialog } = request;
  if (method === 'ACK' || (toTag !== undefined && dialog === undefined)) return;
  if (method === 'INVITE' && dialog === undefined) await audio.answer(request);
  else if (method === 'INVITE' || method === 'UPDATE') request.respond({ status: 488 });
  else if (method === 'INFO') request.respond({ status: 415 });
  else request.respond({ status: method === 'OPTIONS' ? 200 : 405, headers: [allow] });
}

/** The module may return an instance of a class, whose methods need their own `this`. */
function otherMembersOf(application: object, excluded: readonly string[]): PropertyDescriptorMap {
  const members: PropertyDescriptorMap = {};
  for (const name of namesOf(application).filter((it) => !excluded.includes(it))) {
    const get = (): unknown => Reflect.get(application, name);
    const value = get();
    members[name] =
      typeof value === 'function' ? { value: value.bind(application) as unknown } : { get };
  }
  return members;
}

function namesOf(object: object | null): string[] {
  if (object === null || object === Object.prototype) return [];
  const own = Object.getOwnPropertyNames(object).filter((name) => name !== 'constructor');
  return [...own, ...namesOf(Object.getPrototypeOf(object) as object | null)];
}
