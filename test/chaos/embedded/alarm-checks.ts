import { finding, type Finding } from './finding.ts';
import type { Entry } from './ledger.ts';
import type { AlarmOperation, Records } from './records.ts';

/** The time in which a failed primary is declared dead, and its successor has confirmed its role. */
const delayMsMax = 20_000;

/** Checks the runs of an alarm. Its write is checked like that of an append. */
export function* checkAlarm(alarm: AlarmOperation, records: Records): Generator<Finding> {
  const { plan, setter, deleter } = alarm;
  const runs = records.entriesOf(alarm, 'fired');
  const isExpected = setter.status === 200 && deleter === undefined;
  const isDeleted =
    deleter?.status === 200 && setter.status === 200 && setter.toMs < deleter.fromMs;
  const text = `ran ${runs.length} times, and was to throw ${plan.failures} times`;
  if (isExpected && records.entriesOf(alarm, 'wrote').length === 0)
    yield finding('alarm-missed', alarm, text);
  else if (isExpected && alarm.fromMs > Math.max(plan.dueMs, setter.toMs) + delayMsMax)
    yield finding('alarm-late', alarm, `was due at ${plan.dueMs} ms`);
  if (runs.length > plan.failures + 1) yield finding('alarm-repeated', alarm, text);
  for (const run of runs) {
    const ran = `ran at ${run.instance} at ${run.atMs} ms`;
    // A host whose clock is ahead cannot know that the alarm is not due yet.
    if (Math.max(run.hostMs!, run.atMs) < plan.dueMs)
      yield finding('alarm-early', alarm, `${ran}, but was due at ${plan.dueMs} ms`);
    if (isDeleted && run.atMs > deleter.toMs)
      yield finding('deleted-alarm-fires', alarm, `${ran}, after ${deleter.id} had deleted it`);
    if (isAtFormerPrimary(run, alarm.key, records))
      yield finding('alarm-at-former-primary', alarm, ran, alarm.key);
  }
}

/** Whether another instance has resumed the session last, or the run has not seen an acknowledged append that was kept. */
function isAtFormerPrimary(run: Entry, key: string, records: Records): boolean {
  const kept = records.lastListOf(key);
  const resumption = records.resumptionBefore(run) ?? run;
  // The primary that wins the merge after a partition has never stopped, and so does not resume the session.
  const hasWon = records.workload.appends
    .filter(({ id }) => kept.has(id))
    .flatMap((it) => records.entriesOf(it, 'wrote'))
    .some(
      ({ instance, atMs }) =>
        instance === run.instance && atMs > resumption.atMs && atMs < run.atMs,
    );
  return (
    (resumption.instance !== run.instance && !hasWon) ||
    records.workload.appends.some(
      ({ id, status, toMs }) =>
        status === 200 && toMs < run.atMs && kept.has(id) && !run.list!.includes(id),
    )
  );
}
