import { headerVariables } from '../../base/header-template.ts';
import { parseNetwork, type AddressGroups } from '../../base/network.ts';
import { canonicalHost, isNetwork } from './address.ts';
import type { JsonSchema } from './json-schema.ts';
import { pastedDelimiter } from './pasted-characters.ts';

/** The predicate of a warning that follows the key's path, and the next step. */
type Doubt = readonly [message: string, remedy: string];

/** A shorter prefix covers more than any one organisation has been allocated. */
const prefixBitsMin = { v4: 8, v6: 16 } as const;

/**
 * The spellings of other products' variables. The short ones are listed by name, because a price such as `$5` or `$US`
 * and a random token must not match.
 */
const variablesOf = {
  nginx: /\$(?:[a-z]+_[a-z_]+|host|hostname|scheme|uri|args|https|msec)\b/u,
  haproxy: /%\[\w|%(?:ci|ID)\b/u,
  kamailio:
    /\$(?:[dfort][Udnptu]|s[ip]|c[ist]|a[Udiu]|p[Udru]|R[ip]|T[Ss]|rm|ua)\b|\$\(?[a-z_]+\(|\$\([A-Za-z]+\{/u,
  asterisk: /\$\{[A-Za-z_][^{}]{0,200}\}/u,
};

const scriptRemedy = 'compute the header in a routing script (rules.script)';
const envRemedy = 'to read an environment variable, write { env: NAME } as the whole value';
const templateRemedy = `write for example { template: $remote_addr } with the variables $${headerVariables.join(', $')}, or ${scriptRemedy}`;

/** The variables that are not expanded in each kind of header value, and the next step. */
const foreignVariables = new Map<JsonSchema['holds'], readonly [RegExp[], remedy: string]>([
  ['sip-header-text', [Object.values(variablesOf), `${scriptRemedy}; ${envRemedy}`]],
  ['header-text', [Object.values(variablesOf), `${templateRemedy}; ${envRemedy}`]],
  ['header-template', [[variablesOf.haproxy], templateRemedy]],
]);

/** Returns a warning about a header value with another product's variable. It never quotes the value, which may be a secret. */
export function variableDoubt(text: string, schemas: readonly JsonSchema[]): Doubt | undefined {
  const [spellings = [], remedy = ''] = foreignVariables.get(kindOf(schemas)) ?? [];
  return spellings.some((spelling) => spelling.test(text))
    ? ['looks like it has a variable of another product, which is sent as literal text', remedy]
    : undefined;
}

function kindOf(schemas: readonly JsonSchema[]): JsonSchema['holds'] {
  return schemas.find(({ holds }) => holds !== undefined)?.holds;
}

/** Returns a warning about a text that is valid for its key, but probably does something else than its author meant. */
export function doubtAbout(text: string, schemas: readonly JsonSchema[]): Doubt | undefined {
  const kind = kindOf(schemas);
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
  return variableDoubt(text, schemas) ?? pastedDoubt(text);
}

function pastedDoubt(text: string): Doubt | undefined {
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
