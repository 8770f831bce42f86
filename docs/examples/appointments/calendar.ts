/** Each day of the month is a session, so two callers never get the same hour, whichever peers have their calls. */
import type { ApplicationContext, Dialog, Session } from 'sailring';

export interface Appointment {
  readonly call: string;
  readonly from: string;
  readonly reason: string;
}

/** An hour is free again when its day comes round the next time. */
const lifeMs = 28 * 86_400_000;

/** Whether four digits are a day of the month and an hour from 08 to 17. */
export function isTime(digits: string): boolean {
  return /^(0[1-9]|[12]\d|3[01])(0[89]|1[0-7])$/.test(digits);
}

/** A dialogue may repeat this after a move, so a call that already has the hour gets it again. */
export async function book(
  context: ApplicationContext,
  { id, remoteUri }: Dialog,
  time: string,
  reason: string,
): Promise<'booked' | 'taken' | 'failed'> {
  const body = JSON.stringify({ call: id, from: remoteUri, reason } satisfies Appointment);
  const [day, hour] = [time.slice(0, 2), time.slice(2)];
  const { status } = await context.fetch(`day:${day}`, `/${hour}`, { method: 'PUT', body });
  if (status === 201) context.log('info', `booked day ${day} at ${hour}: ${reason}`);
  if (status === 201 || status === 204) return 'booked';
  return status === 409 ? 'taken' : 'failed';
}

export async function serveDay(request: Request, day: Session): Promise<Response> {
  const appointment = (await request.json()) as Appointment;
  const hour = new URL(request.url).pathname.slice(1);
  const holder = day.get<Appointment>(hour);
  if (holder !== undefined)
    return new Response(null, { status: holder.call === appointment.call ? 204 : 409 });
  day.set(hour, appointment, { lifeMs });
  return new Response(null, { status: 201 });
}
