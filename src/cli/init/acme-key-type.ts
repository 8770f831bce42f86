import { isRecord } from '../../base/is-record.ts';
import { type SetUp, serves } from './set-up.ts';
import { contentOf } from './settings-ports.ts';
import { withSettings } from './yaml-edits.ts';

/** Chooses RSA certificates for a new SIP site that uses ACME, because some carriers and phones lack ECDSA. */
export function choosingKeyType(setUp: SetUp, settings = ''): SetUp {
  return serves(setUp, 'sip') && hasAcme(settings) ? { ...setUp, prefersRsa: true } : setUp;
}

/** Adds the site's key type to an `acme` section that has none. */
export function withKeyType(configuration: string, { prefersRsa }: SetUp): string {
  if (prefersRsa !== true || !hasAcme(configuration)) return configuration;
  return withSettings(configuration, 'acme: { keyType: rsa }');
}

function hasAcme(yaml: string): boolean {
  const content = contentOf(yaml);
  return isRecord(content) && isRecord(content['acme']);
}
