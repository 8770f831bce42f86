/**
 * Runs the top-level code of a module in a child process of `sailring check`, and writes the outcome to descriptor 3:
 * `loaded`, or the reason why the import has not finished. The child gets this function as text, so the function must
 * not refer to anything outside itself.
 *
 * Node's permission model denies writes, child processes and native add-ons. In Node 24 it does not cover the network,
 * signals and SQLite, so their first use ends the process here. This prevents accidents, and is no defence against
 * hostile code.
 *
 * @param load imports the module; the compiler would rewrite an `import()` here into a call of its own helper
 */
export async function confinedImport(
  load: () => Promise<{ createApplication: unknown }>,
): Promise<void> {
  const { writeSync } = process.getBuiltinModule('node:fs');
  const net = process.getBuiltinModule('node:net');
  const dns = process.getBuiltinModule('node:dns');
  const exit = process.exit.bind(process);
  const end = (outcome: string): never => {
    writeSync(3, outcome);
    process.removeAllListeners('exit');
    return exit(0);
  };
  const deny = (owner: object, names: RegExp, action: string): void => {
    // An arrow function could not replace a constructor.
    function denied(): never {
      return end(`${action}, which the check does not allow`);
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
  process.getBuiltinModule('node:module').syncBuiltinESMExports();
  // A peer survives the uncaught errors of a module too.
  process.on('uncaughtException', () => undefined);
  try {
    const { createApplication } = await load();
    end(
      typeof createApplication === 'function'
        ? 'loaded'
        : 'exports a createApplication that is not a function',
    );
  } catch (error) {
    const { code } = Object(error) as { code?: unknown };
    end(
      code === 'ERR_ACCESS_DENIED' || code === 'ERR_DLOPEN_DISABLED'
        ? 'writes a file, or starts a program, a thread or an add-on, which the check does not allow'
        : `fails with ${String(error).split('\n')[0]!}`,
    );
  }
}
