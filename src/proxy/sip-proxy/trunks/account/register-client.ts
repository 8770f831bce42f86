import { digestOf } from '../../../../cluster/routing/routing-key.ts';
import {
  buildRequest,
  isChallenge,
  messageOf,
  type SipMessage,
} from '../../../../protocol/sip/index.ts';
import { transactionLimits } from '../../../../protocol/sip/limits.ts';
import type { Arrival, ListenerNames } from '../../arrival.ts';
import type { FlowId } from '../../flows/flow-id.ts';
import type { SipTarget } from '../../sip-target.ts';
import { GatewayRequests, type GatewayRequestTools } from '../gateway-requests.ts';
import { carrierHost } from '../gateways.ts';
import { contactAddress } from '../translation/advertised-contact.ts';
import { gatewayNames, type Trunk } from '../trunks.ts';
import { grantedMs, secondsOf } from './bindings.ts';
import { answersOf, withChallenge, type Challenges } from './challenges.ts';
import { accountLimits } from './limits.ts';

export interface RegisterTools extends GatewayRequestTools {
  readonly random: () => number;
  /** Returns the listener from which a request of a trunk leaves, under the name that the trunk advertises. */
  readonly listenerFor: (target: SipTarget, trunk: Trunk) => ListenerNames | undefined;
}

/** One attempt to register at one machine. */
export interface RegisterOrder {
  readonly trunk: Trunk & Required<Pick<Trunk, 'register'>>;
  readonly target: SipTarget;
  /** The Request-URI, if a redirection has named one. */
  readonly uri?: string;
  /** The lifetime to request. 0 removes the registration. */
  readonly lifetimeMs: number;
  /** The Contact that another peer has registered, which is removed unless it equals ours. */
  readonly formerContact?: string | undefined;
  /** Whether no other machine is left to try, so that this one gets the full time to respond. */
  readonly isLast: boolean;
}

export type RegisterResult =
  | {
      readonly state: 'registered';
      readonly contact: string;
      readonly lifetimeMs: number;
      readonly connection: FlowId | undefined;
      readonly response: SipMessage;
    }
  | {
      /** `rejected` is an answer about the account, which another gateway would repeat. */
      readonly state: 'rejected' | 'unreachable';
      readonly cause: string;
      readonly retryAfterMs?: number;
      /** The Contact values of a redirection. */
      readonly contacts?: readonly string[];
    };

interface Exchange {
  readonly order: RegisterOrder;
  readonly challenges: Challenges;
  readonly request: SipMessage;
  readonly contact: string;
  readonly done: (result: RegisterResult) => void;
}

/**
 * Sends the cluster's own REGISTER requests (RFC 3261 section 10.2). Each process has its own Call-ID, so the peers need
 * not agree on a CSeq.
 */
export class RegisterClient {
  readonly requests: GatewayRequests;
  readonly #tools: RegisterTools;
  /** The digest hides the state of the random generator, so an outsider cannot predict a branch and forge a response. */
  #secret: string | undefined;
  readonly #sequences = new Map<string, number>();

  constructor(tools: RegisterTools) {
    this.#tools = tools;
    this.requests = new GatewayRequests('sailring-register-', tools);
  }

  register(order: RegisterOrder, done: Exchange['done'], challenges: Challenges = []): void {
    const { target, trunk, isLast } = order;
    const listener = this.#tools.listenerFor(target, trunk);
    if (listener === undefined)
      return done({ state: 'unreachable', cause: 'no listener can send to the gateway' });
    const contact = `sip:${trunk.register.contactUser}@${contactAddress(listener)}`;
    const request = this.#build(order, listener, contact, challenges);
    const branch = request.topVia?.branch ?? '';
    const timeoutMs = isLast ? transactionLimits.timeoutMs : accountLimits.nextGatewayMs;
    this.requests.send({ target, bytes: request.bytes, branch, timeoutMs }, (result, arrival) => {
      if (typeof result === 'string') done({ state: 'unreachable', cause: silenceCauses[result] });
      else this.#finish({ order, challenges, request, contact, done }, result, arrival);
    });
  }

