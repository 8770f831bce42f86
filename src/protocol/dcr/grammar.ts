/** The attributes and content that one element allows. */
export interface ElementGrammar {
  readonly attributes: readonly string[];
  readonly required: readonly string[];
  readonly children: readonly string[];
  /** Whether the element's content is text. */
  readonly hasText: boolean;
}

/** The elements that yield a value. They may appear in any order and number. */
export const ruleNames = [
  'or',
  'and',
  'if',
  'header',
  'request-uri',
  'session-case',
  'cookie',
  'body',
  'lower',
  'upper',
  'replace',
] as const;

export type RuleName = (typeof ruleNames)[number];

/** Attributes whose value may be an empty text. */
export const emptyAttributes: ReadonlySet<string> = new Set(['prefix', 'separator', 'with']);

export const rootName = 'user-centric-rules';

/** The children of the root element. */
export const sectionNames = ['sip-rules', 'http-rules', 'sip-pools', 'http-pools'] as const;

const none: readonly string[] = [];

function element(parts: Partial<ElementGrammar>): ElementGrammar {
  return { attributes: none, required: none, children: none, hasText: false, ...parts };
}

const grammar: ReadonlyMap<string, ElementGrammar> = new Map([
  [rootName, element({ children: sectionNames })],
  ...sectionNames.map((name) => [name, element({ children: ruleNames })] as const),
  ['or', element({ children: ruleNames })],
  ['and', element({ attributes: ['separator'], children: ruleNames })],
  ['if', element({ children: [...ruleNames, 'else'] })],
  ['else', element({ attributes: ['return'], required: ['return'] })],
  [
    'header',
    element({
      attributes: ['name', 'return'],
      required: ['name'],
      children: ['exist', 'notexist', 'match'],
    }),
  ],
  [
    'cookie',
    element({
      attributes: ['name', 'return'],
      required: ['name'],
      children: ['exist', 'notexist', 'match'],
    }),
  ],
  [
    'request-uri',
    element({ attributes: ['parameter', 'return'], children: ['exist', 'notexist', 'match'] }),
  ],
  ['body', element({ attributes: ['return'], children: ['match'] })],
  ['session-case', element({ children: ['equal', ...ruleNames] })],
  ['lower', element({ children: ruleNames })],
  ['upper', element({ children: ruleNames })],
  [
    'replace',
    element({ attributes: ['match', 'with'], required: ['match', 'with'], children: ruleNames }),
  ],
  ['exist', element({})],
  ['notexist', element({})],
  ['equal', element({ hasText: true })],
  ['match', element({ attributes: ['prefix'], hasText: true })],
]);

/** Returns an element's grammar, or undefined if the language has no such element. */
export function grammarOf(name: string): ElementGrammar | undefined {
  return grammar.get(name);
}

/** Names of all elements, for suggestions. */
export const elementNames: readonly string[] = [...grammar.keys()];

export function isRuleName(name: string): name is RuleName {
  return (ruleNames as readonly string[]).includes(name);
}
