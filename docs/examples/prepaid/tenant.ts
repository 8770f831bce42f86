/**
 * The values in the session of a tenant:
 *
 *   login         the salt and hash of the page's password; a tenant exists if it has this value
 *   credit        whole cents
 *   top-up:ID     the cents of a recent top-up
 *   user:NAME     the digest hash of a user's SIP password
 *   phone:NAME    that user's registration
 *   call:ID       a running or recent call to the carrier
 */
import type { Session } from 'sailring';

export interface Call {
  user: string;
  number: string;
  centsPerStep: number;
  startMs: number;
  /** The number of steps that the tenant has paid. */
  steps: number;
  /** This is missing while the call runs, and if it was lost with all peers. */
  endMs?: number;
}

/** Calls are billed in steps of this length. */
export const stepMs = 6_000;

/** The names of tenants and users. */
export const isName = (text: string): boolean => /^[a-z\d-]{1,32}$/.test(text);

/** Guards use this name and never that in a URL or a header, which the rules may have read differently. */
export const tenantOf = (session: Session): string =>
  /^tenant:(.*)/s.exec(session.name ?? '')?.[1] ?? '';

export const creditOf = (session: Session): number => Number(session.get('credit') ?? 0);

export const callOf = (session: Session, id: string) => session.get<Call>(`call:${id}`);

export const paidUntilMs = (call: Call): number => call.startMs + call.steps * stepMs;

/** Returns the calls by the end of their paid time, latest first, so that the running calls lead the list. */
export function callsOf(session: Session): (Call & { id: string })[] {
  return session
    .list('call:')
    .map((name) => ({ ...(session.get(name) as Call), id: name.slice('call:'.length) }))
    .sort((a, b) => paidUntilMs(b) - paidUntilMs(a));
}

/** Returns what the page shows. Only its dialog proves that a call is running, because `ended` may never run. */
export function stateOf(session: Session) {
  const running = new Set(session.dialogs.map(({ id }) => id));
  const calls = callsOf(session).map(({ id, user, number, startMs, steps, centsPerStep }) => {
    return { user, number, startMs, cents: steps * centsPerStep, isRunning: running.has(id) };
  });
  return { tenant: tenantOf(session), credit: creditOf(session), calls };
}

/** Sends the state to the tenant's open pages. */
export function publish(session: Session): void {
  if (session.webSockets.length === 0) return;
  const message = JSON.stringify(stateOf(session));
  for (const socket of session.webSockets) socket.send(message);
}
