import type { MediaOptions } from '../../base/media-profile.ts';
import type { MediaSettings } from './settings.ts';
import {
  combined,
  operatorFlags,
  receiverFlags,
  senderFlags,
  transcodes,
  type FlagSet,
} from './flags.ts';
import { bytesOf, type Dictionary } from './ng-codec.ts';
import {
  laterStepAt,
  withHiddenDirections,
  withStreamIds,
  withTlsId,
  withVersionStep,
} from './sdp-edits.ts';
import { engineTag, labelText, otherSide, type Label, type Session, type Side } from './session.ts';
import type { Transport } from './transport.ts';

/** An SDP on its way through a session. */
export interface Description {
  readonly type: 'offer' | 'answer';
  readonly callId: string;
  readonly session: Session;
  readonly sdp: string;
  readonly from: Side;
  /** Undefined keeps the sender's label. */
  readonly label: Label | undefined;
  readonly cookie: string;
  /** Whether the receiver may have had an earlier SDP. */
  readonly isLater: boolean;
}

/** What a command depends on besides its SDP. */
export interface CommandContext {
  readonly settings: MediaSettings;
  /** The options of the party outside. */
  readonly options: MediaOptions;
  readonly receiver: Transport;
  readonly canBundle: boolean;
  readonly unixMs: number;
}

/**
 * Builds the command `offer` or `answer`. In both, `from-tag` names the party that has made the offer. An offer has all
 * that the engine needs to create the session, so it also serves an engine that does not know the call.
 */
export function commandOf(description: Description, context: CommandContext): Dictionary {
  const { type, callId, session, from, label, isLater } = description;
  const { settings, options, unixMs } = context;
  const { followSource = false } = settings;
  const stepped = isLater ? withVersionStep(description.sdp, laterStepAt(unixMs)) : description.sdp;
  const sdp = withTlsId(stepped);
  const [senderTag, receiverTag] = [engineTag(session, from), engineTag(session, otherSide[from])];
  return {
    ...combined(
      senderFlags({ followSource, ...(from === 'outside' && options) }),
      // This flag keeps a codec that the answer gives another payload type (RFC 3264 section 6.1), but it keeps
      // rtpengine 12 from transcoding.
      { flags: transcodes(options.flags) ? [] : ['allow-asymmetric-codecs'] },
      type === 'offer'
        ? offerOf({ ...description, sdp }, context)
        : { flags: [], sdp: bytesOf(sdp), 'from-tag': receiverTag, 'to-tag': senderTag },
      operatorFlags(options.flags, type),
    ),
    command: type,
    'call-id': bytesOf(callId),
    label: label && labelText(label, session),
  };
}

function offerOf(description: Description, context: CommandContext): FlagSet {
  const { session, sdp, from, isLater } = description;
  const to = otherSide[from];
  const { settings, options, receiver, canBundle } = context;
  const hidden = isLater ? withHiddenDirections(sdp) : sdp;
  const { interfaces } = settings;
  const names = interfaces && { ...interfaces, outside: options.interface ?? interfaces.outside };
  return combined(receiverFlags(receiver, canBundle), {
    flags: hidden === sdp ? [] : ['original-sendrecv'],
    sdp: bytesOf(receiver.keys === 'dtls' ? withStreamIds(hidden) : hidden),
    direction: names && [names[from], names[to]],
    'from-tag': engineTag(session, from),
    // The engine learns the tag of the first receiver only from its answer, and would open a further branch before that.
    'to-tag': isLater ? engineTag(session, to) : undefined,
  });
}
