import { z } from 'zod';
import { parseCaptureAddress } from '../address.ts';
import { defaultPorts } from '../ports.ts';
import type { Resolver } from '../resolve.ts';
import { secret, text, type Parsed, type Resolved } from '../values.ts';

export const hep = z.strictObject({
  address: text(
    (value) => parseCaptureAddress(value) !== undefined,
    'is not a capture server address; write for example homer.example.com:9060 or tcp:homer.example.com:9061',
  )
    .describe(
      `\`host\` or \`host:port\` of the capture server; the default port is ${defaultPorts.hep}. HEP is sent over UDP unless the address starts with \`tcp:\` or \`tls:\`.`,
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
