import { account } from '../../sim/site/account-carrier.ts';
import { uriOf } from '../../sim/site/text-message.ts';
import type { Packet } from '../rig/journal.ts';
import { dialPrefix, e164, national, userIn, userOf } from '../rig/numbers.ts';
import { advertisedName } from '../rig/plan.ts';
import type { Evidence, Finding } from './invariant.ts';
import { pointOfferedBy } from './resume.ts';

/* A trunk with `credentials`, `register`, `numbers` and `advertise`, as docs/guides/trunks.md describes it. */

type Traffic = Pick<Evidence, 'journal' | 'carrier'>;

/** Returns all messages that the peers have delivered. */
function delivered({ journal }: Traffic): Packet[] {
  return journal.exchanges.flatMap(({ copies, responses }) => [...copies, ...responses]);
}

function finding({ party, message }: Packet, fault: string): Finding {
  const callId = message.first('call-id');
  const name = `${message.status || 'request'} ${message.first('cseq')} of ${callId}`;
  return [`${party.name} got ${name} ${fault}`, callId];
}

/** The carrier sees only national numbers and the advertised name. The servers see only E.164 and their own address. */
export function* ownNumbers(traffic: Traffic): Iterable<Finding> {
  const requestOf = (it: Packet['message']): string =>
    `${it.first('call-id')} ${it.cseq} ${it.uri}`;
  const resumed = new Set(
    [...delivered(traffic)].flatMap(({ message }) =>
      pointOfferedBy(message) === 'none' ? [] : requestOf(message),
    ),
  );
  for (const packet of delivered(traffic)) {
    const { party, message } = packet;
    if (party.role === 'phone') continue;
    const isCarrier = party.role === 'gateway';
    const form = isCarrier ? national : e164;
    for (const header of ['from', 'to'] as const) {
      const user = userIn(message, header);
      if (user !== form(user)) yield finding(packet, `with ${user} in ${header}`);
    }
    const [called, dialled] = [userIn(message, 'to'), userOf(message.uri)];
    const isInitial = message.status === 0 && message.tag('to') === undefined;
    const prefix = isCarrier ? dialPrefix : '';
    // The offer at a resume point goes to the destination that the server has chosen, and so does its CANCEL.
    const isDialled = isInitial && !resumed.has(requestOf(message));
    if (isDialled && /^\+?\d{7}/u.test(called) && message.method !== 'REGISTER')
      if (dialled !== prefix + called) yield finding(packet, `for ${message.uri}`);
    if (!isCarrier && message.uri.includes(advertisedName))
      yield finding(packet, `for ${message.uri}`);
    const contact = uriOf(message.first('contact'));
    if (isCarrier && contact !== '' && !contact.includes(advertisedName))
      yield finding(packet, `with the Contact ${contact}`);
  }
}

/** Each response and each request at a server has the CSeq that its sender wrote, and the carrier's numbers fit together. */
export function* ownSequences(traffic: Traffic): Iterable<Finding> {
  const { journal, carrier } = traffic;
  for (const { sent, method, message, copies, responses } of journal.exchanges) {
    // The peers write probes, registrations, CANCEL, ACK and BYE themselves, and keep the responses to them.
    // If such a peer is out of reach, a server may get the response to its CANCEL, and ignores it.
    if (method === 'CANCEL') continue;
    const isForwarded = (method === 'INVITE' && !message.standIn) || method === 'MESSAGE';
    const atServers = copies.filter(({ party }) => isForwarded && party.role === 'server');
    for (const packet of sent === undefined ? [...responses, ...atServers] : [])
      yield finding(packet, 'with a CSeq that no party has sent');
  }
  const requests = carrier!.requests;
  const dialogs = Map.groupBy(
    requests,
    ({ gateway, message }) => `${gateway} ${message.first('call-id')} ${message.tag('from')}`,
  );
  const acks = requests.filter(({ message }) => message.method === 'ACK');
  const isMatched = ({ gateway, message }: (typeof requests)[number]): boolean =>
    carrier!
      .of('INVITE', message.first('call-id'))
      .some(
        (it) =>
          it.gateway === gateway &&
          it.message.cseq === message.cseq &&
          (it.status === 0 || it.message.via.branch === message.via.branch),
      );
  // A peer without the state of an INVITE sends its ACK for every possible attempt, whose branches differ after a dot.
  for (const copies of Map.groupBy(
    acks,
    ({ message }) => message.via.branch.split('.')[0],
  ).values()) {
    if (copies.some(isMatched)) continue;
    const { gateway, message } = copies[0]!;
    const callId = message.first('call-id');
    yield [
      `${gateway} got ${message.first('cseq')} of ${callId}, but has accepted no such INVITE`,
      callId,
    ];
  }
  for (const dialog of dialogs.values()) {
    for (const [at, { gateway, message, status }] of dialog.entries()) {
      const callId = message.first('call-id');
      const name = `${message.first('cseq')} of ${callId}`;
      // A retransmission may arrive after the server's next request.
      const isOvertaken = dialog
        .slice(0, at)
        .some((it) => Math.floor(it.message.cseq / 3) > Math.floor(message.cseq / 3));
      // A peer that ends an unwanted dialog may do so before the server does.
      const isEnded = dialog
        .slice(0, at)
        .some((it) => it.message.method === 'BYE' && it.status === 0);
      if (status === 500 && !isOvertaken && !isEnded)
        yield [`${gateway} has rejected ${name}, because its CSeq does not rise`, callId];
    }
  }
}

