import { isIP } from 'node:net';
import { z } from 'zod';
import { NetworkSet, parseAddress } from '../../../base/network.ts';
import { defaultAudioPorts } from '../ports.ts';
import { text, type Parsed } from '../values.ts';

/** The first and the last port of a range. */
export interface PortRange {
  readonly portMin: number;
  readonly portMax: number;
}

/** The wildcard, multicast and broadcast addresses, none of which names one host. */
const groupAddresses = new NetworkSet([
  ...['0.0.0.0', '224.0.0.0/4', '255.255.255.255'],
  ...['::', 'ff00::/8'],
]);

export const audio = z.strictObject({
  address: text(
    isHostAddress,
    'is not the IP address of one host; write the address at which callers reach this host, such as 203.0.113.7, without a port',
  )
    .exactOptional()
    .describe(
      'IP address to which callers send audio. It must lead to this host alone, directly or through a NAT that keeps the ports. Defaults to an address of this host, which `sailring doctor` shows.',
    ),
  ports: z
    .string()
    .superRefine((value, context) => {
      const message = rangeError(value);
      if (message !== undefined) context.addIssue({ code: 'custom', message });
    })
    .default(defaultAudioPorts)
    .describe(
      'Range of UDP ports, as `first-last`. Each call with audio binds two of them. The peers and worker processes of a host can share a range.',
    ),
});

export type AudioConfig = Parsed<typeof audio>;

/** Returns the range of a valid section. */
export function audioPortsOf(section: AudioConfig | undefined): PortRange {
  return parseRange(section?.ports ?? defaultAudioPorts)!;
}

/** SDP has no syntax for the zone of an IPv6 address. */
function isHostAddress(value: string): boolean {
  return isIP(value) !== 0 && !value.includes('%') && !groupAddresses.has(parseAddress(value)!);
}

function parseRange(value: string): PortRange | undefined {
  const match = /^(\d+)-(\d+)$/u.exec(value);
  return match === null ? undefined : { portMin: Number(match[1]), portMax: Number(match[2]) };
}

/** RTP uses an even port, and RTCP the next one (RFC 3550 section 11). */
function rangeError(value: string): string | undefined {
  const range = parseRange(value);
  const example = `such as ${defaultAudioPorts}`;
  if (range === undefined)
    return `is not a range of ports; write the first and the last port, ${example}`;
  const { portMin, portMax } = range;
  if (portMin > portMax) return `ends before it begins; write the lower port first, ${example}`;
  if (portMin < 1_024 || portMax > 65_535)
    return `has a port outside 1024 to 65535; write a range between them, ${example}`;
  if (portMin + (portMin % 2) >= portMax)
    return `is too small for a call, which needs an even port and the next one; write a larger range, ${example}`;
  return undefined;
}
