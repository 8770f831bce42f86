import { emergencyNumbersOf } from '../../base/emergency-numbers.ts';
import type { SipMessage } from '../../protocol/sip/index.ts';

const sosService = /^urn:service:sos(?:\.|$)/i;
const emergencyNamespace = /(?:^|,)\s*(?:esnet|ets|wps)\./i;
const universalNumbers = emergencyNumbersOf();

/** A request, and the emergency numbers of its site. */
export interface PossibleEmergency {
  readonly message: SipMessage;
  readonly emergencyNumbers?: ReadonlySet<string> | undefined;
}

/**
 * Whether a request is an emergency call, for overload control, bans, trunk limits and outbound routes alike. It dials an
 * emergency number, or is marked by its service URN (RFC 5031), by Priority (RFC 3261 section 20.26) or by
 * Resource-Priority (RFC 4412, RFC 7135). Any caller can do that, so the privileges must be bounded.
 */
export function isEmergencyCall(request: PossibleEmergency): boolean {
  const { message } = request;
  return message.method === 'INVITE' && (dialsEmergency(request) || hasEmergencyMark(message));
}

/** Unlike a number, a mark leaves the caller free to reach any destination. */
export function hasEmergencyMark(message: SipMessage): boolean {
  return (
    message.header('priority')?.toLowerCase() === 'emergency' ||
    emergencyNamespace.test(message.header('resource-priority') ?? '')
  );
}

/** Tests only the Request-URI, which a CANCEL repeats. */
export function dialsEmergency(request: PossibleEmergency): boolean {
  return isEmergencyUri(request.message.requestUri, request.emergencyNumbers);
}

export function isEmergencyUri(
  uri: string,
  numbers: ReadonlySet<string> = universalNumbers,
): boolean {
  return sosService.test(uri) || numbers.has(dialledNumber({ requestUri: uri }));
}

/** Returns the digits of the number in the Request-URI with their `+`, or an empty string for a name. */
export function dialledNumber({ requestUri }: Pick<SipMessage, 'requestUri'>): string {
  const user = /^(?:sips?:(?=.*@)|tel:)((?:\+|%2B)?[\d().-]+)(?:[@;]|$)/iu.exec(requestUri)?.[1];
  return user?.replace(/^%2B/iu, '+').replaceAll(/[().-]/gu, '') ?? '';
}
