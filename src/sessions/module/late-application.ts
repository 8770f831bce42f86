import type { EmbeddedApplication } from './interface.ts';

/**
 * Returns a stand-in for an application that `createApplication` has not returned yet, for the user agent that sends the
 * module's first requests. The stand-in has no handlers at first, and later those of the application.
 */
export function lateApplication(
  current: () => EmbeddedApplication | undefined,
): EmbeddedApplication {
  return new Proxy(
    {},
    {
      get: (_target, name): unknown => {
        const application = current();
        const member: unknown = application && Reflect.get(application, name);
        return typeof member === 'function' ? member.bind(application) : member;
      },
    },
  );
}
