import { canonicalName } from './header-names.ts';

/** The dialog that a transfer names. `toTag` is the tag of the user agent that receives the new INVITE. */
export interface NamedDialog {
  readonly callId: string;
  readonly toTag: string | undefined;
  readonly fromTag: string | undefined;
}

/** Returns the dialog to name instead, or undefined to keep it. */
export type RenameDialog = (dialog: NamedDialog) => NamedDialog | undefined;

/** Rewrites a header value if it is Replaces (RFC 3891), Join (RFC 3911) or a Refer-To with a Replaces. */
export function withRenamedDialog(name: string, value: string, rename: RenameDialog): string {
  const canonical = canonicalName(name);
  if (canonical === 'replaces' || canonical === 'join') return renamed(value, rename);
  if (canonical !== 'refer-to') return value;
  return value.replace(/(?<=[?&]Replaces=)[^&>]*/i, (escaped) => {
    const decoded = unescaped(escaped);
    const changed = renamed(decoded, rename);
    return changed === decoded ? escaped : encodeURIComponent(changed);
  });
}

function renamed(value: string, rename: RenameDialog): string {
  const [callId = '', ...parameters] = value.split(';').map((part) => part.trim());
  const tag = (name: string): string | undefined =>
    parameters.find((each) => nameOf(each) === name)?.replace(/^[^=]*=\s*/, '');
  const other = rename({ callId, toTag: tag('to-tag'), fromTag: tag('from-tag') });
  if (other === undefined) return value;
  return [
    other.callId,
    ...(other.toTag === undefined ? [] : [`to-tag=${other.toTag}`]),
    ...(other.fromTag === undefined ? [] : [`from-tag=${other.fromTag}`]),
    ...parameters.filter((each) => !/^(?:to|from)-tag$/.test(nameOf(each))),
  ].join(';');
}

function nameOf(parameter: string): string {
  return parameter.split('=')[0]!.trim().toLowerCase();
}

function unescaped(text: string): string {
  return text.replace(/%([\da-f]{2})/gi, (_, hex: string) =>
    String.fromCharCode(parseInt(hex, 16)),
  );
}
