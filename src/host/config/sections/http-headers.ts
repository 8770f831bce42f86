import { z } from 'zod';
import { headerVariables, variablesIn, type HeaderValue } from '../../../base/header-template.ts';
import { withoutUrlSecrets } from '../../../base/secret-text.ts';
import { upToColon, valueError, type ConfigError, type KeyPath } from '../problem.ts';
import { literal, type Parsed } from '../values.ts';

export const headerTexts = z.exactOptional(z.record(z.string(), z.string()));

const headerValues = z.exactOptional(
  z.record(
    z.string(),
    z.union([
      z.string().meta({ holds: 'header-text' }),
      z.strictObject({ template: z.string().meta({ holds: 'header-template' }) }),
    ]),
  ),
);

export const headerChanges = z.strictObject({
  set: headerValues.describe(
    'Headers to set, replacing all headers of the same name. Write `{ template: $remote_addr }` for a value with variables.',
  ),
  add: headerValues.describe('Headers to add, keeping existing headers of the same name.'),
  remove: z
    .exactOptional(z.array(literal(z.string())).max(64))
    .describe('Names of the headers to remove, without wildcards. Case is ignored.'),
});

export type HeaderChangesConfig = Parsed<typeof headerChanges>;

interface HeaderRules {
  readonly requestHeaders?: HeaderChangesConfig;
  readonly responseHeaders?: HeaderChangesConfig;
  readonly locations?: Readonly<Record<string, string>>;
}

/** The hop-by-hop and framing headers, which the peer writes itself for each connection (RFC 9110 section 7.6.1). */
const hopByHopHeaders: ReadonlySet<string> = new Set([
  'connection',
  'content-length',
  'http2-settings',
  'keep-alive',
  'proxy-bekey',
  'proxy-beroute',
  'proxy-connection',
  'proxy-keep',
  'te',
  'trailer',
  'transfer-encoding',
  'upgrade',
]);

/** Checks the header and `Location` rewriting rules of an HTTP listener or a context root. */
export function headerErrors(listener: HeaderRules, path: KeyPath): ConfigError[] {
  const { requestHeaders = {}, responseHeaders = {}, locations = {} } = listener;
  return [
    ...changeErrors(requestHeaders, [...path, 'requestHeaders']),
    ...hostErrors(requestHeaders, [...path, 'requestHeaders']),
    ...changeErrors(responseHeaders, [...path, 'responseHeaders']),
    ...Object.entries(locations).flatMap((pair) => locationErrors(pair, [...path, 'locations'])),
  ];
}

function changeErrors(
  { set = {}, add = {}, remove = [] }: HeaderChangesConfig,
  path: KeyPath,
): ConfigError[] {
  return [
    ...textErrors(set, [...path, 'set']),
    ...textErrors(add, [...path, 'add']),
    ...remove.flatMap((name, at) => nameErrors(name, [...path, 'remove', at], 'value')),
  ];
}

function textErrors(texts: Readonly<Record<string, HeaderValue>>, path: KeyPath): ConfigError[] {
  return Object.entries(texts).flatMap(([name, text]) => [
    ...nameErrors(name, [...path, name], 'key'),
    ...(typeof text === 'string' ? [] : templateErrors(text.template, [...path, name, 'template'])),
    ...(/[\0-\x08\n-\x1f\x7f]/u.test(typeof text === 'string' ? text : text.template)
      ? [
          valueError(
            [...path, name],
            `the value of ${name} has a line break or another control character`,
            'write it on one line',
          ),
        ]
      : []),
  ]);
}

function templateErrors(template: string, path: KeyPath): ConfigError[] {
  const unknown = variablesIn(template).find((name) => !headerVariables.some((it) => it === name));
  if (unknown === undefined) return [];
  const remedy = `use $${headerVariables.join(', $')}, or $$ for a dollar sign; the peer sets X-Forwarded-For, -Proto, -Host and -Port itself`;
  return [
    valueError(
      path,
      unknown === ''
        ? 'the template has a $ without a name, or a ${ without its }'
        : `the template has the unknown variable $${unknown}`,
      remedy,
    ),
  ];
}

function nameErrors(name: string, path: KeyPath, at: ConfigError['at']): ConfigError[] {
  if (!/^[!#$%&'*+.^_`|~0-9A-Za-z-]+$/u.test(name))
    return [
      {
        path,
        at,
        message: `"${upToColon(name)}" is not a valid header name`,
        remedy: 'write only the name, without a colon or a value',
      },
    ];
  if (!hopByHopHeaders.has(name.toLowerCase())) return [];
  const message = `${name} cannot be changed, because the peer sets it for each connection`;
  return [{ path, at, message, remedy: 'remove it' }];
}

/** Rejects rules that add or remove Host, because a request has exactly one (RFC 9112 section 3.2). */
function hostErrors({ add = {}, remove = [] }: HeaderChangesConfig, path: KeyPath): ConfigError[] {
  const isHost = (name: string): boolean => name.toLowerCase() === 'host';
  const message = 'Host cannot be added or removed, because a request must have exactly one';
  const remedy = 'use `set` to change it';
  const added = Object.keys(add).filter(isHost);
  const removed = remove.flatMap((name, at) => (isHost(name) ? [at] : []));
  return [
    ...added.map((name): ConfigError => ({
      path: [...path, 'add', name],
      at: 'key',
      message,
      remedy,
    })),
    ...removed.map((at) => valueError([...path, 'remove', at], message, remedy)),
  ];
}

function locationErrors([from, to]: readonly [string, string], path: KeyPath): ConfigError[] {
  const remedy = 'write for example http://app.internal:8080/ or /shop/';
  const message = (text: string): string =>
    `"${withoutUrlSecrets(text)}" is not a URL prefix or a path prefix`;
  const errors: ConfigError[] = [];
  if (!isUrlPrefix(from))
    errors.push({ path: [...path, from], at: 'key', message: message(from), remedy });
  if (!isUrlPrefix(to)) errors.push(valueError([...path, from], message(to), remedy));
  return errors;
}

function isUrlPrefix(text: string): boolean {
  return /^(?:https?:\/\/[^/?#]|\/)[\x21-\x7e]*$/u.test(text);
}
