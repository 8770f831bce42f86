import { mediaLimits } from '../../../src/proxy/media/limits.ts';
import { transactionLimits } from '../../../src/protocol/sip/limits.ts';
import { cookieMs } from '../../sim/site/simulated-engine.ts';
import { noticeMs, ofFailover, rivalsOf, type Consequence } from './circumstances.ts';

/** The time that a handover needs. A second signal ends it earlier. */
const handoverMs = 2_000;

/** The findings of the checks that harm nobody, or that an operator has asked for. */
export const noLoss: readonly Consequence[] = [
  {
    // An SDP arrived when the engine no longer had what it needs: a BYE, a 481, a final failure, a timeout, a CANCEL or another callee's 200
    // had taken the session, or the cached reply to the first copy of an offer or answer had expired.
    kinds: ['answer-not-relayed', 'answer-differs', 'offer-differs'],
    covers: ({ call, fromMs, toMs }, { rig }, { kind }) =>
      (kind !== 'answer-not-relayed' && toMs - fromMs >= cookieMs) ||
      (call!.call.status === 408 && toMs - fromMs >= transactionLimits.timeoutMs) ||
      rig.journal.exchanges.some(({ callId, method, message, sent, responses, atMs }) => {
        if (callId !== call!.callId) return false;
        if (method === 'BYE' && (sent ?? message.standIn) !== undefined) return atMs < toMs;
        if (sent === undefined) return false;
        if (method === 'CANCEL') return sent.atMs + 1_000 * mediaLimits.lingerSeconds < toMs;
        const finals = responses.filter((it) => it.message.status >= 200 && it.atMs <= toMs);
        const statuses = finals.map((it) => it.message.status);
        if (message.tag('to') !== undefined) return method === 'INVITE' && statuses.includes(481);
        if (kind === 'offer-differs') return statuses.includes(487);
        return new Set(finals.map((it) => it.message.tag('to'))).size > 1;
      }),
  },
  {
    // A carrier ignores the ACK of a re-INVITE that has not reached it. A peer forwards the ACK of its own rejection, and
    // acknowledges the last offer of a former owner in case it was accepted.
    kinds: ['wrong-cseq'],
    covers: ({ call }, { insight }, { text }) =>
      text.includes(' ACK ') && insight.wasReInviteLost(call!.callId) === true,
  },
  {
    // A call went to its callee's registrar, while calls from an outage of that server were still ringing elsewhere.
    kinds: ['split-conference'],
    covers: (suspect, { rig }, violation) =>
      suspect === violation.suspects!.at(-1) &&
      rivalsOf(suspect, violation).every(({ call }) => call.dialogs.size === 0) &&
      rig.journal.exchanges
        .filter(({ method, atMs }) => method === 'REGISTER' && atMs < suspect.toMs)
        .findLast(({ message }) => message.first('to').includes(`:${suspect.call!.key}@`))
        ?.copies.at(-1)?.party.name === suspect.instance,
  },
  {
    // A shutdown without a handover takes the peer's web server out of service. On 127.0.0.1 no handover is possible, and
    // the SIP server goes too.
    kinds: [...ofFailover, 'session-moved'],
    covers: ({ instance, fromMs, toMs }, { nemesis, rig: { plan } }, { kind }) =>
      nemesis
        .during(['sigterm'], fromMs - noticeMs, toMs)
        .filter(({ peers }) => peers.includes(instance))
        .some(({ fault, stoppedMs }) => {
          if (kind !== 'session-moved')
            return plan.isLoopback === true && stoppedMs <= toMs + noticeMs;
          return (
            plan.isLoopback === true ||
            plan.config['shutdown'] !== 'handover' ||
            fault.forMs < handoverMs
          );
        }),
  },
  {
    // A peer that shuts down responds to new calls with 503, so that their senders try another address.
    kinds: ['request-fails'],
    covers: ({ call, toMs }, evidence) =>
      call!.call.status === 503 &&
      evidence.nemesis
        .during(['sigterm'], toMs)
        .some(({ peers: [peer = ''] }) =>
          evidence.insight.wasConnected(call!.from.agent.name, peer, toMs, call!.callId),
        ),
  },
];
