import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import ts from 'typescript';
import { demand } from '../facts.ts';
import { branchesOf, typeEntries } from './tree.ts';

/*
 * Describes the exported types. In a subject, `.name` is a member, `(1)` the first parameter, `()` the result, and `<1>`
 * the first type argument or tuple item. A named type is described once, under its own name.
 *
 * Users may construct any of these types and call any of these functions, if only in a stub or a wrapper. Every required
 * member and every required argument is therefore a demand.
 */

const { SymbolFlags, TypeFlags } = ts;

/** Returns the entry points of the package, and the types that they export or refer to. */
export function typeFacts(tree: string, program: ts.Program): string[] {
  const manifest = readFileSync(join(tree, 'package.json'), 'utf8');
  const { exports = {} } = JSON.parse(manifest) as { exports?: object };
  const checker = program.getTypeChecker();
  const walk = new TypeWalk(checker, join(tree, 'src'));
  const exported = Object.entries(typeEntries).flatMap(([entry, file]) => {
    const source = program.getSourceFile(join(tree, file));
    const symbols = source && checker.getExportsOfModule(checker.getSymbolAtLocation(source)!);
    return (symbols ?? []).map((symbol) => {
      walk.named.add(symbol.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol);
      return `type ${symbol.name}: is exported by ${entry}`;
    });
  });
  const entries = Object.keys(exports).map((path) => `package: exports ${path}`);
  return [...entries, ...exported, ...walk.facts()];
}

class TypeWalk {
  /** The named types that are to be described. The walk adds those that it meets. */
  readonly named = new Set<ts.Symbol>();
  readonly #checker: ts.TypeChecker;
  readonly #sourceFolder: string;

  constructor(checker: ts.TypeChecker, sourceFolder: string) {
    this.#checker = checker;
    this.#sourceFolder = sourceFolder;
  }

  *facts(): Generator<string> {
    for (const symbol of this.named) {
      const type =
        symbol.flags & SymbolFlags.Type
          ? this.#checker.getDeclaredTypeOfSymbol(symbol)
          : this.#checker.getTypeOfSymbol(symbol);
      yield* this.#value(`type ${symbol.name}`, type, symbol);
    }
  }

  /** @param own the named type that is being described, whose members are listed although it has a name */
  *#value(subject: string, type: ts.Type, own?: ts.Symbol): Generator<string> {
    const checker = this.#checker;
    for (const branch of branchesOf(type)) {
      if (!(branch.flags & TypeFlags.StructuredType)) {
        const isBoolean = branch.flags & TypeFlags.BooleanLiteral;
        yield `${subject}: may be ${isBoolean ? 'boolean' : checker.typeToString(branch)}`;
        continue;
      }
      // `string & {}` only keeps an editor's suggestions, and the names of a string's symbol members are not stable.
      if (branch.isIntersection() && branch.types.some(({ flags }) => flags & TypeFlags.String)) {
        yield `${subject}: may be string`;
        continue;
      }
      const names = this.#namesOf(branch).filter((symbol) => symbol !== own);
      for (const { name } of names) yield `${subject}: may be ${name}`;
      const isNamed = names.length > 0 && !branch.isIntersection() && own === undefined;
      const signatures = branch.getCallSignatures();
      if (isNamed || checker.isTupleType(branch)) yield* this.#typeArguments(subject, branch);
      else if (signatures.length > 0) yield* this.#function(subject, signatures);
      else yield* this.#object(subject, branch);
    }
  }

  /** Returns the names under which a type can be used: its own, and those of the types that it extends. */
  #namesOf(type: ts.Type): ts.Symbol[] {
    const isOurs = (symbol: ts.Symbol | undefined): boolean =>
      symbol?.declarations?.[0]?.getSourceFile().fileName.startsWith(this.#sourceFolder) === true;
    const symbol = isOurs(type.aliasSymbol) ? type.aliasSymbol : type.getSymbol();
    // The members of a foreign class, such as Response, are not ours to keep, and may refer to that class again.
    const kinds =
      SymbolFlags.Interface | SymbolFlags.TypeAlias | (isOurs(symbol) ? 0 : SymbolFlags.Class);
    const own = symbol && symbol.flags & kinds ? [symbol] : [];
    for (const name of own.filter(isOurs)) this.named.add(name);
    const bases = type.isIntersection() ? type.types : isOurs(symbol) ? type.getBaseTypes() : [];
    return [...own, ...(bases ?? []).flatMap((base) => this.#namesOf(base))];
  }

  *#typeArguments(subject: string, type: ts.Type): Generator<string> {
    // The argument of Uint8Array is a default that depends on the version of TypeScript.
    if (type.getSymbol()?.name === 'Uint8Array') return;
    for (const [at, item] of this.#checker.getTypeArguments(type as ts.TypeReference).entries()) {
      if (!item.isTypeParameter()) yield* this.#value(`${subject}<${at + 1}>`, item);
    }
  }

  /** Describes a member or a parameter. */
  *#part(subject: string, type: ts.Type): Generator<string> {
    const absent = TypeFlags.Undefined | TypeFlags.Null;
    if (!branchesOf(type).some(({ flags }) => flags & absent)) yield `${subject}: is always there`;
    yield* this.#value(subject, type);
  }

  *#object(subject: string, type: ts.Type): Generator<string> {
    const offer = `${subject}: may be object`;
    yield offer;
    for (const member of type.getProperties()) {
      if (!(member.flags & SymbolFlags.Optional)) yield demand(offer, `member ${member.name}`);
      yield* this.#part(`${subject}.${member.name}`, this.#checker.getTypeOfSymbol(member));
    }
  }

  *#function(subject: string, overloads: readonly ts.Signature[]): Generator<string> {
    const checker = this.#checker;
    const offer = `${subject}: may be function`;
    const isRequired = ({ valueDeclaration }: ts.Symbol): boolean => {
      const parameter = valueDeclaration as ts.ParameterDeclaration;
      return !checker.isOptionalParameter(parameter) && !ts.isRestParameter(parameter);
    };
    const required = Math.min(...overloads.map((it) => it.parameters.filter(isRequired).length));
    yield offer;
    if (required > 0) yield demand(offer, `at least ${required} arguments`);
    for (const signature of overloads) {
      // A rest parameter with a tuple type declares one parameter for each item.
      const positions = signature.parameters.flatMap((parameter) => {
        const type = checker.getTypeOfSymbol(parameter);
        const isSpread = !isRequired(parameter) && checker.isTupleType(type);
        return isSpread ? checker.getTypeArguments(type as ts.TypeReference) : type;
      });
      for (const at of positions.keys())
        yield* this.#part(`${subject}(${at + 1})`, signature.getTypeParameterAtPosition(at));
      yield* this.#value(`${subject}()`, signature.getReturnType());
    }
  }
}
