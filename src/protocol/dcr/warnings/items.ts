import { RE2JS } from 're2js';
import type { RuleNode } from '../rule-document.ts';
import type { Protocol, Source } from '../variable.ts';
import { Automaton } from './automaton.ts';
import { Program } from './program.ts';

/* Describes what real requests have in the items that a rule can read. */

export type LeafRule = Exclude<RuleNode, { readonly children: unknown }>;
export type MatchRule = Extract<RuleNode, { readonly kind: 'match' }>;

interface Item {
  /** An expression for all usual values. */
  readonly form: string;
  readonly example: string;
  /** An expression for the values in an ordinary call or web request. It is undefined if these can lack the item. */
  readonly ordinary?: string;
}

/** The tag or branch in the examples, which stands for a text that is new in each call. */
export const exampleTag = 'kqzwx';

const sipUri = String.raw`(?:sips?:(?:[^@<>]+@[^@<>]+|[\w-]*[.\[][^@<>]+)|(?:tel|urn|im|pres):[^<>]+)`;
const address = `(?:"[^"]*" *|[^"<>:@;]*)<${sipUri}>`;
const parameters = '(?:;[^<>@]+)?';
const ordinaryUri = String.raw`sip:[\w+*.-]+@[a-z\d][a-z\d.-]*(?::\d+)?(?:;[\w=;.-]+)?`;
const ordinaryAddress = String.raw`(?:"[\w ]+" )?<${ordinaryUri}>`;
const exampleAddress = '"Ann" <sip:1234@example.com>';

const items: Readonly<Record<Protocol, Readonly<Record<string, Item>>>> = {
  sip: {
    uri: { form: sipUri, example: 'sip:1234@example.com', ordinary: ordinaryUri },
    'header :method': { form: '[A-Z-]+', example: 'INVITE', ordinary: 'INVITE' },
    'header to': { form: address + parameters, example: exampleAddress, ordinary: ordinaryAddress },
    'header from': {
      form: `${address}${parameters};tag=[^<>@]+`,
      example: `${exampleAddress};tag=${exampleTag}`,
      ordinary: `${ordinaryAddress};tag=${exampleTag}`,
    },
    'header p-asserted-identity': {
      form: `${address}${parameters}|${sipUri}`,
      example: exampleAddress,
    },
    'header via': mandatory(`SIP/2.0/UDP 192.0.2.1;branch=z9hG4bK${exampleTag}`),
    'header call-id': mandatory('1234@192.0.2.1'),
    'header cseq': mandatory('1 INVITE'),
    'header max-forwards': mandatory('70'),
  },
  http: {
    uri: { form: String.raw`\*|/[^#]*`, example: '/rooms/1234?user=ann', ordinary: '/[^#]*' },
    'header :path': { form: String.raw`\*|/[^#?]*`, example: '/rooms/1234', ordinary: '/[^#?]*' },
    'header :method': { form: '[A-Z-]+', example: 'GET', ordinary: '[A-Z-]+' },
    'header host': {
      form: '[^A-Z/ ]+',
      example: 'www.example.com',
      ordinary: String.raw`[a-z\d][a-z\d.-]*`,
    },
  },
};

/** Describes a further header that every SIP request has (RFC 3261 section 8.1.1). */
function mandatory(example: string): Item {
  return { form: '.+', example, ordinary: '.+' };
}

const compactNames: ReadonlyMap<string, string> = new Map([
  ['f', 'from'],
  ['t', 'to'],
  ['v', 'via'],
  ['i', 'call-id'],
]);

/** Returns the same name for an item, whether a rule tests it or a variable reads it. */
export function nameOf(item: LeafRule | Source | NonNullable<MatchRule['item']>): string {
  if ('pattern' in item) return item.item === undefined ? 'uri' : nameOf(item.item);
  if (item.kind === 'request-uri' || item.kind === 'target') return 'uri';
  if (item.kind === 'method') return 'header :method';
  if (!('name' in item)) return item.kind;
  if (item.kind !== 'header') return `${item.kind} ${item.name}`;
  const name = item.name.toLowerCase();
  return `header ${compactNames.get(name) ?? name}`;
}

export function itemOf(name: string, protocol: Protocol): Item | undefined {
  return items[protocol][name];
}

const automata = new Map<string, Automaton>();

/** Returns the automaton for an expression of an {@link Item}, or for any text. */
export function formOf(expression = '.*'): Automaton {
  const form =
    automata.get(expression) ?? new Automaton(new Program(RE2JS.compile(`^(?:${expression})$`)));
  automata.set(expression, form);
  return form;
}
