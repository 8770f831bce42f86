import type { TestContext } from 'node:test';
import type { Asterisk } from './asterisk.ts';
import type { Baresip } from './baresip.ts';

/** Waits until each phone receives the tones of all others. A phone that is alone must hear its echo. */
export async function hearEachOther(phones: readonly Baresip[]): Promise<void> {
  const othersOf = (phone: Baresip): readonly Baresip[] =>
    phones.length === 1 ? phones : phones.filter((other) => other !== phone);
  await Promise.all(phones.map((phone) => phone.hears(...othersOf(phone))));
}

/**
 * Causes a fault, waits until the phones hear each other again, and prints how long that took. The time exceeds the
 * real gap by 300 to 500 ms, because a tone counts only after 300 ms and the recordings are polled.
 */
export async function measureGap(
  t: TestContext,
  phones: readonly Baresip[],
  fault: () => unknown,
): Promise<void> {
  for (const phone of phones) phone.forget();
  const startMs = performance.now();
  await fault();
  await hearEachOther(phones);
  t.diagnostic(`the audio is back after ${Math.round(performance.now() - startMs)} ms`);
}

/** Returns the host and the Asterisk that has a channel in an application, such as `ConfBridge`. */
export async function serverRunning(
  servers: ReadonlyMap<number, Asterisk>,
  application: string,
): Promise<[number, Asterisk]> {
  for (const [host, server] of servers)
    if (server.isRunning && (await server.channels()).join().includes(`!${application}!`))
      return [host, server];
  throw new Error(`no Asterisk runs ${application}`);
}
