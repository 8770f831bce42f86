import type { ErrorList } from './error-list.ts';
import {
  elementNames,
  emptyAttributes,
  grammarOf,
  isRuleName,
  rootName,
  sectionNames,
} from './grammar.ts';
import type { ElementGrammar } from './grammar.ts';
import { didYouMean, meant } from './rule-error.ts';
import type { XmlElement } from './xml.ts';

/** Element names that authors know from other languages, each with its equivalent in this one. */
const foreignElementNames: ReadonlyMap<string, string> = new Map([
  ['not', 'notexist'],
  ['absent', 'notexist'],
  ['missing', 'notexist'],
  ['present', 'exist'],
  ['regex', 'match'],
  ['regexp', 'match'],
  ['pattern', 'match'],
  ['all', 'and'],
  ['any', 'or'],
  ['uri', 'request-uri'],
  ['parameter', 'request-uri'],
  ['param', 'request-uri'],
]);

/**
 * Checks the names, nesting and counts of elements and attributes, but not the meaning of their values.
 *
 * @returns false if the root element is wrong, in which case there are no rules to read
 */
export function checkStructure(root: XmlElement, report: ErrorList): boolean {
  if (root.name !== rootName) {
    const near = didYouMean(root.name, [rootName]);
    const text = `<${root.name}> is not the root of a rule file; expected <${rootName}>${near}`;
    report.add(root.offset, root.name, text);
    return false;
  }
  if (root.children.length === 0) {
    report.add(
      root.offset,
      root.name,
      `<${rootName}> is empty; expected ${sectionNames.join(', ')}`,
    );
  }
  checkElement(root, report);
  return true;
}

function checkElement(element: XmlElement, report: ErrorList): void {
  const grammar = grammarOf(element.name);
  if (grammar === undefined) return;
  checkAttributes(element, grammar, report);
  if (element.textOffset !== -1 && !grammar.hasText) {
    const expected =
      grammar.children.length === 0 ? 'expected an empty element' : 'expected elements only';
    report.add(element.textOffset, element.name, `<${element.name}> contains text; ${expected}`);
  }
  const allowed: XmlElement[] = [];
  for (const child of element.children) {
    if (isAllowed(child, element, grammar, report)) allowed.push(child);
  }
  if (element.name === 'body') requireOne(element, allowed, 'match', report);
  else checkNumbers(element, allowed, report);
  for (const child of allowed) checkElement(child, report);
}

function checkAttributes(element: XmlElement, grammar: ElementGrammar, report: ErrorList): void {
  const { name } = element;
  for (const attribute of element.attributes) {
    if (!grammar.attributes.includes(attribute.name)) {
      const expected =
        grammar.attributes.length === 0
          ? 'expected none'
          : `expected ${grammar.attributes.join(', ')}`;
      report.add(attribute.offset, name, () => {
        const near = didYouMean(attribute.name, grammar.attributes);
        return `<${name}>: unknown attribute "${attribute.name}"; ${expected}${near}`;
      });
    } else if (attribute.value === '' && !emptyAttributes.has(attribute.name)) {
      report.add(attribute.offset, name, `<${name}>: attribute "${attribute.name}" is empty`);
    }
  }
  for (const required of grammar.required) {
    if (!element.attributes.some((attribute) => attribute.name === required)) {
      const text = `<${name}>: attribute "${required}" is missing; expected ${required}="..."`;
      report.add(element.offset, name, text);
    }
  }
}

function isAllowed(
  child: XmlElement,
  parent: XmlElement,
  grammar: ElementGrammar,
  report: ErrorList,
): boolean {
  if (grammar.children.includes(child.name)) return true;
  const expected =
    grammar.children.length === 0
      ? 'expected no child elements'
      : `expected ${grammar.children.join(', ')}`;
  if (grammarOf(child.name) !== undefined) {
    const text = `<${child.name}> is not allowed in <${parent.name}>; ${expected}`;
    report.add(child.offset, child.name, text);
    return false;
  }
  report.add(child.offset, child.name, () => {
    const near = meantElement(child.name, grammar.children);
    return `unknown element <${child.name}>; ${expected}${near}`;
  });
  return false;
}

function meantElement(name: string, allowed: readonly string[]): string {
  const word = foreignElementNames.get(name.toLowerCase());
  if (word === undefined) return didYouMean(name, allowed) || didYouMean(name, elementNames);
  if (allowed.includes(word)) return meant(word);
  const parents = elementNames.filter((parent) => grammarOf(parent)?.children.includes(word));
  return `; did you mean "${word}", which belongs in ${parents.join(', ')}?`;
}

