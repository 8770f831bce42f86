import { BoundedCache } from '../../base/bounded-cache.ts';
import { formatHostPort } from '../../base/network.ts';
import { applicationNode } from '../config/sections/application.ts';
import type { ServerNode, SipServer } from '../io/upstream-sip/server.ts';
import { parseSipMessage, uriParameter, type SipMessage } from '../../protocol/sip/index.ts';
import { addressOf } from '../../proxy/sip-proxy/addressed.ts';
import { forwardingLimits } from '../../proxy/sip-proxy/limits.ts';
import { looseRoute } from '../../proxy/sip-proxy/outgoing/next-hop.ts';

/**
 * Finds the messages that must go to one of a server's `extraServerNodes`. FreeSWITCH calls out from another port than the
 * one that takes calls, and each port knows only its own dialogs. Its Contact names that port, so the Request-URI of later
 * requests does too (RFC 3261 section 12.2.1.1).
 */
export class ServerPorts {
  /** The branches of the initial requests that have named a further port. The ACK of their failure names it too. */
  readonly #initial = new BoundedCache<true>(forwardingLimits.callsRemembered);

  /** Returns undefined for a message that goes to the server's main address. */
  nodeFor(server: SipServer, bytes: Buffer): ServerNode | undefined {
    const parsed = server.extraServerNodes.length > 0 ? parseSipMessage(bytes) : undefined;
    if (parsed?.ok !== true) return undefined;
    const { message } = parsed;
    const node = nodeAt(nextHopOf(message, server.transport), server);
    if (node === undefined || !message.isRequest) return node;
    const branch = message.topVia?.branch ?? '';
    // A caller must not choose the port for a new call, because each port has its own access rules.
    if (message.toTag === undefined) this.#initial.set(branch, true);
    return this.#initial.peek(branch) === undefined ? node : undefined;
  }
}

/** Returns the `host:port` that a message names as its receiver, or an empty string if it names another transport. */
function nextHopOf(message: SipMessage, transport: SipServer['transport']): string {
  if (!message.isRequest) return message.topVia?.sentBy ?? '';
  const uri = looseRoute(message) ?? message.target;
  if (uri === undefined) return '';
  const named = uri.scheme === 'sips' ? 'tls' : uriParameter(uri.parameters, 'transport');
  return (named?.toLowerCase() ?? 'udp') === transport ? addressOf(uri) : '';
}

/** A server behind NAT writes its public address, so a port that is not a usual one identifies a node too. */
function nodeAt(address: string, server: SipServer): ServerNode | undefined {
  const nodes = server.extraServerNodes.map((node) => applicationNode(node, server.port));
  const usualPorts = [server.port, 5060, 5061];
  return (
    nodes.find(({ host, port }) => formatHostPort(host, port) === address) ??
    nodes.find(({ port }) => !usualPorts.includes(port) && address.endsWith(`:${port}`))
  );
}
