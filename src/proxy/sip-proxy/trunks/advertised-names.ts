import type { ListenerNames, SipNames } from '../arrival.ts';

/*
 * A trunk with `advertise` knows the cluster under a name of its own. The name replaces the listener's address in Via,
 * Record-Route and Contact. Trunks with different names may share their sources, as the tenants of Microsoft Teams do.
 */

interface Advertising {
  readonly advertise?: string | undefined;
}

/** Returns a listener under the name that a trunk advertises. A name without a port gets the listener's. */
export function advertising(
  listener: ListenerNames,
  trunk: Advertising | undefined,
): ListenerNames {
  const name = trunk?.advertise;
  if (name === undefined) return listener;
  const port = /:\d+$/u.test(name) ? '' : (/:\d+$/u.exec(listener.advertised)?.[0] ?? '');
  return { ...listener, advertised: name + port };
}

/** Makes the cluster recognise the names of its trunks. A name stays after a reload, because running calls still use it. */
export function addOwnNames(names: SipNames, trunks: readonly Advertising[]): void {
  for (const trunk of trunks.filter(({ advertise }) => advertise !== undefined)) {
    for (const listener of names.listeners) {
      const name = advertising(listener, trunk).advertised.toLowerCase();
      names.own.add(name);
      names.ofTrunks.add(name);
    }
  }
}
