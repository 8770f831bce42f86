import type { Party } from '../scenarios/rig/deployment.ts';
import type { Exchange } from '../scenarios/rig/journal.ts';
import type { Dialog } from '../sim/site/strict-agent.ts';
import type { Evidence, Suspect } from './evidence.ts';
import { isRecovered, type Leg, type TrackedCall } from './workload.ts';

/** A call as one server has it. */
export interface ServerCall extends Suspect {
  readonly call: TrackedCall;
  /**
   * A call is `running` if both of its parties have it. It is `unclear` while they disagree, or while a request that
   * begins or ends it has no response. The peers may then count it or not.
   */
  readonly state: 'running' | 'unclear' | 'over';
  /** Whether the server has got the call from a peer, after another one had lost it. */
  readonly isRecovered?: boolean;
}

/** Returns all calls that the servers have received or placed. Each has the period from its first to its last message. */
export function serverCalls({ rig, workload }: Evidence): ServerCall[] {
  const exchanges = Map.groupBy(rig.journal.exchanges, ({ callId }) => callId);
  return workload.calls.flatMap((call) => {
    const legs = workload.legsOf(call);
    const { status, hasRung, hasSentCancel, dialogs } = call.call;
    const own = [...dialogs.values()];
    const isRinging = status === undefined && hasRung === true && !hasSentCancel;
    const isShared = ({ state }: Dialog): boolean =>
      (state === 'established' && own.length > 0 && own.every((it) => it.state === state)) ||
      (state === 'ringing' && isRinging);
    const attempts = workload.attemptsOf(call);
    const isResumed = ({ state }: Dialog): boolean =>
      state === 'established' && attempts.some(({ dialog }) => dialog.state === state);
    const at = (server: Party, isRunning: boolean, isOver: boolean): ServerCall => ({
      ...periodAt(server, exchanges.get(call.callId)!),
      call,
      instance: server.name,
      state: isRunning ? 'running' : isOver ? 'over' : 'unclear',
    });
    const ofLeg = (leg: Leg): ServerCall => {
      const { party, dialog } = leg;
      const isRunning = call.from.role === 'server' ? isResumed(dialog) : isShared(dialog);
      const whole = at(party, isRunning, hasEnded(dialog));
      // A server that has restarted may get its own call again.
      const isLast = legs.findLast((it) => it.party === party && isRecovered(it)) === leg;
      const hasNext = !isLast && legs.some((it) => it.party === party && isRecovered(it));
      return {
        ...whole,
        ...(hasNext && { toMs: dialog.endedAtMs ?? whole.toMs }),
        ...(isRecovered(leg) && { fromMs: dialog.invite!.atMs, isRecovered: true }),
      };
    };
    if (call.from.role !== 'server') return legs.map(ofLeg);
    // The call of a server that has crashed goes on until its callee stops ringing.
    const isOrphan = workload.isOrphan(call);
    const isOver = isOrphan
      ? attempts.every(({ dialog }) => dialog.state !== 'ringing')
      : call.call.response !== undefined && own.every(hasEnded);
    const isRunning = !isOrphan && attempts.some(({ dialog }) => isShared(dialog));
    return [at(call.from, isRunning, isOver), ...legs.filter(isRecovered).map(ofLeg)];
  });
}

/** Returns the calls that servers have never had, although the peers may count them there. */
export function phantoms(
  known: readonly ServerCall[],
  calls: readonly TrackedCall[],
  instances: readonly string[],
): ServerCall[] {
  return calls.flatMap((call) =>
    instances
      .filter((instance) => !known.some((it) => it.call === call && it.instance === instance))
      .map((instance) => {
        const period = { fromMs: call.atMs, toMs: call.atMs };
        return { ...period, call, instance, state: 'over', isPhantom: true } as const;
      }),
  );
}

/** A dialog whose BYE has no response may have ended without any peer's knowledge. */
function hasEnded({ state, endedBy, byeStatus = 408 }: Dialog): boolean {
  const hasSentBye = endedBy === 'own-bye' || endedBy === 'missing-ack';
  return state === 'ended' && !(hasSentBye && byeStatus === 408);
}

function periodAt(server: Party, exchanges: readonly Exchange[]): Omit<Suspect, 'instance'> {
  const timesMs = exchanges
    .flatMap(({ sent, copies, replies, responses }) => [sent, ...copies, ...replies, ...responses])
    .flatMap((packet) => (packet?.party === server ? packet.atMs : []));
  return { fromMs: Math.min(...timesMs), toMs: Math.max(...timesMs) };
}
