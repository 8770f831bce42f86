/** The state of the cluster's registration at a trunk. */
export interface RegistrationStatus {
  /** The result of the latest attempt. It is `waiting` before the first one. */
  readonly state: 'waiting' | 'registering' | 'registered' | 'rejected' | 'unreachable';
  /** The time until the registration expires, or 0 without one. It may outlast a failed refresh. */
  readonly leftMs: number;
  /** The process that has made the latest attempt. */
  readonly peer?: string;
  /** The `ip:port` that has accepted the registration. */
  readonly address?: string;
  /** The reason why the latest attempt has failed, such as `403`. */
  readonly cause?: string;
}

/** The members of a trunk's status that describe its account. */
export interface AccountStatus {
  /** It is omitted without `register`. */
  readonly registration?: RegistrationStatus;
  /** Set if this process has recently been unable to log in for a server's request. */
  readonly loginFailure?: 'rejected' | 'unsupported';
  /** The result of `borderSummary`; omitted if it is empty. */
  readonly border?: string;
}

/** Formats a registration, such as `by peer-2 at 192.0.2.1:5060` or `NONE: 403`. */
export function registrationText(registration: RegistrationStatus | undefined): string {
  if (registration === undefined) return '-';
  const { state, leftMs, peer = '', address = '', cause } = registration;
  if (leftMs > 0) return cause === undefined ? `by ${peer} at ${address}` : `EXPIRING: ${cause}`;
  return cause === undefined ? state : `NONE: ${cause}`;
}
