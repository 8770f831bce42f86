import { uriOf, type TextMessage } from '../../sim/site/text-message.ts';

/* The telephone numbers of a site. The tests convert them without the product's library. */

/** All numbers of users begin with these digits, which are those of a London exchange. */
export const userPrefix = '+44207946';
/** The carrier expects these digits before each number that is dialled. */
export const dialPrefix = '9901';
/** The users in the From of the servers and of the gateways, in E.164. */
export const callerNumbers = { server: '+441632960001', gateway: '+12025550123' } as const;

/** Returns a user as a British carrier writes it. A name stays unchanged. */
export function national(user: string): string {
  return user.replace(/^\+44/u, '0').replace(/^\+/u, '00');
}

/** Reverses {@link national}. */
export function e164(user: string): string {
  return user.replace(/^00(?=\d{7})/u, '+').replace(/^0(?=\d{7})/u, '+44');
}

export function userOf(uri: string): string {
  return /^sips?:([^@]*)@/u.exec(uri)?.[1] ?? '';
}

export function userIn(message: TextMessage, header: 'from' | 'to'): string {
  return userOf(uriOf(message.first(header)));
}

export function withUser(uri: string, change: (user: string) => string): string {
  return uri.replace(/(?<=^sips?:)[^@]*(?=@)/u, change);
}
