import { accountLimits } from '../../src/proxy/sip-proxy/trunks/account/limits.ts';
import { transactionLimits } from '../../src/protocol/sip/limits.ts';
import {
  oneRegistration,
  ownNumbers,
  ownSequences,
  secretPassword,
} from '../scenarios/invariants/account.ts';
import type { Finding } from '../scenarios/invariants/invariant.ts';
import type { Evidence, Violation, ViolationKind } from './evidence.ts';
import { serverEnds, sipBlocks } from './faults.ts';
import { wasTaken } from './lost-call-checks.ts';

/* The guarantees for a trunk at which the cluster logs in and registers. `checks.ts` runs them. */

const answerMsMax = 5_000;
/** This time includes a refresh of a short registration, and the moment at which any other peer would stand in. */
const refreshMs = 6_000;
/** After an outage of SIP, a REGISTER may still have to time out, and the next one follows after the longest back-off. */
const retryMs = transactionLimits.timeoutMs + accountLimits.retryMaxMs + refreshMs;

function violationsOf(kind: ViolationKind, findings: Iterable<Finding>): Violation[] {
  return [...findings].map(([text, callId]) => ({ kind, text, ...(callId !== '' && { callId }) }));
}

/** Every server can call the carrier on the path of the only registration. The servers then end every second call on the trunk, and the carrier ends the rest later. */
export async function* registeredCalls({
  rig,
  workload,
  nemesis,
}: Evidence): AsyncIterable<Violation> {
  if (!rig.plan.hasAccount) return;
  for (const { toMs } of nemesis.during(sipBlocks, 0, Infinity)) {
    await rig.pass(Math.max(0, toMs + retryMs - rig.deployment.nowMs));
    rig.journal.registeredAtMs = rig.deployment.nowMs;
  }
  const calls = workload.callOut();
  await rig.deployment.until(() => calls.every(({ call }) => call.status), answerMsMax);
  for (const { callId, call } of calls.filter((it) => it.call.status !== 200))
    yield { kind: 'new-call-fails', text: `${callId} to the carrier got ${call.status}`, callId };
  const legs = workload.calls
    .filter(({ from }, at) => from.role === 'gateway' && at % 2 === 0)
    .flatMap((call) => workload.legsOf(call));
  for (const { dialog } of legs) if (dialog.state === 'established') dialog.hangUp();
  for (const call of calls) workload.end(call);
  await rig.pass(refreshMs);
  const traffic = { journal: rig.journal, carrier: rig.deployment.carrier };
  yield* violationsOf('wrong-registration', oneRegistration(traffic));
}

/** Checks everything that the carrier and the servers have received, once all calls have ended. */
export async function* accountTraffic(evidence: Evidence): AsyncIterable<Violation> {
  const { journal, deployment, plan } = evidence.rig;
  if (!plan.hasAccount) return;
  const traffic = { journal, carrier: deployment.carrier };
  const written = {
    logs: deployment.logs(),
    records: deployment.records(),
    metrics: await deployment.metrics(),
    overviews: [await deployment.overview()],
  };
  yield* violationsOf('wrong-number', ownNumbers(traffic));
  for (const violation of violationsOf('wrong-cseq', ownSequences(traffic))) {
    const calls = evidence.workload.calls.filter(({ callId }) => callId === violation.callId);
    const suspects = calls.map((call) => ({
      instance: '',
      fromMs: call.atMs,
      toMs: Infinity,
      call,
    }));
    yield { ...violation, suspects };
  }
  yield* violationsOf('password-leaks', secretPassword({ ...traffic, ...written }));
  yield* byesToCarrier(evidence);
}

/** The BYE of a server ends the call at the carrier, unless the server crashes before it has a response. */
function* byesToCarrier(evidence: Evidence): Iterable<Violation> {
  const { rig, workload, nemesis } = evidence;
  const exchanges = Map.groupBy(rig.journal.exchanges, ({ callId }) => callId);
  for (const call of workload.calls) {
    const { callId, from } = call;
    const all = exchanges.get(callId) ?? [];
    for (const { method, message, sent, replies, final } of all) {
      if (method !== 'BYE' || sent?.party.role !== 'server') continue;
      const answer = all[0]!.replies.find((it) => it.message.tag('to') === message.tag('to'));
      const gateway = answer?.party ?? from;
      if (gateway.role !== 'gateway') continue;
      // A gateway that has called may have missed the answer, or may have forgotten the call.
      const dialogs = [...call.call.dialogs.values()];
      if (gateway === from && dialogs.every(({ endedBy }) => endedBy === 'forgotten')) continue;
      // A peer sends the BYE itself if the server denies the call before its own BYE has passed.
      const ofPeers = all.filter((it) => it.method === 'BYE' && it.message.standIn === 'server');
      const endings = [...replies, ...ofPeers.flatMap((it) => it.replies)];
      if (endings.some((it) => it.party === gateway && it.message.status === 200)) continue;
      const [fromMs, toMs] = [sent.atMs, final?.atMs ?? Infinity];
      if (nemesis.during(serverEnds, fromMs, toMs).some((it) => it.server === sent.party)) continue;
      // The two parties may have hung up at the same time.
      const isCrossed = all.some(
        (it) =>
          it.method === 'BYE' && it.sent?.party === gateway && it.sent.atMs <= (final ?? sent).atMs,
      );
      if (isCrossed || wasTaken(evidence, call, sent.party)) continue;
      const text = `the BYE of ${callId} got ${final?.message.status} and did not end it at ${gateway.name}`;
      const suspects = [{ instance: sent.party.name, fromMs, toMs, call, method }];
      yield { kind: 'bye-misses-carrier', text, suspects, callId };
    }
  }
}
