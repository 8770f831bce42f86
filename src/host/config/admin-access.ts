import { z } from 'zod';
import { formatHostPort } from '../../base/network.ts';
import { isWildcard } from './address.ts';
import { resolverOf } from './env-file.ts';
import { machine, readConfigText } from './config-text.ts';
import { valueError, type ConfigError, type Problem } from './problem.ts';
import type { JsonSchema } from './json-schema.ts';
import { configLimits } from './limits.ts';
import type { ConfigWorld } from './resolve.ts';
import { admin } from './sections/admin.ts';
import { ExpandedValues } from './value-forms.ts';
import { YamlSource } from './yaml-source.ts';

/*
 * Reads only the `admin` section of a configuration file, for commands that connect to the running peer. The other
 * sections are not validated: `sailring reload` must reach the peer although they have errors, and they may refer to
 * secrets and environment variables that only the service has.
 */

export type AdminAccess =
  | {
      readonly ok: true;
      /** The `host:port` at which a command on the peer's host reaches the admin server. */
      readonly address: string;
      readonly token: string | undefined;
      /** The reason why the configured token could not be read. */
      readonly tokenProblem: Problem | undefined;
    }
  | { readonly ok: false; readonly problem: Problem };

export function loadAdminAccess(
  path: string,
  world: ConfigWorld = machine,
  needsPort = true,
): AdminAccess {
  const read = readConfigText(path, world);
  return read.ok ? parseAdminAccess(read.text, path, world, needsPort) : read;
}

/**
 * @param path the name shown in errors; relative paths start at its folder
 * @param needsPort whether a section without a fixed port is an error
 */
export function parseAdminAccess(
  text: string,
  path: string,
  world: ConfigWorld = machine,
  needsPort = true,
): AdminAccess {
  const source = readableSource(text, path);
  const broken = syntaxProblem(source, text);
  if (broken !== undefined) return { ok: false, problem: broken };
  const content = source.content();
  if (!content.ok) return content;
  const { listen, token } = (content.value as { admin?: RawSection | null }).admin ?? {};
  const resolver = resolverOf(content.value, path, world);
  // An unreadable `envFile` matters only if the section needs one of its variables, which is then reported as unset.
  resolver.errors.length = 0;
  const schema = z.toJSONSchema(z.object({ admin }), { io: 'input' }) as JsonSchema;
  const values = new ExpandedValues({ admin: { listen } }, source, resolver.world.env, schema);
  const parsed = admin.safeParse({
    ...(values.content as { admin: object }).admin,
    ...(token === undefined ? {} : { token }),
  });
  if (values.errors.length > 0 || !parsed.success || lacksPort(parsed.data.listen, needsPort)) {
    return { ok: false, problem: sectionProblem(source, values.errors) };
  }
  const { listen: bound, token: secret } = parsed.data;
  return {
    ok: true,
    address: formatHostPort(localAddress(bound.address), bound.port),
    token:
      secret === undefined ? undefined : resolver.secret(['admin', 'token'], secret)?.toString(),
    tokenProblem: source.problems(resolver.errors)[0],
  };
}

function lacksPort({ port }: { readonly port: number }, needsPort: boolean): boolean {
  return needsPort && port === 0;
}

function syntaxProblem(source: YamlSource, text: string): Problem | undefined {
  // Keys that are indented with no-break spaces leave the section empty, and its defaults may name another peer.
  const isMisindented = /^admin:.*\n[^\P{Zs} ]/mu.test(text);
  return source.yamlProblems()[0] ?? (isMisindented ? source.pastedCause() : undefined);
}

function sectionProblem(source: YamlSource, errors: readonly ConfigError[]): Problem {
  const unusable = valueError(
    ['admin'],
    'the admin section is invalid or has no fixed port',
    'run "sailring check" on this file, or pass --admin',
  );
  const problems = source.problems([errors[0] ?? unusable]);
  return source.pastedIn(problems)[0] ?? problems[0]!;
}

/** Returns the whole file, or its `admin` section alone if a syntax error elsewhere would keep `sailring status` from naming it. */
function readableSource(text: string, path: string): YamlSource {
  const parse = (yaml: string): YamlSource =>
    new YamlSource(yaml, path, 'typed', configLimits.yamlTokensMax);
  const whole = parse(text);
  if (whole.yamlProblems().length === 0) return whole;
  const section = /^admin:.*(?:\r?\n(?:[\p{Zs}\t#}].*)?$)*/mu.exec(text);
  // Without such a section, the defaults apply only if the file cannot have one in another form.
  if (section === null) return /^[^#]*\badmin["']?\s*:/mu.test(text) ? whole : parse('admin: {}');
  const alone = parse(text.slice(0, section.index).replaceAll(/[^\n]/gu, '') + section[0]);
  return alone.yamlProblems().length === 0 ? alone : whole;
}

interface RawSection {
  readonly listen?: unknown;
  readonly token?: unknown;
}

/** A client cannot connect to a wildcard address on every system, so it uses the loopback address of that family. */
function localAddress(address: string): string {
  if (!isWildcard(address)) return address;
  return address.includes(':') ? '::1' : '127.0.0.1';
}
