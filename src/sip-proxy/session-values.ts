import { parseSipMessage, type SipMessage } from '../sip/index.ts';
import type { PipelineOptions, SessionValues } from './ports.ts';
import { withMessage } from './request.ts';
import type { Outcome, SipStage } from './stage.ts';

/** Stores the session values that an application attached to a message, and passes the message on without them. */
export function sessionValueStage(
  options: PipelineOptions,
  values?: SessionValues,
): SipStage | undefined {
  return (
    values && {
      name: 'session-values',
      request: (request) => store(values, request, (rest) => withMessage(request, rest, options)),
      response: (response) => store(values, response, (message) => ({ ...response, message })),
    }
  );
}

function store<Item extends { readonly message: SipMessage; readonly sender: string | undefined }>(
  values: SessionValues,
  item: Item,
  replace: (rest: SipMessage) => Item,
): Outcome<Item> {
  const { message, sender } = item;
  if (sender === undefined || !values.mustWait(message)) return item;
  return {
    kind: 'wait',
    start: (resume) =>
      values.store(message, sender, (bytes) => {
        const parsed = parseSipMessage(bytes);
        resume(parsed.ok ? replace(parsed.message) : { kind: 'drop', reason: parsed.fault });
      }),
  };
}
