/** The text that is shown in the place of a secret. */
export const mask = '(secret)';

/** Matches the names of headers and query parameters that usually carry credentials. */
export const credentialNames =
  /auth|cookie|secret|(?<!by|com)pass|psk|pwd|token|key|credential|(?<!de|as)sig|hmac|jwt|bearer|session|login|verif|assertion|[cx]srf|(?<![a-z])(?:pw|code)/iu;

/** Masks the user information (RFC 3986 section 3.2.1) and the credentials in the query of each URL or path in a text. */
export function withoutUrlSecrets(text: string): string {
  return text
    .replaceAll(/:\/\/[^\s/"<>]*@/gu, `://${mask}@`)
    .replaceAll(/([?&][^\s?&=]+=)[^\s&"<>]+/gu, (pair, name: string) =>
      credentialNames.test(name) ? name + mask : pair,
    );
}
