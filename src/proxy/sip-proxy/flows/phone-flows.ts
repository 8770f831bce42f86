import { BoundedCache, own } from '../../../base/bounded-cache.ts';
import { registrationLimits } from '../../../cluster/affinity/limits.ts';
import { hash64, headerParameter, readUri, type SipMessage } from '../../../protocol/sip/index.ts';
import type { FlowRegistry, PipelineOptions } from '../ports.ts';
import type { SipRequest } from '../request.ts';
import { readReturnPath } from '../rewrite/return-path.ts';
import type { FlowId } from './flow-id.ts';
import { dialogToken, readFlowToken, type FlowToken } from './flow-token.ts';
import { flowNameOf, flowOfName, hasBinding, uriOf, type Flow } from './registered-flows.ts';

/**
 * The ways to recognise a device, in the order in which they are tried. A phone without `+sip.instance` may change its
 * Contact with its connection, but should keep the Call-ID of its REGISTER (RFC 3261 section 10.2).
 */
const signs = ['instance', 'call-id', 'contact'] as const;
type Sign = (typeof signs)[number];

interface PendingRegister {
  readonly contact: string;
  /** The hashes of the address of record with each sign of the device. */
  readonly clients: Partial<Record<Sign, string>>;
}

/**
 * Finds the TCP or TLS connection on which a phone has registered since it lost the one of its dialog. Many phones
 * accept no connections, and do not refresh their subscriptions and calls after a reconnect.
 *
 * Only a REGISTER that the registrar has accepted for the same address of record counts. A connection may carry several
 * accounts, so each Contact user on it is a line with a successor of its own.
 */
export class PhoneFlows {
  readonly #options: PipelineOptions;
  readonly #registry: FlowRegistry | undefined;
  readonly #pending = new BoundedCache<PendingRegister>(registrationLimits.pendingMax);

  constructor(options: PipelineOptions, registry: FlowRegistry | undefined) {
    this.#options = options;
    this.#registry = registry;
  }

  /** Observes a REGISTER. One that has passed a proxy is skipped, because its connection is not the phone's. */
  sent({ message, arrival: { transport, address, flow }, sender }: SipRequest): void {
    if (transport !== 'TCP' && transport !== 'TLS') return;
    if (sender !== undefined || message.secondVia !== undefined) return;
    const value = message.header('contact') ?? '';
    const contact = own(uriOf(value));
    const instance = headerParameter(value, '+sip.instance');
    const clientOf = (sign: Sign, device: string): string =>
      hash64([transport, uriOf(message.header('to')), sign, device].join('\n'));
    const clients =
      instance === undefined
        ? {
            'call-id': clientOf('call-id', message.callId),
            contact: clientOf('contact', `${address} ${contact}`),
          }
        : { instance: clientOf('instance', instance) };
    this.#pending.set(nameOf(message, flow), { contact, clients });
  }

  /** Observes the 2xx to a REGISTER. */
  accepted(response: SipMessage): void {
    const { names, stamper } = this.#options;
    const path = readReturnPath(response, stamper);
    if (path?.ingressPeer !== names.self) return;
    const pending = this.#pending.peek(nameOf(response, path.flow));
    if (pending === undefined || !hasBinding(response, pending.contact)) return;
    const flow = { peer: names.self, flow: path.flow };
    for (const sign of signs) {
      const client = pending.clients[sign];
      if (client !== undefined)
        this.#registry?.registered(client, lineOf(flow, pending.contact, sign));
    }
  }

  /** Returns the token of a connection that has replaced one of those on which an in-dialog request has failed. */
  successorOf({ callId, requestUri }: SipMessage, failed: readonly Flow[]): FlowToken | undefined {
    const { stamper } = this.#options;
    const failedNames = failed.map(flowNameOf);
    const latest = failed
      .flatMap((flow) => signs.map((sign) => lineOf(flow, requestUri, sign)))
      .flatMap((line) => this.#registry?.latestOf(line) ?? [])
      .map(flowOfName)
      .find((flow) => !failedNames.includes(flowNameOf(flow)));
    if (latest === undefined) return undefined;
    const token = readFlowToken(
      dialogToken(latest.peer, latest.flow, callId, stamper),
      callId,
      stamper,
    );
    return typeof token === 'object' ? token : undefined;
  }
}

function lineOf(flow: Flow, contact: string, sign: Sign): string {
  return `${flowNameOf(flow)} ${hash64(sign, ' ', readUri(contact)?.user ?? '')}`;
}

/** The name includes the To header, so that one user's response cannot count for another's request. */
function nameOf(message: SipMessage, flow: FlowId): string {
  return hash64([flow, message.callId, message.cseqNumber, uriOf(message.header('to'))].join('\n'));
}
