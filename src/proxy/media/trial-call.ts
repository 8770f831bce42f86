import type { MediaSettings } from './settings.ts';
import { mediaLimits } from './limits.ts';
import type { NgResult } from './ng-client.ts';
import { errorOf, textOf, type Dictionary } from './ng-codec.ts';

/** What an engine has made of the offer of a trial call. */
export interface Trial {
  /** The engine's reason, if it has rejected the offer. */
  readonly rejection: string | undefined;
  /** Whether the engine has offered BUNDLE (RFC 9143). The control protocol has no command for the version. */
  readonly canBundle: boolean;
}

/** The address 0.0.0.0 keeps the engine from sending anything (RFC 3264 section 8.4). */
const sdp = ['v=0', 'o=- 1 1 IN IP4 0.0.0.0', 's=-', 'c=IN IP4 0.0.0.0', 't=0 0']
  .concat(['m=audio 10000 RTP/AVP 0', 'a=mid:0', ''])
  .join('\r\n');

/**
 * Opens a session on both interfaces of an engine, and deletes it.
 * @param asksForBundle false once the answer is known, because an older engine logs a warning about the flag
 * @param done receives undefined if the engine is silent
 */
export function makeTrialCall(
  send: (command: Dictionary, timeoutMs: number, done: (result: NgResult) => void) => void,
  callId: string,
  { interfaces }: MediaSettings,
  asksForBundle: boolean,
  done: (trial: Trial | undefined) => void,
): void {
  const offer = {
    command: 'offer',
    'call-id': callId,
    'from-tag': 'trial',
    sdp,
    direction: interfaces && [interfaces.outside, interfaces.inside],
    bundle: asksForBundle ? ['offer'] : undefined,
  };
  send(offer, mediaLimits.offerMs, (result) => {
    // A rejected offer may leave a call behind, and a slow engine may still execute the offer.
    const deletion = { command: 'delete', 'call-id': callId, 'delete-delay': 0 };
    send(deletion, mediaLimits.nextEngineMs, () => undefined);
    if (typeof result === 'string') return done(undefined);
    const written = textOf(result['sdp']);
    done({
      rejection: written === '' ? errorOf(result) : undefined,
      canBundle: written.includes('a=group:BUNDLE'),
    });
  });
}
