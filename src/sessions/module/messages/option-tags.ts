import { canonicalName, type SipMessage } from '../../../protocol/sip/index.ts';
import type { Field } from './content.ts';

/* Reads and edits the option tags in Supported and Require headers (RFC 3261 section 19.2). */

export function requires(message: SipMessage, tag: string): boolean {
  return message.headers('require').some((each) => each.toLowerCase() === tag);
}

export function supports(message: SipMessage, tag: string): boolean {
  return (
    message.headers('supported').some((each) => each.toLowerCase() === tag) ||
    requires(message, tag)
  );
}

function tagsOf(value: string): string[] {
  return value.split(',').map((each) => each.trim());
}

export function hasTag(
  fields: readonly Field[],
  header: 'Supported' | 'Require',
  tag: string,
): boolean {
  const canonical = header.toLowerCase();
  return fields.some(
    ([name, value]) =>
      canonicalName(name) === canonical && tagsOf(value.toLowerCase()).includes(tag),
  );
}

/** Adds a tag to the existing header if there is one, because some phones read only the first. */
export function withTag(
  fields: readonly Field[],
  header: 'Supported' | 'Require',
  tag: string,
): readonly Field[] {
  if (hasTag(fields, header, tag)) return fields;
  const at = fields.findIndex(([name]) => canonicalName(name) === header.toLowerCase());
  const [name, value] = fields[at] ?? [header, ''];
  const field: Field = [name, value === '' ? tag : `${value}, ${tag}`];
  return at < 0 ? [...fields, field] : fields.with(at, field);
}

export function withoutTag(
  fields: readonly Field[],
  header: 'Supported' | 'Require',
  tag: string,
): readonly Field[] {
  if (!hasTag(fields, header, tag)) return fields;
  return fields.flatMap(([name, value]): Field[] => {
    if (canonicalName(name) !== header.toLowerCase()) return [[name, value]];
    const others = tagsOf(value).filter((each) => each.toLowerCase() !== tag);
    return others.length === 0 ? [] : [[name, others.join(', ')]];
  });
}
