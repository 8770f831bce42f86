/** A module that records the functions of Node when it is first imported, and responds with the names of those that have changed. */
import { builtinModules } from 'node:module';

type Member = readonly [value: unknown, get: unknown, set: unknown];

/** These modules print a warning or change the process when they are loaded. */
const skippedModules = /^(?:_|node:|(?:constants|domain|punycode|repl|sys|wasi)$)/u;

/** Adds the functions and accessors of an object, and of its prototype if it is a class. */
function addMembers(members: Map<string, Member>, prefix: string, owner: unknown): void {
  if (Object(owner) !== owner) return;
  for (const key of Reflect.ownKeys(owner as object)) {
    const descriptor = Object.getOwnPropertyDescriptor(owner, key) as Record<string, unknown>;
    const { value, get, set } = descriptor;
    if (key === 'prototype') addMembers(members, `${prefix}prototype.`, value);
    else if (typeof (value ?? get) === 'function')
      members.set(prefix + String(key), [value, get, set]);
  }
}

function listMembers(): Map<string, Member> {
  const members = new Map<string, Member>();
  for (const name of Object.getOwnPropertyNames(globalThis)) {
    // Reading `localStorage` prints a warning, and the other two are the global object itself.
    if (['localStorage', 'global', 'globalThis'].includes(name)) continue;
    const value: unknown = Reflect.get(globalThis, name);
    members.set(name, [value, undefined, undefined]);
    addMembers(members, `${name}.`, value);
  }
  for (const name of builtinModules.filter((each) => !skippedModules.test(each))) {
    const exported = process.getBuiltinModule(name)!;
    addMembers(members, `${name}.`, exported);
    for (const [key, { value }] of Object.entries(Object.getOwnPropertyDescriptors(exported)))
      if (typeof value === 'function' && !(key in globalThis))
        addMembers(members, `${name}.${key}.`, value);
  }
  return members;
}

// Node replaces the accessors of lazily loaded members when they are first read.
Reflect.get(process, 'allowedNodeEnvironmentFlags');
listMembers();
const original = listMembers();

function listReplaced(): string[] {
  const current = listMembers();
  const isReplaced = ([name, member]: [string, Member]): boolean =>
    member.some((part, at) => !Object.is(part, current.get(name)?.[at]));
  return [...original].filter(isReplaced).map(([name]) => name);
}

export const createApplication = () => ({ fetch: () => Response.json(listReplaced()) });
