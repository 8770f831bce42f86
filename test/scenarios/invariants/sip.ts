import type { Party } from '../rig/deployment.ts';
import type { Exchange } from '../rig/journal.ts';
import { requestHeaders, type Evidence, type Invariant } from './invariant.ts';
import { resumeInvariants } from './resume.ts';

/** docs/guides/pools.md: sessions never leave their pool. */
function* rightPool({ plan, journal }: Evidence): Iterable<string> {
  for (const exchange of journal.exchanges) {
    if (journal.originOf(exchange) === undefined) continue;
    for (const { party } of [...exchange.copies, ...exchange.responses]) {
      if (party.role === 'server' && party.pool !== plan.pool)
        yield `${exchange.toString()} reached ${party.name} in the pool ${party.pool}`;
    }
  }
}

/** docs/guides/trunks.md and docs/reference/sip.md: only a peer writes these headers, and only for requests from outside. */
const trustedHeaders = requestHeaders((from, to, { trunk }) => ({
  'X-Real-IP': to === 'server' ? from?.host : undefined,
  'X-Sailring-Trunk': to === 'server' && from?.role === 'gateway' ? trunk : undefined,
  'X-Client-Certificate': undefined,
}));

/** Only the INVITE with which a peer offers a lost call again names the server that has lost it. */
function* recoveryHeader({ journal }: Evidence): Iterable<string> {
  const hasHad = (server: string, { callId, atMs }: Exchange): boolean =>
    journal.exchanges
      .filter((it) => it.callId === callId && it.method === 'INVITE' && it.atMs < atMs)
      .some(
        ({ sent, replies }) =>
          sent?.party.name === server ||
          replies.some((it) => it.party.name === server && it.message.status === 200),
      );
  for (const exchange of journal.exchanges) {
    for (const { party, message } of exchange.copies) {
      const value = message.all('x-sailring-recovered').join();
      const [, server = ''] = /^(\w+);age=\d+(?:;resume=[\w-]+)?$/u.exec(value) ?? [];
      if (exchange.isRecovery ? !hasHad(server, exchange) : value !== '')
        yield `${party.name} got ${exchange.toString()} with X-Sailring-Recovered "${value}"`;
    }
  }
}

/** RFC 3261 sections 8.1.1.5 and 12.2.2: each request in a dialog has a higher CSeq, whether a party or a peer wrote it. */
export function* risingSequences({ journal }: Pick<Evidence, 'journal'>): Iterable<string> {
  const latest = new Map<string, number>();
  const arrivals = journal.exchanges
    .filter(({ method }) => method !== 'ACK' && method !== 'CANCEL')
    .flatMap((exchange) =>
      exchange.receivers.map((party) => ({
        exchange,
        ...exchange.copies.find((it) => it.party === party)!,
      })),
    );
  for (const { exchange, party, message } of arrivals.toSorted((a, b) => a.atMs - b.atMs)) {
    const tag = message.tag('to') ?? exchange.replyOf(party)?.tag('to');
    const dialog = `${party.name} ${exchange.callId} ${message.tag('from')} ${tag}`;
    const before = latest.get(dialog) ?? -1;
    if (message.tag('to') !== undefined && (message.cseq <= before || message.cseq >= 2 ** 31))
      yield `${party.name} got ${exchange.toString()} with CSeq ${message.cseq} after ${before}`;
    latest.set(dialog, Math.max(before, message.cseq));
  }
}

/** RFC 3261 section 16.7: the sender gets one final response, which is that of the last receiver if there is one. */
function* oneFinalResponse({ journal }: Evidence): Iterable<string> {
  for (const exchange of journal.exchanges) {
    const { sent, method, responses, final } = exchange;
    const name = exchange.toString();
    for (const { party, message } of responses) {
      // The responses for a dead server fail over, as the requests in its dialogs do.
      const hasFailedOver = party.role === 'server' && sent && journal.deadServers.has(sent.party);
      if (party !== sent?.party && !hasFailedOver)
        yield `${party.name} got a response to ${name}, which it has not sent`;
      else if (message.all('via').length !== 1) yield `a response to ${name} has a peer's Via`;
      if (message.status === 503 && method !== 'REGISTER' && message.first('retry-after') !== '')
        yield `the 503 to ${name} has a Retry-After`;
    }
    if (sent === undefined || method === 'ACK' || journal.deadServers.has(sent.party)) continue;
    const statuses = new Set(
      responses.flatMap(({ message: { status }, isLost }) =>
        isLost || status < 200 ? [] : status,
      ),
    );
    const replies = exchange.receivers
      .filter((party) => !journal.hasLeft(exchange, party))
      .map((party) => exchange.replyOf(party)?.status);
    const isCancelled = journal.sibling(exchange, 'INVITE')?.final?.message.status === 487;
    const expected =
      method === 'CANCEL' && isCancelled ? 200 : replies.find((it) => it && it !== 503);
    if (final === undefined) yield `${name} from ${sent.party.name} got no final response`;
    else if (statuses.size > 1 || !statuses.has(expected ?? final.message.status))
      yield `${name} got ${[...statuses].join(' and ')}, and its receiver sent ${expected}`;
  }
}

