/**
 * Each call pays for a step as that step begins, so concurrent calls share the credit and cannot overdraw it. The charge
 * is computed from the call's start, so a handler that runs late or twice charges the right amount. No function awaits
 * between its writes, which are therefore stored together.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { Dialog, DialogEnd, Session } from 'sailring';
import { callOf, callsOf, creditOf, paidUntilMs, publish, stepMs, type Call } from './tenant.ts';

export const carrier = 'carrier.trunk.invalid';

/** The cents for each step. The first matching prefix applies, and other numbers cannot be called. */
const prices = [
  ['+1555', 1],
  ['+4420', 2],
] as const;

/** A session holds 4,096 values, so only the latest calls stay. */
const historyMax = 200;
/** A call that cannot be charged is hung up this long after its paid time. */
const graceMs = 30_000;

export const priceOf = (number: string): number | undefined =>
  /^\+\d{7,15}$/.test(number) ? prices.find(([it]) => number.startsWith(it))?.[1] : undefined;

export const isCarrierLeg = (leg: Dialog): boolean =>
  !leg.isCaller && leg.remoteUri.endsWith(`@${carrier}`);

const legOf = (session: Session, id: string) => session.dialogs.find((leg) => leg.id === id);

/** Charges or refunds until the call has paid this many steps. Returns false if the credit does not suffice. */
function charge(session: Session, id: string, call: Call, steps: number): boolean {
  const credit = creditOf(session);
  const affordable = Math.max(0, Math.floor(credit / call.centsPerStep));
  const added = Math.min(steps - call.steps, affordable);
  session.set(`call:${id}`, { ...call, steps: call.steps + added });
  session.set('credit', credit - added * call.centsPerStep);
  publish(session);
  return call.steps + added === steps;
}

/** Begins to bill a call that the carrier has just answered, or hangs up if its record cannot be stored. */
export async function begin(leg: Dialog, call: Omit<Call, 'startMs' | 'steps'>): Promise<void> {
  const { session, id } = leg;
  try {
    for (const old of callsOf(session).slice(historyMax - 1))
      session.set(`call:${old.id}`, undefined);
    session.set(`call:${id}`, { ...call, startMs: Date.now(), steps: 0 });
    meter(session, id);
    await session.sync();
    void watch(leg);
  } catch (error) {
    await leg.end();
    throw error;
  }
}

/** Charges the step that has begun, or hangs up. It runs as the call's alarm, which survives a crash. */
export function meter(session: Session, id: string): void {
  const [call, leg] = [callOf(session, id), legOf(session, id)];
  if (call === undefined || call.endMs !== undefined) return;
  if (leg === undefined) {
    // The call was lost with all peers, or runs on the other side of a partition and still needs its alarm.
    if (Date.now() < paidUntilMs(call) + 2 * graceMs) session.setAlarm(id, Date.now() + stepMs);
    return;
  }
  const steps = Math.floor((Date.now() - call.startMs) / stepMs) + 1;
  if (charge(session, id, call, steps)) session.setAlarm(id, call.startMs + steps * stepMs);
  else void leg.end({ headers: [['Reason', 'SIP;cause=402;text="No credit"']] });
}

/** Corrects the charge to the call's end. Each leg and each side of a partition reports an end, and the earliest counts. */
export function settle(leg: Dialog, end: DialogEnd): void {
  const { session, id } = (leg.isCaller ? leg.partner : undefined) ?? leg;
  const call = callOf(session, id);
  if (call === undefined || end.at >= (call.endMs ?? Infinity)) return;
  const steps = Math.max(1, Math.ceil((end.at - call.startMs) / stepMs));
  charge(session, id, { ...call, endMs: end.at }, steps);
  session.setAlarm(id, undefined);
}

/**
 * Hangs up a call that its alarm no longer charges. That happens if a peer crashes while the database is down, or if the
 * other side of a partition takes the alarm. This is a timer because it must work without the database.
 */
export async function watch({ session, id }: Dialog): Promise<void> {
  let untilMs = Date.now();
  while (legOf(session, id) !== undefined && Date.now() < untilMs + graceMs) {
    await delay(stepMs, undefined, { ref: false });
    try {
      const call = callOf(session, id);
      if (call !== undefined) untilMs = paidUntilMs(call);
    } catch {
      // The database is down or the session has changed, so the last known time stays in force.
    }
  }
  await legOf(session, id)?.end();
}
