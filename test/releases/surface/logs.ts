import ts from 'typescript';
import { branchesOf } from './tree.ts';

/*
 * Finds the members of log lines in the source, because no run reaches all lines. The text of a message may be reworded,
 * so the members of the peer's log are recorded as one set and not for each message.
 */

type Member = readonly [name: string, type: ts.Type];

const levelMethod = /\blog\w*(?:\.(?:trace|debug|info|warn|error|fatal)|\[\w+\])$/iu;

/** Returns the members of the peer's log, the access log and the call records. */
export function logFacts(program: ts.Program): string[] {
  const checker = program.getTypeChecker();
  const facts: string[] = [];
  const visit = (node: ts.Node): void => {
    if (ts.isCallExpression(node) && node.arguments.length > 1) {
      const members = levelMethod.test(node.expression.getText())
        ? membersOf(checker, node.arguments[0]!)
        : [];
      facts.push(...members.map(([name]) => `log some line .${name}: exists`));
    }
    const type = recordTypeOf(node);
    for (const [name, member] of type === undefined ? [] : membersOf(checker, node)) {
      const subject = `log record "${type!}" .${name}`;
      const base = checker.getBaseTypeOfLiteralType(checker.getNonNullableType(member));
      const kind = checker.typeToString(base);
      facts.push(`${subject}: exists`);
      // A union comes from a loose annotation, which the source may tighten.
      if (/^(?:string|number|boolean)$/u.test(kind)) facts.push(`${subject}: is ${kind}`);
    }
    ts.forEachChild(node, visit);
  };
  for (const file of program.getSourceFiles()) if (!file.isDeclarationFile) visit(file);
  return facts;
}

/** A line of the access log and a call record are object literals with a fixed `type` and a `time`. */
function recordTypeOf(node: ts.Node): string | undefined {
  if (!ts.isObjectLiteralExpression(node)) return undefined;
  const [type, time] = ['type', 'time'].map((name) =>
    node.properties.find((member) => member.name?.getText() === name),
  );
  if (time === undefined || type === undefined || !ts.isPropertyAssignment(type)) return undefined;
  return ts.isStringLiteral(type.initializer) ? type.initializer.text : undefined;
}

function membersOf(checker: ts.TypeChecker, value: ts.Node): Member[] {
  const declared = branchesOf(checker.getTypeAtLocation(value))
    .filter(({ flags }) => flags & ts.TypeFlags.Object)
    .flatMap((type) => type.getProperties())
    .map((member): Member => [member.name, checker.getTypeOfSymbol(member)]);
  if (!ts.isObjectLiteralExpression(value)) return declared;
  // The type of a spread call may be a plain `Record`, so its members are read from what the function returns.
  const returned = value.properties.flatMap((part) => {
    if (!ts.isSpreadAssignment(part) || !ts.isCallExpression(part.expression)) return [];
    const called = checker.getResolvedSignature(part.expression)?.declaration;
    const last = called && ts.isFunctionDeclaration(called) && called.body?.statements.at(-1);
    return last && ts.isReturnStatement(last) ? membersOf(checker, last.expression!) : [];
  });
  return [...declared, ...returned];
}
