export interface TopLevelOutcome {
  /** Why the import has not finished, as the predicate of a sentence. */
  readonly cause?: string;
  /** Whether the cause is a mistake in the code, which no host would cure. */
  readonly isDefect?: boolean;
  /** Maps the name of each export to its `typeof`, if the import has finished. */
  readonly types?: Readonly<Record<string, string>>;
  readonly hasReadVariable?: boolean;
}

/**
 * Runs the top-level code of a module in a child process of `sailring check`, and writes the outcome to descriptor 3
 * as JSON. The child gets this function as text, so the function must not refer to anything outside itself.
 *
 * Node's permission model denies writes, child processes and native add-ons. It does not cover signals and SQLite, and a
 * module could catch its denial of the network, so their first use ends the process here. This prevents accidents, and is no defence against
 * hostile code.
 *
 * @param load imports the module; the compiler would rewrite an `import()` here into a call of its own helper
 */
export async function confinedImport(load: () => Promise<object>): Promise<void> {
  const { writeSync } = process.getBuiltinModule('node:fs');
  const net = process.getBuiltinModule('node:net');
  const dns = process.getBuiltinModule('node:dns');
  const exit = process.exit.bind(process);
  const end = (outcome: TopLevelOutcome): never => {
    writeSync(3, JSON.stringify(outcome));
    process.removeAllListeners('exit');
    return exit(0);
  };
  const deny = (owner: object, names: RegExp, action: string): void => {
    // An arrow function could not replace a constructor.
    function denied(): never {
      return end({ cause: `${action}, which the check does not allow` });
    }
    for (const name of Object.getOwnPropertyNames(owner))
      if (names.test(name)) Reflect.set(owner, name, denied);
  };
  deny(net.Socket.prototype, /^connect$/u, 'opens a connection');
  deny(net.Server.prototype, /^listen$/u, 'listens on a port');
  deny(process.getBuiltinModule('node:dgram').Socket.prototype, /^bind/u, 'uses UDP');
  for (const owner of [dns, dns.promises, dns.Resolver.prototype, dns.promises.Resolver.prototype])
    deny(owner, /^(?:lookup|resolve|reverse)/u, 'queries DNS');
  deny(process.getBuiltinModule('node:sqlite'), /^Database/u, 'opens a database');
  deny(process, /^kill$/u, 'sends a signal');
  // The listeners of `exit` must not run, because one that writes a file would hide the cause.
  process.exit = (code): never =>
    end({ cause: `exits with code ${code ?? process.exitCode ?? 0}` });
  // A peer survives the uncaught errors of a module too.
  process.on('uncaughtException', () => undefined);
  // Code that has looked for a variable may take another branch on its host. Node and most packages read some too.
  const seen = { hasReadVariable: false };
  const read = (env: NodeJS.ProcessEnv, name: string): string | undefined => {
    const callers = process.getBuiltinModule('node:util').getCallSites(3, { sourceMap: false });
    seen.hasReadVariable ||= !/^node:|node_modules/u.test(callers.at(-1)?.scriptName ?? '');
    return env[name];
  };
  process.env = new Proxy(process.env, {
    set: (env, name: string, value: string): boolean => Reflect.set(env, name, value),
    get: (env, name: string): string | undefined => read(env, name),
    has: (env, name: string): boolean => read(env, name) !== undefined,
  });
  // A module may compare its own path with that of the main script.
  process.argv[1] ??= process.execPath;
  process.getBuiltinModule('node:module').syncBuiltinESMExports();
  try {
    const types = Object.entries(await load()).map(([name, it]) => [name, typeof it] as const);
    end({ types: Object.fromEntries(types), ...seen });
  } catch (error) {
    const { code } = Object(error) as { code?: unknown };
    const cause =
      code === 'ERR_ACCESS_DENIED' || code === 'ERR_DLOPEN_DISABLED'
        ? 'writes a file, or starts a program, a thread or an add-on, which the check does not allow'
        : `fails with ${String(error).split('\n')[0]!}`;
    // A library may throw a ReferenceError of its own for a missing variable.
    const isUnknownName = /^ReferenceError: \S+ is not defined/u.test(String(error));
    end({ cause, isDefect: isUnknownName && !seen.hasReadVariable });
  }
}
