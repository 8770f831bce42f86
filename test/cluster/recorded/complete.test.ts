import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import ts from 'typescript';
import { notifications, queries } from './messages.ts';
import { requests } from './requests.ts';
import { changes } from './state.ts';
import { rareValues, tables } from './tables.ts';
import { announcements } from './tags.ts';

/*
 * Compares the recordings with the types that declare them, in both directions. A new kind, member or variant fails
 * until it has a recording. A recorded member that the types have lost fails too, which protects the JSON requests,
 * because their member names are their wire format.
 */

/**
 * With `each value`, every word of a union, both booleans and the absence of an optional member need a recording. With
 * `each member`, one value of a member is enough.
 */
type Coverage = 'each value' | 'each member';

/** The peer that collects a trace adds the pool to the hops that it has received. */
const neverSent = ['requests.GET /trace[].reply.hops[].pool'];

/** The previous release sends these members, but does not read them. The recordings keep them to show that they do no harm. */
const noLongerSent = [
  'requests.POST /sessions[].content.keeps[].deaths',
  'requests.POST /report[].reply.notices',
  'requests.POST /report[].reply.oldestCalls',
];

const recordings = [
  ['messages.ts', 'notifications', notifications, 'each value'],
  ['messages.ts', 'queries', queries, 'each value'],
  ['tags.ts', 'announcements', announcements, 'each value'],
  ['state.ts', 'changes', changes, 'each member'],
  ['requests.ts', 'requests', requests, 'each member'],
] as const;

