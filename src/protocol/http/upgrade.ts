import { isToken } from './characters.ts';
import type { BodyFraming } from './exchange.ts';

/** The framing of an upgrade. Both directions become byte streams after the 101. */
export const tunnelBody: BodyFraming = { kind: 'tunnel' };

/**
 * The protocols that are never tunnelled because they carry HTTP itself, so a client could bypass all of the peer's
 * checks (h2c request smuggling). A hyphen introduces a draft version.
 */
const neverTunnelled = /^(?:h2c?|http|tls|ssl)(?:[/-]|$)/;

/**
 * Returns the protocol to which a request asks to upgrade (RFC 9110 section 7.8). Returns undefined if it names no
 * protocol, several, or one that is not tunnelled.
 *
 * @param upgrades the values of the Upgrade headers in order
 */
export function tunnelProtocol(upgrades: readonly string[]): string | undefined {
  const [only, ...others] = upgrades;
  if (only === undefined || others.length > 0) return undefined;
  const name = only.includes('/') ? only.slice(0, only.indexOf('/')) : only;
  return isToken(name) && !/[,\s]/.test(only) && !neverTunnelled.test(only.toLowerCase())
    ? only
    : undefined;
}
