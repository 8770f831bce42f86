/**
 * Translates the identifiers that a call transfer uses (RFC 5589). Each leg of a bridge has its own Call-ID, tags and
 * CSeq numbers, so a phone cannot match the identifiers of the other leg.
 */
import { noDigest } from '../../base/key-digest.ts';
import { canonicalName, dialogName } from '../../sip/index.ts';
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
  const translate = (value: string): string => translatedDialog(value, dialogs, session);
  return fields.map(([name, value]) => {
    const canonical = canonicalName(name);
    if (canonical === 'replaces' || canonical === 'join') return [name, translate(value)];
    if (canonical !== 'refer-to') return [name, value];
    const rewritten = value.replace(/(?<=[?&]Replaces=)[^&>]*/i, (escaped) => {
      const decoded = unescaped(escaped);
      const translated = translate(decoded);
      return translated === decoded ? escaped : encodeURIComponent(translated);
    });
    return [name, rewritten];
  });
}

function translatedDialog(value: string, dialogs: StoredDialogs, session: Session): string {
  const [callId = '', ...parameters] = value.split(';').map((part) => part.trim());
  const tag = (name: string): string | undefined =>
    parameters.find((each) => nameOf(each) === name)?.replace(/^[^=]*=\s*/, '');
  const [toTag, fromTag] = [tag('to-tag'), tag('from-tag')];
  if (toTag === undefined || fromTag === undefined) {
    // Older versions of baresip send only the Call-ID. The tags are not added, because they prove that the sender
    // knows the dialog.
    const partner = session.dialogs.find((dialog) => dialog.callId === callId)?.partner;
    return partner === undefined ? value : [partner.callId, ...parameters].join(';');
  }
  const other = dialogs.find(noDigest, dialogName(callId, toTag, fromTag))?.partner?.record.state;
  if (other === undefined) return value;
  const rest = parameters.filter((each) => !/^(?:to|from)-tag$/.test(nameOf(each)));
  return [other.callId, `to-tag=${other.remoteTag}`, `from-tag=${other.localTag}`, ...rest].join(
    ';',
  );
}

function nameOf(parameter: string): string {
  return parameter.split('=')[0]!.trim().toLowerCase();
}

function unescaped(text: string): string {
  return text.replace(/%([\da-f]{2})/gi, (_, hex: string) =>
    String.fromCharCode(parseInt(hex, 16)),
  );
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
