import {
  digestChallenge,
  provesSecret,
  readCredentials,
  type Credentials,
} from '../protocol/sip/digest.ts';
import {
  buildResponse,
  parseSipMessage,
  type ResponseParts,
  type SipMessage,
} from '../protocol/sip/index.ts';
import type { Host } from './network.ts';
import type { UserAgent } from './user-agent.ts';

/** The realm and nonce of a carrier's challenges, and the To tag of the responses that its border sends. */
const borderName = 'carrier';

/**
 * The stateless front of a carrier's user agent. It answers the peers' gateway probes and demands the trunk's account,
 * so that a test sees neither probes nor challenged requests.
 */
export class CarrierBorder implements Host {
  readonly name: string;
  readonly #agent: UserAgent;
  readonly #account: Credentials | undefined;

  constructor(agent: UserAgent, account: Credentials | undefined) {
    this.name = agent.name;
    this.#agent = agent;
    this.#account = account;
  }

  isListening(): boolean {
    return this.#agent.isListening();
  }

  receive(bytes: Buffer, from: string): void {
    const parsed = parseSipMessage(bytes);
    if (parsed.ok && parsed.message.isRequest) {
      const request = parsed.message;
      if (request.toTag === borderName) return;
      const own = request.toTag === undefined ? this.#responseTo(request) : undefined;
      if (own !== undefined)
        return this.#agent.options.sendResponse(
          buildResponse(request, { ...own, toTag: borderName }),
          from,
        );
    }
    this.#agent.receive(bytes);
  }

  #responseTo(request: SipMessage): ResponseParts | undefined {
    const { method, requestUri } = request;
    if (method === 'OPTIONS' && !requestUri.includes('@')) return { status: 200 };
    if (method === 'CANCEL' || this.#account === undefined) return undefined;
    const [status, challenge, answer] =
      method === 'REGISTER'
        ? ([401, 'WWW-Authenticate', 'authorization'] as const)
        : ([407, 'Proxy-Authenticate', 'proxy-authorization'] as const);
    const presented = readCredentials(request, borderName, answer);
    if (presented !== undefined && provesSecret(presented, presented.ha1Of(this.#account.password)))
      return undefined;
    return {
      status,
      headers: [[challenge, digestChallenge(borderName, borderName, 'MD5', false)]],
    };
  }
}