const sources = globSync(join(import.meta.dirname, '../../../src/**/*.ts')).map((file) => ({
  file,
  text: readFileSync(file, 'utf8'),
}));
const tableFiles = sources.filter(({ text }) => /\.define[<(]/u.test(text)).map(({ file }) => file);
/** Each status check adds its own members to the type of a peer's report. */
const checkFiles = sources.map(({ file }) => file).filter((it) => it.includes('/status/checks/'));

const program = ts.createProgram(
  [...recordings.map(([file]) => join(import.meta.dirname, file)), ...tableFiles, ...checkFiles],
  { strict: true, module: ts.ModuleKind.NodeNext, lib: ['lib.es2025.d.ts'], types: [] },
);
const checker = program.getTypeChecker();

function declaredType(file: string, name: string): ts.Type {
  const source = program.getSourceFile(join(import.meta.dirname, file))!;
  const module = checker.getSymbolAtLocation(source)!;
  return checker.getTypeOfSymbol(checker.tryGetMemberInModuleExports(name, module)!);
}

/** Returns the name and the type of the values of each table that a part of the source defines. */
function tablesIn(node: ts.Node): [string, ts.Type][] {
  if (!ts.isCallExpression(node) || !node.expression.getText().endsWith('tables.define'))
    return node.getChildren().flatMap(tablesIn);
  const { properties } = node.arguments[0] as ts.ObjectLiteralExpression;
  const member = properties.find(({ name }) => name?.getText() === 'name')!;
  const names = checker.getTypeAtLocation(
    ts.isPropertyAssignment(member) ? member.initializer : member,
  );
  const values = checker.getTypeFromTypeNode(node.typeArguments![0]!);
  return branchesOf(names).map((name) => [(name as ts.StringLiteralType).value, values]);
}

/** A branded string, such as a `KeyDigest`, is a plain string on the wire. */
const unbranded = (type: ts.Type): ts.Type =>
  (type.isIntersection() ? type.types : []).find(({ flags }) => flags & ts.TypeFlags.String) ??
  type;

const branchesOf = (type: ts.Type): ts.Type[] =>
  (type.isUnion() ? type.types : [type]).map(unbranded);

const isStructure = (type: ts.Type): boolean => (type.flags & ts.TypeFlags.StructuredType) !== 0;

/** Whether a value belongs to one branch of a union. */
function fits(value: unknown, type: ts.Type): boolean {
  if (type.flags & ts.TypeFlags.Unknown) return true;
  if (!isStructure(type)) {
    const kind = value === null ? 'null' : typeof value;
    return [kind, JSON.stringify(value)].includes(checker.typeToString(type));
  }
  if (typeof value !== 'object' || value === null) return false;
  if (checker.isArrayLikeType(type)) return Array.isArray(value);
  return type.getProperties().every((member) => {
    const inner = (value as Record<string, unknown>)[member.name];
    const branches = branchesOf(checker.getTypeOfSymbol(member));
    // A mismatch further down is left to `mismatches`, which can name its path.
    return branches.some((it) => (isStructure(it) && inner !== undefined) || fits(inner, it));
  });
}

/** Returns the members or items of values of one type, each with its path and its own type. */
function partsOf(type: ts.Type, values: readonly unknown[]): [string, ts.Type, unknown[]][] {
  const at = (key: string | number): unknown[] =>
    values.map((value) => (value as Record<string, unknown>)[key]);
  if (checker.isArrayLikeType(type)) {
    const items = checker.getTypeArguments(type as ts.TypeReference);
    if (checker.isTupleType(type)) return items.map((item, n) => [`[${n}]`, item, at(n)]);
    return [['[]', items[0]!, values.flat()]];
  }
  const names = type.getProperties().map(({ name }) => name);
  return [...new Set([...names, ...values.flatMap((it) => Object.keys(it as object))])].map(
    (name) => {
      const member = type.getProperty(name);
      const declared = member ? checker.getTypeOfSymbol(member) : type.getStringIndexType();
      const found = member ? at(name) : at(name).filter((value) => value !== undefined);
      return [`.${name}`, declared ?? checker.getNeverType(), found];
    },
  );
}

function mismatches(
  path: string,
  type: ts.Type,
  values: readonly unknown[],
  coverage: Coverage,
): string[] {
  if (noLongerSent.includes(path)) return [];
  const branches = branchesOf(type);
  const misfits = values
    .filter((value) => !branches.some((branch) => fits(value, branch)))
    .map((value) => `${path}: ${checker.typeToString(type)} rejects ${JSON.stringify(value)}`);
  const below = branches.flatMap((branch) => {
    const own = values.filter((value) => fits(value, branch));
    if (own.length > 0) {
      const parts = isStructure(branch) ? partsOf(branch, own) : [];
      return parts.flatMap(([step, ...part]) => mismatches(path + step, ...part, coverage));
    }
    const hasValue = neverSent.includes(path) || values.some((value) => value !== undefined);
    if (coverage === 'each member' && hasValue && !isStructure(branch)) return [];
    return [`${path}: ${checker.typeToString(branch)} has no recording`];
  });
  return [...misfits, ...below];
}

describe('The recordings of what peers send each other', () => {
  for (const [file, name, recorded, coverage] of recordings) {
    it(`cover the types of all ${name}, and still fit them`, () => {
      assert.deepEqual(mismatches(name, declaredType(file, name), [recorded], coverage), []);
    });
  }

  it('cover the values of all shared tables, and still fit their types', () => {
    const defined = tableFiles.flatMap((file) => tablesIn(program.getSourceFile(file)!));
    assert.deepEqual(defined.map(([name]) => name).sort(), Object.keys(tables).sort());
    const found = defined.flatMap(([name, type]) => {
      const values = [
        ...tables[name]!.entries.map(({ value }) => value),
        ...(rareValues[name] ?? []),
      ];
      return mismatches(name, type, values, 'each member');
    });
    assert.deepEqual(found, []);
  });

  it('name every JSON request in the source', () => {
    const declared = sources
      .flatMap(({ text }) => [...text.matchAll(/new PeerRequest\b[^(]*\(\s*'(\w+)',\s*'(.+?)'/gu)])
      .map(([, method, path]) => `${method} ${path}`);
    assert.deepEqual(declared.sort(), Object.keys(requests).sort());
  });
});