  #finish(
    { order, challenges, request, contact, done }: Exchange,
    response: SipMessage,
    arrival: Arrival | undefined,
  ): void {
    const { status } = response;
    const { credentials } = order.trunk;
    if (status < 300)
      return done(successOf(contact, response, arrival, grantedMs(request, response)));
    if (isChallenge(status)) {
      const next = credentials ? withChallenge(challenges, response, credentials) : 'missing';
      if (typeof next !== 'string') return this.register(order, done, next);
      return done({ state: 'rejected', cause: `${status}: ${challengeCauses[next]}` });
    }
    // RFC 3261 section 10.2.8: the registrar names the shortest lifetime that it accepts.
    const leastMs = (secondsOf(response.header('min-expires')) ?? 0) * 1_000;
    const isTooBrief = status === 423 && 0 < order.lifetimeMs && order.lifetimeMs < leastMs;
    if (isTooBrief && leastMs <= accountLimits.lifetimeMaxMs)
      return this.register({ ...order, lifetimeMs: leastMs }, done);
    done(failureOf(response));
  }

  #build(
    { trunk, target, uri: redirectedUri, lifetimeMs, formerContact }: RegisterOrder,
    listener: ListenerNames,
    contact: string,
    challenges: Challenges,
  ): SipMessage {
    const { name, credentials, register, outgoingHeaders } = trunk;
    const sequence = (this.#sequences.get(name) ?? 0) + 1;
    this.#sequences.set(name, sequence);
    const { random, clock } = this.#tools;
    this.#secret ??= digestOf(`${random()} ${random()} ${clock.now()}`);
    const id = digestOf(`${this.#secret} ${name}`);
    const branch = `z9hG4bK${id}${digestOf(`${this.#secret} ${sequence}`)}`;
    // The address of record must be the same at every gateway.
    const domain = carrierHost(trunk, gatewayNames(trunk)[0] ?? '');
    const uri = redirectedUri ?? `sip:${domain}`;
    const record = `<sip:${register.user}@${domain.replace(/:\d+$/u, '')}>`;
    const answers = credentials
      ? answersOf(challenges, { method: 'REGISTER', uri }, credentials, branch)
      : [];
    const isMoved = formerContact !== undefined && formerContact !== contact;
    const origin = this.requests.originFor(trunk, listener, id);
    const bytes = buildRequest({
      ...{ method: 'REGISTER', uri, sequence, branch, sentBy: '', routes: [] },
      via: `SIP/2.0/${target.transport} ${origin.sentBy};rport;branch=${branch}`,
      from: `${record};tag=${id}`,
      to: record,
      callId: origin.callId,
      headers: [
        ['Contact', `<${contact}>`],
        ...(isMoved ? [['Contact', `<${formerContact}>;expires=0`] as const] : []),
        ['Expires', String(Math.ceil(lifetimeMs / 1_000))],
        ...answers.map((answer) => [answer.name, answer.value] as const),
        ...Object.entries(outgoingHeaders.set).map(([key, value]) => [key, String(value)] as const),
      ],
    });
    return messageOf(bytes);
  }
}

function successOf(
  contact: string,
  response: SipMessage,
  arrival: Arrival | undefined,
  lifetimeMs = 0,
): RegisterResult {
  const connection = arrival?.transport === 'UDP' ? undefined : arrival?.flow;
  return lifetimeMs > 0
    ? { state: 'registered', contact, lifetimeMs, connection, response }
    : { state: 'rejected', cause: '200 with expires=0' };
}

function failureOf(response: SipMessage): RegisterResult {
  const { status } = response;
  // The Contact of a 305 is a proxy, and that of a 380 is another service (RFC 3261 section 21.3).
  if (status < 400 && status !== 305 && status !== 380)
    return { state: 'rejected', cause: String(status), contacts: response.headers('contact') };
  const isTemporary = status === 408 || status === 480 || (status >= 500 && status < 600);
  const retryAfterMs = (secondsOf(response.header('retry-after')) ?? 0) * 1_000;
  return { state: isTemporary ? 'unreachable' : 'rejected', cause: String(status), retryAfterMs };
}

const silenceCauses = { unreachable: 'the gateway cannot be reached', timeout: 'no response' };

const challengeCauses = {
  missing: 'the trunk has no credentials',
  rejected: 'wrong user or password',
  unsupported: 'the challenge uses no supported digest algorithm',
} as const;