/** A request starts one server transaction, and a further one only after a 503, a 407 or silence (RFC 3261 section 17.2.3). */
function* deliveredOnce({ journal }: Evidence): Iterable<string> {
  for (const exchange of journal.exchanges) {
    if (exchange.method === 'ACK' || exchange.method === 'CANCEL') continue;
    const transactions = new Map(
      exchange.copies
        .filter(
          ({ party, isLost }) =>
            !isLost && ![407, 503].includes(exchange.replyOf(party)?.status ?? 0),
        )
        .filter(({ party }) => !journal.hasLeft(exchange, party))
        .map(({ party, message: { via } }) => [
          `${party.name} ${via.sentBy} ${via.branch}`,
          party.name,
        ]),
    );
    if (transactions.size > 1)
      yield `${exchange.toString()} was delivered to ${[...transactions.values()].join(' and ')}`;
  }
}

/** A request in a dialog reaches the party that chose its To tag, and no other while that party has the dialog. */
function* dialogsStay({ journal }: Evidence): Iterable<string> {
  const owners = new Map<string, Party>();
  for (const { method, message, callId, sent, replies } of journal.exchanges) {
    if (method !== 'INVITE' || message.tag('to') !== undefined) continue;
    if (sent !== undefined) owners.set(`${callId} ${message.tag('from')}`, sent.party);
    else if (message.standIn === undefined) continue;
    for (const reply of replies) owners.set(`${callId} ${reply.message.tag('to')}`, reply.party);
  }
  for (const exchange of journal.exchanges) {
    const { callId, sent, copies } = exchange;
    const ownerOf = (packet: Exchange['sent']): Party | undefined => {
      const tag = packet?.message.tag('to');
      const owner = tag === undefined ? undefined : owners.get(`${callId} ${tag}`);
      return owner && !journal.replaced.has(owner) ? owner : undefined;
    };
    for (const copy of copies) {
      const { name } = ownerOf(copy) ?? copy.party;
      if (name !== copy.party.name)
        yield `${exchange.toString()} reached ${copy.party.name} instead of ${name}`;
    }
    const owner = ownerOf(sent);
    if (owner !== undefined && !exchange.setsResumePoint && !exchange.receivers.includes(owner))
      yield `${exchange.toString()} did not reach ${owner.name}`;
  }
}

/** RFC 3261 sections 13.2.2.4 and 17.1.1.3: every final response to an INVITE is acknowledged, also after a failover. */
function* acknowledged({ journal }: Evidence): Iterable<string> {
  for (const invite of journal.exchanges.filter(({ method }) => method === 'INVITE')) {
    const acks = journal.sibling(invite, 'ACK')?.copies ?? [];
    for (const party of invite.receivers.filter((it) => !journal.replaced.has(it))) {
      const reply = invite.replyOf(party);
      const { branch } = invite.copies.find((copy) => copy.party === party)!.message.via;
      const isMatched = acks.some(
        (ack) =>
          ack.party === party && (reply?.status === 200 || ack.message.via.branch === branch),
      );
      const hasArrived = invite.copies.some((copy) => copy.party === party && !copy.isLost);
      if (reply === undefined && hasArrived)
        yield `${invite.toString()} still rings at ${party.name}`;
      if (reply !== undefined && !isMatched)
        yield `${party.name} got no ACK for its ${reply.status} to ${invite.toString()}`;
    }
  }
}

export const sipInvariants: readonly Invariant[] = [
  rightPool,
  trustedHeaders,
  recoveryHeader,
  resumeInvariants,
  oneFinalResponse,
  deliveredOnce,
  dialogsStay,
  acknowledged,
];
