import { z } from 'zod';
import { isHost, parseHostPort } from '../address.ts';
import type { Resolver } from '../resolve.ts';
import { secret, text, type Parsed, type Resolved } from '../values.ts';

/** The port on which Homer listens. */
const defaultPort = 9_060;

export const hep = z.strictObject({
  address: text(
    (value) => parseCaptureAddress(value) !== undefined,
    'is not a capture server address; write for example homer.example.com:9060 or tcp:homer.example.com:9061',
  )
    .describe(
      `\`host\` or \`host:port\` of the capture server; the default port is ${defaultPort}. HEP is sent over UDP unless the address starts with \`tcp:\` or \`tls:\`.`,
    )
    .meta({ reloadable: true }),
  captureId: z
    .int()
    .min(0)
    .max(4_294_967_295)
    .default(1)
    .describe("Capture agent ID. The peer's name is sent as well.")
    .meta({ reloadable: true }),
  password: secret
    .exactOptional()
    .describe('Authentication key that the capture server expects.')
    .meta({ reloadable: true }),
});

type HepSettings = Parsed<typeof hep>;
export type HepConfig = Resolved<HepSettings, { password?: string }>;

export function resolveHep({ password, ...rest }: HepSettings, resolver: Resolver): HepConfig {
  return { ...rest, ...resolver.password(['hep'], password) };
}

/** The address of a SIP capture server, such as Homer, that receives copies of messages in the HEP protocol. */
export interface CaptureAddress {
  readonly transport: 'udp' | 'tcp' | 'tls';
  readonly host: string;
  readonly port: number;
}

/** Parses a capture server's `[transport:]host[:port]`. The defaults are UDP and port 9060. */
export function parseCaptureAddress(text: string): CaptureAddress | undefined {
  const [, name, rest = ''] = /^(udp|tcp|tls):(.+)$/u.exec(text) ?? [];
  const named = hostAndPort(rest);
  // In `tcp:9060`, "tcp" is a host name.
  if (named !== undefined) return { transport: name as CaptureAddress['transport'], ...named };
  const plain = hostAndPort(text);
  return plain && { transport: 'udp', ...plain };
}

function hostAndPort(text: string): { host: string; port: number } | undefined {
  const parsed = parseHostPort(text);
  if (parsed !== undefined) return parsed.port === 0 ? undefined : parsed;
  const host = text.replace(/^\[(.*)\]$/u, '$1');
  return isHost(host) ? { host, port: defaultPort } : undefined;
}
