/**
 * Remembers the address of record of each contact that a module registers, as the default To of a call that is bridged to
 * that contact. A phone takes its identity in a call from To: baresip, for example, uses it as From when it is
 * transferred, and the registrar cannot authenticate a contact address.
 */
import { hash } from 'node:crypto';
import { hasRoom } from '../../replication/store.ts';
import { canonicalName, readUri, type ResponseParts } from '../../../protocol/sip/index.ts';
import { isTrunkHost } from '../../../proxy/sip-proxy/trunks/dialled-trunk.ts';
import type { Session } from '../interface.ts';
import { applicationLimits } from '../limits.ts';
import { nameAddressesIn } from '../messages/parsed-address.ts';
import { contactsValue } from '../session-values.ts';

/** The list of these is an ordinary session value, so that it is stored and expires like the module's own bindings. */
type Contact = readonly [digest: string, addressOfRecord: string, untilMs: number];

/** Stores the contacts of a 2xx to a REGISTER, which lists all current bindings (RFC 3261 section 10.3). */
export function rememberContacts(
  session: Session,
  addressOfRecord: string,
  { headers = [] }: ResponseParts,
  unixMs: number,
): void {
  const valuesOf = (wanted: string): string[] =>
    headers.filter(([name]) => canonicalName(name) === wanted).map(([, value]) => value);
  const listed = nameAddressesIn(valuesOf('contact')).map(({ uri, parameters }): Contact => {
    const expires = parameters.find(([name]) => name.toLowerCase() === 'expires')?.[1];
    const seconds = /^\d{1,10}$/.exec(expires ?? valuesOf('expires')[0] ?? '')?.[0];
    return [digestOf(uri), addressOfRecord, unixMs + Number(seconds ?? 3_600) * 1_000];
  });
  const contacts = [
    ...contactsIn(session).filter(([, each]) => each !== addressOfRecord),
    ...listed,
  ]
    .filter(([, , untilMs]) => untilMs > unixMs)
    .slice(-applicationLimits.registeredContactsMax);
  if (contacts.length === 0) return session.set(contactsValue, undefined);
  const lifeMs = Math.max(...contacts.map(([, , untilMs]) => untilMs)) - unixMs;
  hasRoom(() => session.set(contactsValue, contacts, { lifeMs }));
}

/** Returns the address of record for which a URI is registered in a session. */
export function addressOfRecordOf(session: Pick<Session, 'get'>, uri: string): string | undefined {
  const contacts = contactsIn(session);
  if (contacts.length === 0) return undefined;
  const wanted = digestOf(uri);
  const found = contacts.findLast(([digest]) => digest === wanted)?.[1];
  // A To that names a trunk gets that trunk's password, and the phone has chosen this address.
  return isTrunkHost(readUri(found ?? '')?.hostPort) ? undefined : found;
}

function contactsIn(session: Pick<Session, 'get'>): readonly Contact[] {
  return (session.get(contactsValue) ?? []) as Contact[];
}

function digestOf(uri: string): string {
  return hash('sha256', uri, 'base64url').slice(0, 16);
}
