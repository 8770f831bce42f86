import { headerVariables } from '../../base/header-template.ts';
import { parseNetwork, type AddressGroups } from '../../base/network.ts';
import { canonicalHost, isNetwork } from './address.ts';
import type { JsonSchema } from './json-schema.ts';
import { pastedDelimiter } from './pasted-characters.ts';

/** The predicate of a warning that follows the key's path, and the next step. */
type Doubt = readonly [message: string, remedy: string];

/** A shorter prefix covers more than any one organisation has been allocated. */
const prefixBitsMin = { v4: 8, v6: 16 } as const;

/** The spellings of variables that are not expanded in each kind of header value, such as `$host`, `%[src]` and `%ci`. */
const foreignVariables = new Map<JsonSchema['holds'], RegExp>([
  [
    'header-text',
    /\$\{?(?:[a-z]+_[a-z_]+|host|hostname|scheme|uri|args|https|msec)\b|%\[\w|%(?:ci|ID)\b/u,
  ],
  ['header-template', /%\[\w|%(?:ci|ID)\b/u],
]);

/** Returns a warning about a text that is valid for its key, but probably does something else than its author meant. */
export function doubtAbout(text: string, schemas: readonly JsonSchema[]): Doubt | undefined {
  const kind = schemas.find(({ holds }) => holds !== undefined)?.holds;
  if (kind === 'trusted-network') return isNetwork(text) ? networkDoubt(text) : undefined;
  if (kind === 'literal' && /[*|]|^\^/u.test(text))
    return [
      `looks like a pattern, but "${text}" is compared literally`,
      'list each one separately, without wildcards or regular expressions',
    ];
  if (kind === 'wildcard' && text.includes('.*'))
    return [
      `looks like a pattern, but the dot in "${text}" is compared literally`,
      'write * alone for any text',
    ];
  if (kind === 'path-prefix' && /[*|(?]|\$$/u.test(text))
    return [
      `looks like a pattern, but "${text}" is compared literally`,
      'write only the prefix, such as /admin, which covers every path below it',
    ];
  return textDoubt(text, kind);
}

function textDoubt(text: string, kind: JsonSchema['holds']): Doubt | undefined {
  if (foreignVariables.get(kind)?.test(text) === true)
    return [
      'looks like it has a variable of nginx or HAProxy, which is sent as literal text',
      `write for example { template: $remote_addr }; the variables are $${headerVariables.join(', $')}`,
    ];
  const character = pastedDelimiter(text);
  if (character === undefined) return undefined;
  return [
    `contains the character ${character}, which YAML reads as part of the value`,
    'delete it, or type a plain space or quote instead',
  ];
}

function networkDoubt(network: string): Doubt | undefined {
  const { groups, bits } = parseNetwork(network);
  const hostMask = (at: number): number => 0xffff >> Math.min(16, Math.max(0, bits - 16 * at));
  const hasHostBits = groups.some((group, at) => (group & hostMask(at)) !== 0);
  // The unique local and link-local networks from fc00:: upwards are wide, but not reachable from the internet.
  const isWide =
    groups.length === 2 ? bits < prefixBitsMin.v4 : bits < prefixBitsMin.v6 && groups[0]! < 0xfc00;
  if (!hasHostBits && !isWide) return undefined;
  const first = formatAddress(groups.map((group, at) => group & ~hostMask(at)));
  const last = formatAddress(groups.map((group, at) => group | hostMask(at)));
  const trust = `trusts every address from ${first} to ${last}`;
  if (isWide && !hasHostBits)
    return [`${network} is very wide and ${trust}`, 'list only the networks that you trust'];
  return [
    `${network} has bits set beyond its prefix and ${trust}`,
    `correct the prefix length, or omit it for one address${isWide ? '' : `; if you mean this range, write ${first}/${bits}`}`,
  ];
}

function formatAddress(groups: AddressGroups): string {
  if (groups.length === 2) return groups.flatMap((group) => [group >> 8, group & 255]).join('.');
  return canonicalHost(groups.map((group) => group.toString(16)).join(':'));
}
