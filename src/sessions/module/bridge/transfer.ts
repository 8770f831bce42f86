/**
 * Translates the identifiers that a call transfer uses (RFC 5589). Each leg of a bridge has its own Call-ID, tags and
 * CSeq numbers, so a phone cannot match the identifiers of the other leg.
 */
import { noDigest } from '../../../base/key-digest.ts';
import {
  canonicalName,
  dialogName,
  withRenamedDialog,
  type NamedDialog,
} from '../../../protocol/sip/index.ts';
import type { Field } from '../messages/content.ts';
import type { Session } from '../interface.ts';
import { applicationLimits } from '../limits.ts';
import type { StoredDialog } from '../dialogs/stored-dialog.ts';
import type { StoredDialogs } from '../dialogs/stored-dialogs.ts';

/**
 * Rewrites Replaces (RFC 3891), Join (RFC 3911) and the Replaces inside Refer-To, if they name a bridged leg at this
 * instance, to name the other leg as its remote party knows it.
 */
export function withTranslatedDialogs(
  fields: readonly Field[],
  dialogs: StoredDialogs,
  session: Session,
): Field[] {
  const rename = (named: NamedDialog): NamedDialog | undefined => otherLeg(named, dialogs, session);
  return fields.map(([name, value]) => [name, withRenamedDialog(name, value, rename)]);
}

function otherLeg(
  named: NamedDialog,
  dialogs: StoredDialogs,
  session: Session,
): NamedDialog | undefined {
  const { callId, toTag, fromTag } = named;
  if (toTag === undefined || fromTag === undefined) {
    // Older versions of baresip send only the Call-ID. The tags are not added, because they prove that the sender
    // knows the dialog.
    const partner = session.dialogs.find((dialog) => dialog.callId === callId)?.partner;
    return partner && { ...named, callId: partner.callId };
  }
  const other = dialogs.find(noDigest, dialogName(callId, toTag, fromTag))?.partner?.record.state;
  return other && { callId: other.callId, toTag: other.remoteTag, fromTag: other.localTag };
}

/** Stores the CSeq numbers that a relayed REFER had on the leg `to` and on the leg of its sender. */
export function rememberRefer(
  dialogs: StoredDialogs,
  to: StoredDialog,
  sent: number,
  received: number,
): void {
  const refers = [...(to.record.refers ?? []), [sent, received] as const];
  dialogs.change(to, { refers: refers.slice(-applicationLimits.relayedRefersMax) });
}

/**
 * Rewrites the `id` of `Event: refer`, which is the CSeq number of the REFER (RFC 3515 section 2.4.6). A NOTIFY comes
 * from the party that received the REFER, and a SUBSCRIBE from the party that sent it.
 */
export function withTranslatedEvent(
  fields: readonly Field[],
  method: string,
  from: StoredDialog,
  to: StoredDialog,
): readonly Field[] {
  if (method !== 'NOTIFY' && method !== 'SUBSCRIBE') return fields;
  const translate = (id: number): number | undefined =>
    method === 'NOTIFY'
      ? from.record.refers?.find(([sent]) => sent === id)?.[1]
      : to.record.refers?.findLast(([, received]) => received === id)?.[0];
  return fields.map(([name, value]) => {
    if (canonicalName(name) !== 'event' || !/^refer\s*;/i.test(value)) return [name, value];
    const rewritten = value.replace(
      /(;\s*id\s*=\s*)(\d+)/i,
      (_, prefix: string, id: string) => `${prefix}${translate(Number(id)) ?? id}`,
    );
    return [name, rewritten];
  });
}
