import { viaParameter, type SipMessage } from '../../../../protocol/sip/index.ts';
import { readFarEnd } from '../../flows/far-end.ts';
import { isInside } from './inside-hosts.ts';
import { hidesTopology, type BorderTools } from './receiver.ts';

/** No host has these addresses (RFC 5737, RFC 3849), and unlike 0.0.0.0 they do not put a call on hold. */
const nowhere = { IP4: '192.0.2.0', IP6: '2001:db8::' } as const;

/** Returns an SDP that its media engine has failed to rewrite, without inside addresses if its trunk hides them. */
export function unrelayedSdp(message: SipMessage, sdp: string, tools: BorderTools): string {
  const trunk = receivingTrunks(message, tools)
    .map((name) => tools.trunks?.named(name))
    .find((it) => hidesTopology(it));
  if (trunk === undefined) return sdp;
  return sdp
    .replaceAll(/^a=candidate:.*\r?\n/gmu, '')
    .replaceAll(/\bIN (IP[46]) (\S+)/gu, (whole, family: 'IP4' | 'IP6', host: string) =>
      isInside(family === 'IP6' ? `[${host}]` : host, tools, trunk)
        ? `IN ${family} ${nowhere[family]}`
        : whole,
    );
}

function receivingTrunks(message: SipMessage, { stamper }: BorderTools): (string | undefined)[] {
  const { isRequest, topVia, callId, toTag = '' } = message;
  if (!isRequest) return [viaParameter(topVia?.parameters ?? '', 'bi')?.split('~')[0]];
  return message
    .headers('route')
    .flatMap((route) => [toTag, ''].map((tag) => readFarEnd(route, { callId, tag }, stamper)))
    .map((farEnd) => farEnd?.trunk ?? farEnd?.border);
}
