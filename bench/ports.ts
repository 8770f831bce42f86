import { readFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import type { Started } from './processes.ts';

/** Ports of all measurements, on loopback; one measurement runs at a time. */
export const ports = {
  subjectHttp: 25080,
  origins: [25081, 25082],
  /** First of the ports of a peer; the second peer's follow after ten. */
  peers: 25100,
} as const;

/** The port at which a subject receives the load, and the first port of its peers. */
export interface SubjectPorts {
  readonly subject: number;
  readonly peers: number;
}

/** What takes part in the measurement of one SIP subject. */
export interface SipPorts extends SubjectPorts {
  readonly callees: readonly [number, number];
  /** First of the caller's ports. */
  readonly caller: number;
}

const firstSipPort = 25_100;

/** SIP subjects run beside each other: each has ports of its own. */
export function sipPorts(subject: number, portsEach = 300): SipPorts {
  const first = firstSipPort + subject * portsEach;
  return { subject: first, callees: [first + 1, first + 2], caller: first + 10, peers: first + 80 };
}

const readyWithinMs = 60_000;
const askEveryMs = 50;

/** Asks until the answer is yes; rejects after a minute or when the program has ended, with what it printed. */
export async function until(
  what: string,
  started: Started,
  isTrue: () => boolean | Promise<boolean>,
): Promise<void> {
  const deadline = performance.now() + readyWithinMs;
  while (!(await isTrue())) {
    if (started.hasEnded() || performance.now() > deadline) {
      await started.stop();
      throw new Error(`${what} did not come\n${started.output()}`);
    }
    await delay(askEveryMs);
  }
}

/** Whether some process of the machine has bound the port; read from the kernel, nothing is sent. */
export function isBound(protocol: 'udp' | 'tcp', port: number): boolean {
  const hex = `:${port.toString(16).toUpperCase().padStart(4, '0')} `;
  return readFileSync(`/proc/net/${protocol}`, 'latin1')
    .split('\n')
    .some((line) => {
      const [, local, , state] = line.trim().split(/\s+/);
      const isListening = protocol === 'udp' || state === '0A';
      return isListening && `${local ?? ''} `.endsWith(hex);
    });
}

/** Whether an HTTP GET is answered 200. */
export async function answersOk(url: string): Promise<boolean> {
  try {
    const response = await fetch(url, { signal: AbortSignal.timeout(1_000) });
    await response.arrayBuffer();
    return response.status === 200;
  } catch {
    return false;
  }
}
