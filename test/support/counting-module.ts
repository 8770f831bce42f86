import type { CreateApplication, Session } from '../../src/sessions/module/interface.ts';

function count(session: Session): [string, string][] {
  const requests = Number(session.get('requests') ?? 0) + 1;
  session.set('requests', requests);
  return [['X-Requests', String(requests)]];
}

/** Tells each request how many requests its session has had. */
export const createApplication: CreateApplication = () => ({
  http: ({ session }) => ({ status: 200, headers: count(session) }),
  sip(request) {
    if (request.method === 'INVITE') request.accept({ headers: count(request.session) });
    if (request.method === 'INFO')
      request.respond({ status: 200, headers: count(request.session) });
  },
  resumed: () => undefined,
});
