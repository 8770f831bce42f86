import { dirname } from 'node:path';
import type { Config, ListenAddress } from '../../host/config/index.ts';
import { ModuleFailure } from '../../host/io/application/load-module.ts';
import { programFile } from '../../host/package.ts';
import { linkFailure } from '../module-check/trial-load.ts';
import type { ConfigSource } from '../read-config.ts';

const reasons: Readonly<Record<string, string>> = {
  EADDRINUSE: 'is in use; stop the program that uses it, or configure another port',
  EADDRNOTAVAIL: 'is not an address of this machine; configure a local address',
  EACCES: 'may not be used by this user; configure a port above 1023 or grant CAP_NET_BIND_SERVICE',
};

const reasonsWithoutFile: Readonly<Record<string, string>> = {
  EADDRINUSE:
    'is in use; stop the program that uses it, or choose other ports in a configuration file',
  EADDRNOTAVAIL: 'is not an address of this machine; correct --address',
};

const notHeld =
  'is a floating address that this host does not hold; listen on 0.0.0.0, or set the sysctl net.ipv4.ip_nonlocal_bind to 1';

/** Describes a failed start in one line. For a bind error it names the address and its configuration key. */
export function describeStartFailure(error: unknown, config: Config, source: ConfigSource): string {
  const messages = messagesOf(error);
  for (const message of messages) {
    const match = /\b(EADDRINUSE|EADDRNOTAVAIL|EACCES)\b.*?(\S+):(\d+)\b/u.exec(message);
    if (match === null) continue;
    const [, code = '', host = '', port = ''] = match;
    if (typeof source !== 'string')
      return `cannot listen: ${host}:${port} ${reasonsWithoutFile[code] ?? code}`;
    const key = keyOf(config, Number(port));
    const where = key === undefined ? '' : ` (${key} in ${source})`;
    return `cannot listen: ${host}:${port}${where} ${reasonOf(code, host, config)}`;
  }
  return messages[0] ?? 'the peer did not start';
}

/** Returns the lines that show where a module has failed to start, or nothing for another failure. */
export async function placeOfFailure(error: unknown): Promise<string> {
  if (!(error instanceof ModuleFailure && error.cause instanceof Error)) return '';
  const { cause, module } = error;
  const excerpt = cause instanceof SyntaxError ? (await linkFailure(module))?.excerpt : undefined;
  const frames = cause.stack?.match(/^ +at (?!.*\bnode:internal).*/gmu) ?? [];
  const ofModule = frames.filter((frame) => !frame.includes(`${dirname(programFile())}/`));
  return excerpt ?? ofModule.map((frame) => `${frame}\n`).join('');
}

function reasonOf(code: string, host: string, { sip }: Config): string {
  const isFloating = code === 'EADDRNOTAVAIL' && sip.floating?.public.includes(host);
  return isFloating === true ? notHeld : (reasons[code] ?? code);
}

function messagesOf(error: unknown): string[] {
  const messages: string[] = [];
  for (let current = error; current instanceof Error; current = current.cause) {
    messages.push(current.message);
    if (current instanceof AggregateError)
      for (const inner of current.errors) messages.push(...messagesOf(inner));
  }
  return messages.length === 0 ? [String(error)] : messages;
}

function keyOf({ sip, http, gossip, link, admin }: Config, port: number): string | undefined {
  const all: [string, ListenAddress][] = [
    ...sip.listeners.map((listen, at): [string, ListenAddress] => [`sip.listeners[${at}]`, listen]),
    ['sip.internal', sip.internal],
    ...http.listeners.map((listen, at): [string, ListenAddress] => [
      `http.listeners[${at}]`,
      listen,
    ]),
    ['gossip.listen', gossip.listen],
    ['link.listen', link.listen],
    ['admin.listen', admin.listen],
  ];
  return all.find(([, listen]) => listen.port === port)?.[0];
}
