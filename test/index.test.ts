import assert from 'node:assert/strict';
import { dirname, join, relative } from 'node:path';
import { describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';
import ts from 'typescript';

const index = fileURLToPath(new URL('../src/index.ts', import.meta.url));
const testing = fileURLToPath(new URL('../src/testing/interface.ts', import.meta.url));
const audio = fileURLToPath(new URL('../src/audio/interface.ts', import.meta.url));
const sourceFolder = dirname(index);

// The types of Node and of the language are left out, because only our own declarations matter here.
const program = ts.createProgram([index, testing, audio], {
  module: ts.ModuleKind.NodeNext,
  allowImportingTsExtensions: true,
  noEmit: true,
  noLib: true,
  types: [],
});
const checker = program.getTypeChecker();

function resolved(symbol: ts.Symbol): ts.Symbol {
  return symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;
}

function exportsOf(file: string): ts.Symbol[] {
  const module = checker.getSymbolAtLocation(program.getSourceFile(file)!)!;
  return checker.getExportsOfModule(module).map(resolved);
}

/** Returns the given types and all named types that their declarations refer to, at any depth. */
function reachableFrom(roots: readonly ts.Symbol[]): Set<ts.Symbol> {
  const namedType = ts.SymbolFlags.Interface | ts.SymbolFlags.TypeAlias | ts.SymbolFlags.Class;
  const reached = new Set(roots);
  const visit = (node: ts.Node): void => {
    const symbol = ts.isIdentifier(node) ? checker.getSymbolAtLocation(node) : undefined;
    const type = symbol && resolved(symbol);
    if (type?.declarations !== undefined && type.flags & namedType) reached.add(type);
    ts.forEachChild(node, visit);
  };
  // The iteration also visits the types that are added while it runs.
  for (const type of reached) type.declarations?.forEach(visit);
  return reached;
}

function missingTypes(entry: string, exported: readonly ts.Symbol[]): string[] {
  return [...reachableFrom(exportsOf(entry))]
    .filter((type) => !exported.includes(type))
    .map(({ name, declarations }) => {
      const file = relative(sourceFolder, declarations![0]!.getSourceFile().fileName);
      return `${name} (${file})`;
    });
}

describe('the types of the package', () => {
  it('include every type that the module and plug-in interfaces refer to', () => {
    assert.deepEqual(missingTypes(index, exportsOf(index)), []);
  });

  it('include every type that sailring/audio and sailring/testing refer to', () => {
    const exported = [index, audio, testing].flatMap(exportsOf);
    assert.deepEqual(
      [audio, testing].flatMap((entry) => missingTypes(entry, exported)),
      [],
    );
  });

  it('are followed through several levels by this test', () => {
    const root = exportsOf(index).filter(({ name }) => name === 'CreateApplication');
    assert.ok([...reachableFrom(root)].some(({ name }) => name === 'Dialog'));
  });
});

describe('the types of the package under `strict`', () => {
  const imports = `
    import type { Address, Dialog, DialogEnd, EmbeddedApplication, EmbeddedHttpRequest, EmbeddedSipRequest } from './index.ts';
    import type { Call, Cluster, Phone } from './testing/interface.ts';
    declare const application: EmbeddedApplication;`;
  const programs: Record<string, string> = {
    'let a module read the members of a request without a check': `
      interface Logged extends EmbeddedSipRequest { readonly log: string }
      async function read(sip: Logged, { isWebSocket }: EmbeddedHttpRequest, dialog: Dialog) {
        const values: [boolean, Address, string, string[], string | undefined] = [isWebSocket, sip.from, dialog.callId,
          sip.addresses('Contact').map(({ uri }) => uri), await sip.authenticate({ realm: '', password: (user) => user })];
        // @ts-expect-error
        sip.source.address;
        // @ts-expect-error
        const wrong: number = sip.to.user;
      }
      async function test(cluster: Cluster, phone: Phone, call: Call) {
        cluster.drain('');
        phone.unplug();
        phone.whenRequested = ({ requestUri }) => ({ status: requestUri.length });
        const values: [string, number] = [(await call.send({ method: '' })).reason, call.responses.length];
      }`,
    'accept a Hono application': `
      import { Hono } from 'hono';
      import type { CreateApplication, FetchBindings } from './index.ts';
      const create: CreateApplication = (context) => ({
        fetch: new Hono<{ Bindings: FetchBindings }>().get('/', (c) => context.fetch('', c.req.raw, { session: c.env.session })).fetch,
        alarm: (session, name) => session.setAlarm(name, session.webSockets.length),
      });
      const whole: EmbeddedApplication = new Hono();`,
    'let a wrapper call `ended` with one argument, and a handler rely on two': `
      const wrapper: EmbeddedApplication = { ended: (dialog) => application.ended?.(dialog) };
      const inferred: EmbeddedApplication = { ended: (dialog, end) => application.ended?.(dialog, { ...end, cause: end.cause }) };
      const declared: EmbeddedApplication = { ended(dialog: Dialog, end: DialogEnd) {} };`,
  };

  function errorsOf(text: string): string[] {
    const file = join(sourceFolder, 'user.ts');
    const options = {
      strict: true,
      target: ts.ScriptTarget.ES2024,
      module: ts.ModuleKind.NodeNext,
      allowImportingTsExtensions: true,
      noEmit: true,
      types: [],
    };
    const host = ts.createCompilerHost(options);
    host.readFile = (name) => (name === file ? imports + text : ts.sys.readFile(name));
    const user = ts.createProgram([file], options, host);
    return user
      .getSemanticDiagnostics(user.getSourceFile(file))
      .map(({ messageText }) => ts.flattenDiagnosticMessageText(messageText, ' '));
  }

  for (const [name, text] of Object.entries(programs)) {
    it(name, () => assert.deepEqual(errorsOf(text), []));
  }
});
