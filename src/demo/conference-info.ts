import { demoLimits } from './limits.ts';
import { escape } from './markup.ts';

interface ListedCall {
  readonly id: string;
  readonly uri: string;
  readonly since: string;
  readonly isCaller: boolean;
}

/**
 * Builds the conference-info document (RFC 4575) that lists the participants for a subscriber.
 *
 * @param uri the conference URI that the subscriber used, because Linphone ignores a document with any other
 * @param version starts at 1, because Linphone treats version 0 as outdated
 */
export function conferenceInfo(
  uri: string,
  version: number,
  participants: readonly ListedCall[],
): string {
  const users = Map.groupBy(participants, (participant) => participant.uri);
  const texts = [...users].map(([user, calls]) => userText(user, calls));
  return [
    '<?xml version="1.0" encoding="UTF-8"?>',
    `<conference-info xmlns="urn:ietf:params:xml:ns:conference-info" entity="${escape(uri)}" state="full" version="${version}">`,
    // Some phones require the `conference-description` element, even if it is empty.
    '<conference-description/>',
    `<conference-state><user-count>${users.size}</user-count></conference-state>`,
    '<users>',
    ...fitting(texts),
    '</users>',
    '</conference-info>',
    '',
  ].join('\n');
}

function userText(uri: string, calls: readonly ListedCall[]): string {
  const endpoints = calls.map(
    ({ id, isCaller, since }) =>
      `<endpoint entity="${escape(`${uri};call=${id}`)}"><status>connected</status>` +
      `<joining-method>dialed-${isCaller ? 'in' : 'out'}</joining-method>` +
      `<joining-info><when>${since}</when></joining-info></endpoint>`,
  );
  return `<user entity="${escape(uri)}">${endpoints.join('')}</user>`;
}

/** Returns as many of the leading participant entries as fit into one NOTIFY (`noticeBytesMax`). */
function fitting(texts: readonly string[]): readonly string[] {
  let bytes = 0;
  const end = texts.findIndex(
    (text) => (bytes += Buffer.byteLength(text)) > demoLimits.noticeBytesMax,
  );
  return end < 0 ? texts : texts.slice(0, end);
}
