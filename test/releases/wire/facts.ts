import assert from 'node:assert/strict';
import type { HeaderList } from '../../../src/protocol/http/index.ts';
import { transactionLimits } from '../../../src/protocol/sip/limits.ts';
import type { Hop } from '../../../src/testing/trace.ts';
import { TextMessage } from '../../sim/site/text-message.ts';
import { histories } from './histories.ts';
import { headersOf, Stage, type Layout, type Observer } from './stage.ts';

/*
 * Describes what a cluster with a minimal file puts on the wire, with one fact for each kind of message:
 *
 *     server gets INVITE over UDP from a phone: [sidecar] [remote] CSeq Call-ID Contact …
 *
 * The layouts in which that kind occurs and the names of its headers follow the colon. A question mark means that only
 * some of these messages have the header. Values, counts and times are left out, because they depend on the seed.
 * The simulator has no sockets, so the facts do not cover what only a real listener or connection adds, such as HTTP/2.
 */

/** Plays all histories in both layouts, and returns the sorted facts. */
export function wireFacts(seed: number): string[] {
  const seen: { kind: string; layout: Layout; names: string[] }[] = [];
  for (const layout of ['sidecar', 'remote'] as const) {
    const observer =
      (history: string): Observer =>
      (message, headers) => {
        seen.push({ kind: kindOf(message, history), layout, names: headers.flatMap(namesOf) });
      };
    for (const [history, play] of Object.entries(histories)) {
      const stage = new Stage(layout, seed, observer(history));
      const { trace, peers } = stage.site.cluster;
      observeSip(stage, trace.hops.splice(0), observer('start'));
      play(stage);
      stage.run(transactionLimits.timeoutMs);
      observeSip(stage, trace.hops, observer(history));
      for (const { defects } of peers.values()) assert.deepEqual(defects, []);
    }
  }
  const byKind = Map.groupBy(seen, ({ kind }) => kind);
  const facts = Array.from(byKind, ([kind, messages]) => {
    const layouts = new Set(messages.map(({ layout }) => `[${layout}]`));
    const headers = [...new Set(messages.flatMap(({ names }) => names))]
      .sort()
      .map((name) => (messages.every(({ names }) => names.includes(name)) ? name : `${name}?`));
    return [`${kind}:`, ...layouts, ...headers].join(' ');
  });
  return facts.sort();
}

/**
 * Adds the history to a peer's own message, so that the probes of a dead server cannot hide new probes of an idle one.
 * Dialog probes are exempt, because it depends on the seed in which history a call gets one.
 */
function kindOf(message: string, history: string): string {
  const isTied = message.endsWith('from a peer') && !message.includes('with CSeq 0');
  return isTied ? `${message} during ${history}` : message;
}

/** Returns the name of a header. It adds the names of cookies, and of the parameters in the headers that peers write. */
function namesOf([name, value]: HeaderList[number]): string[] {
  if (/^(?:Via|Record-Route|Path)$/u.test(name))
    return [name, ...(value.match(/;[\w-]+/gu) ?? []).map((parameter) => name + parameter)];
  if (!/^(?:set-)?cookie$/iu.test(name)) return [name];
  const cookies = value.split(';', /^set/iu.test(name) ? 1 : undefined);
  return cookies.map((cookie) => `${name}=${cookie.split('=')[0]!.trim()}`);
}

/** Reports the SIP messages that have reached a party. A message that no party has sent before is a peer's own. */
function observeSip(stage: Stage, hops: readonly Hop[], observe: Observer): void {
  const roles = new Map([
    ...stage.servers.map(({ name }) => [name, 'server'] as const),
    ...stage.phones.map(({ name }) => [name, 'phone'] as const),
    [stage.carrier.name, 'carrier'],
  ]);
  const requests = new Map<string, string>();
  const authors = new Map<string, string>();
  for (const { leg, from, to, fate, message } of hops) {
    if (leg !== 'outside') continue;
    const text = new TextMessage(message!.bytes);
    const transaction = [text.first('call-id'), text.tag('from'), text.first('cseq')].join();
    if (text.status === 0) requests.set(transaction, describeRequest(text));
    const id = text.status === 0 ? transaction : `${transaction} ${text.status}`;
    if (roles.has(from)) authors.set(id, roles.get(from)!);
    const [, receiver = '', transport] = /^(.*) \((\w+)\)$/u.exec(to) ?? [];
    if (!roles.has(receiver) || fate !== 'arrived') continue;
    const what = `${text.status === 0 ? '' : `${text.status} to `}${requests.get(transaction)}`;
    observe(
      `${roles.get(receiver)} gets ${what} over ${transport} from a ${authors.get(id) ?? 'peer'}`,
      headersOf(message!.bytes.toString('latin1')),
    );
  }
}

/** The CSeq number 0 distinguishes the ACK of a dialog probe from the ACK of a rejection. */
function describeRequest(request: TextMessage): string {
  const role = request.tag('to') === undefined ? '' : 'in-dialog ';
  return `${role}${request.method}${request.cseq === 0 ? ' with CSeq 0' : ''}`;
}
