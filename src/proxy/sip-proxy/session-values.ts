import { parseSipMessage, type SipMessage } from '../../protocol/sip/index.ts';
import type { PipelineOptions, SessionValues } from './ports.ts';
import { withMessage } from './request.ts';
import type { Outcome, SipStage, StageWaitKind } from './stage.ts';
import type { Waiter } from './waiting.ts';
import { pipelineLimits } from './limits.ts';

const replicationWait: StageWaitKind = {
  dropReason: 'retransmitted-while-asking',
  messagesMax: pipelineLimits.replicationWaitsMax,
  isLimitTotal: true,
  appliesTo: ({ sender }) => sender !== undefined,
};

/**
 * Stores the session values that an application attached to a message, and passes the message on without them once they
 * are replicated.
 */
export function sessionValueStage(
  options: PipelineOptions,
  values?: SessionValues,
): SipStage | undefined {
  if (values === undefined) return undefined;
  const store = <Item extends Waiter>(
    item: Item,
    replace: (rest: SipMessage) => Item,
  ): Outcome<Item> => {
    const { message, sender } = item;
    const bytes = sender === undefined ? undefined : values.without(message);
    if (sender === undefined || bytes === undefined) return item;
    const parsed = parseSipMessage(bytes);
    if (!parsed.ok) return { kind: 'drop', reason: parsed.fault };
    const rest = replace(parsed.message);
    return {
      kind: 'wait',
      start: (resume) => values.store(message, sender, () => resume(rest)),
      otherwise: (cause) => {
        options.counters.count('sessions', 'unwaited');
        if (cause === 'full') values.store(message, sender, () => undefined);
        return rest;
      },
    };
  };
  return {
    name: 'session-values',
    waitsFor: replicationWait,
    request: (request) => store(request, (rest) => withMessage(request, rest, options)),
    response: (response) => store(response, (message) => ({ ...response, message })),
  };
}