/**
 * Checks the number and order of an element's children. Some elements require a child, allow only one child of a kind,
 * or need their children in a fixed order.
 */
function checkNumbers(
  element: XmlElement,
  children: readonly XmlElement[],
  report: ErrorList,
): void {
  switch (element.name) {
    case 'user-centric-rules':
      rejectSecondSections(children, report);
      return;
    case 'or':
    case 'and':
    case 'lower':
    case 'upper':
    case 'replace':
      requireRule(element, report);
      return;
    case 'if':
      requireRule(element, report);
      rejectSecond(children, 'else', report);
      rejectElseBeforeRule(children, report);
      return;
    case 'session-case':
      requireRule(element, report);
      checkEqual(element, children, report);
      return;
    case 'header':
    case 'cookie':
    case 'request-uri':
      requireOne(element, children, 'exist, notexist or match', report);
      checkPresenceAttributes(element, children, report);
      return;
    default:
  }
}

function requireRule(element: XmlElement, report: ErrorList): void {
  // An unknown child element may be a misspelt rule and has already been reported. Report a missing rule only if there
  // is no such child.
  const others: readonly string[] = ['else', 'equal'];
  const hasCandidate = element.children.some(
    ({ name }) => isRuleName(name) || (!others.includes(name) && grammarOf(name) === undefined),
  );
  if (hasCandidate) return;
  const text = `<${element.name}> has no condition; expected at least one rule in it`;
  report.add(element.offset, element.name, text);
}

function rejectSecond(children: readonly XmlElement[], name: string, report: ErrorList): void {
  const [, second] = children.filter((child) => child.name === name);
  if (second !== undefined) {
    report.add(second.offset, name, `<${name}> appears twice; expected at most one`);
  }
}

function rejectElseBeforeRule(children: readonly XmlElement[], report: ErrorList): void {
  const at = children.findIndex(({ name }) => name === 'else');
  const later = at === -1 ? undefined : children.slice(at).find(({ name }) => isRuleName(name));
  if (later !== undefined) {
    const text = `<${later.name}> follows <else>; expected <else> as the last element of <if>`;
    report.add(later.offset, later.name, text);
  }
}

function checkEqual(element: XmlElement, children: readonly XmlElement[], report: ErrorList): void {
  const equals = children.filter(({ name }) => name === 'equal');
  if (equals.length === 0) {
    const text = '<session-case> has no <equal>; expected <equal> as its first element';
    report.add(element.offset, element.name, text);
  } else if (children[0]?.name !== 'equal') {
    const text = '<equal> is misplaced; expected it as the first element of <session-case>';
    report.add(equals[0]!.offset, 'equal', text);
  }
  rejectSecond(children, 'equal', report);
}

function requireOne(
  element: XmlElement,
  children: readonly XmlElement[],
  expected: string,
  report: ErrorList,
): void {
  const { name, offset } = element;
  if (element.children.length === 0) {
    report.add(offset, name, `<${name}> has no condition; expected ${expected}`);
  } else if (children.length > 1) {
    const second = children[1]!;
    const text = `<${name}> has more than one condition; expected one of ${expected}`;
    report.add(second.offset, second.name, text);
  }
}

const matchEveryUri = '; to use every URI, write <match>.</match> instead';

/**
 * Checks that an element with an `exist` or `notexist` child has the attribute `return`, and `parameter` as well if it
 * is a `request-uri`. With a `match` child, these attributes are optional.
 */
function checkPresenceAttributes(
  element: XmlElement,
  children: readonly XmlElement[],
  report: ErrorList,
): void {
  const [condition] = children;
  if (condition === undefined || condition.name === 'match') return;
  const names = element.name === 'request-uri' ? ['parameter', 'return'] : ['return'];
  for (const required of names) {
    if (element.attributes.some(({ name }) => name === required)) continue;
    const text = `<${element.name}>: attribute "${required}" is missing; <${condition.name}> requires it`;
    const remedy = required === 'parameter' && condition.name === 'exist' ? matchEveryUri : '';
    report.add(element.offset, element.name, text + remedy);
  }
}

function rejectSecondSections(children: readonly XmlElement[], report: ErrorList): void {
  for (const name of sectionNames) rejectSecond(children, name, report);
}
