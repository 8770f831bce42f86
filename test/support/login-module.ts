import type { CreateApplication } from '../../src/sessions/module/interface.ts';

/** What a session has stored. */
export interface Account {
  readonly user?: string;
  readonly writes: number;
}

/** The parameter `login` stores a user, and a POST counts a write. Each response has the session's {@link Account}. */
export const createApplication: CreateApplication = () => ({
  http({ session, method, url }) {
    const login = new URL(url).searchParams.get('login');
    if (login !== null) session.set('user', login);
    const writes = Number(session.get('writes') ?? 0) + Number(method === 'POST');
    if (method === 'POST') session.set('writes', writes);
    return { status: 200, body: JSON.stringify({ user: session.get('user'), writes }) };
  },
});