/** No log, record, metric or overview contains the password, and no server gets a digest of it. */
export function* secretPassword(
  evidence: Traffic & Pick<Evidence, 'logs' | 'records' | 'metrics' | 'overviews'>,
): Iterable<Finding> {
  const { logs, records, metrics, overviews } = evidence;
  for (const [name, content] of Object.entries({ logs, records, metrics, overviews }))
    if (JSON.stringify(content).includes(account.password))
      yield [`the ${name} contain the trunk's password`, ''];
  for (const packet of delivered(evidence)) {
    if (packet.party.role !== 'gateway' && packet.message.first('proxy-authorization') !== '')
      yield finding(packet, "with the trunk's credentials");
  }
}

/**
 * The carrier has one registration. Since the last fault, only one process has refreshed it, and each new call has gone
 * first to its machine and has come from its address.
 */
export function* oneRegistration({ carrier, journal }: Traffic): Iterable<Finding> {
  const { live, requests } = carrier!;
  const sinceMs = journal.registeredAtMs;
  if (live.length !== 1) {
    yield [`the carrier has ${live.length} registrations`, ''];
    return;
  }
  const recent = requests.filter(({ atMs }) => atMs >= sinceMs);
  // Each process has its own Call-ID.
  const registrants = new Set(
    recent.flatMap(({ message }) =>
      message.method === 'REGISTER' ? message.first('call-id') : [],
    ),
  );
  if (registrants.size > 1) yield [`${[...registrants].join(' and ')} have registered`, ''];
  // A gateway that has sent Retry-After is tried last, even if it has the registration.
  if (!carrier!.needsRegistration) return;
  const calls = Map.groupBy(
    requests.filter(({ message }) => message.method === 'INVITE' && !message.tag('to')),
    ({ message }) => message.first('call-id'),
  );
  const path = `${live[0]!.gateway} from ${live[0]!.source}`;
  for (const [callId, [first]] of calls) {
    const taken = `${first!.gateway} from ${first!.source}`;
    if (first!.atMs >= sinceMs && taken !== path)
      yield [`${callId} reached ${taken}, but the registration is at ${path}`, callId];
  }
}

/** No carrier sees the name by which a server has selected its trunk. */
export function* noTrunkHost(traffic: Traffic): Iterable<string> {
  for (const packet of delivered(traffic).filter(({ party }) => party.role === 'gateway')) {
    const { uri } = packet.message;
    const values = [uri, packet.message.first('from'), packet.message.first('to')];
    if (values.some((it) => it.includes('.trunk.invalid')))
      yield finding(packet, 'with trunk.invalid')[0];
  }
}

/** With a trunk's `from`, the carrier sees the account as the caller of each outgoing call, and no server sees it. */
export function* accountInFrom(traffic: Traffic): Iterable<string> {
  for (const packet of delivered(traffic)) {
    const { party, message } = packet;
    const isCall =
      message.method === 'INVITE' && message.status === 0 && message.tag('to') === undefined;
    const users = [userIn(message, 'from'), userIn(message, 'to')];
    if (party.role === 'gateway' && isCall && users[0] !== account.user)
      yield finding(packet, `from ${users[0]}`)[0];
    if (party.role === 'server' && users.includes(account.user))
      yield finding(packet, 'with the account')[0];
  }
}

export function* accountInvariants(evidence: Evidence): Iterable<string> {
  const all = [
    ...ownNumbers(evidence),
    ...ownSequences(evidence),
    ...secretPassword(evidence),
    ...oneRegistration(evidence),
  ];
  for (const [text] of all) yield text;
}
