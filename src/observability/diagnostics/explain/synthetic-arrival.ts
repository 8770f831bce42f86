import type { SipMessage, Via } from '../../../protocol/sip/index.ts';
import type { ClusterView } from '../../../cluster/view/index.ts';
import type {
  Arrival,
  ListenerNames,
  SipNames,
  SipTransport,
} from '../../../proxy/sip-proxy/arrival.ts';
import type { Trunks } from '../../../proxy/sip-proxy/trunks/trunks.ts';
import type { Source } from './explanation.ts';
import {
  applicationTcpFlow,
  applicationUdpFlow,
  flowLetters,
} from '../../../proxy/sip-proxy/flows/flow-id.ts';

/**
 * Reconstructs how a saved SIP request would have arrived: its source address, transport and listener.
 *
 * @param statedSource the source address from the user or the capture, which takes precedence over the top Via
 * @param statedName the name of the listener from the user
 * @returns the arrival, or an error message if the request could not have been received
 */
export function syntheticArrival(
  { topVia }: SipMessage,
  statedSource: Source | undefined,
  names: SipNames,
  view: ClusterView,
  trunks?: Trunks,
  statedName?: string,
): Arrival | string {
  const listeners = names.listeners.filter(
    ({ name }) => statedName === undefined || name === statedName,
  );
  const [first] = listeners;
  if (first === undefined) return 'this peer has no SIP listener (sip.listeners)';
  if (topVia === undefined)
    return 'the SIP request has no valid Via header, so a peer would drop it';
  const transport = topVia.transport in flowLetters ? (topVia.transport as SipTransport) : 'UDP';
  const { address, port } = statedSource ?? sourceOf(topVia);
  const host = address.includes(':') ? `[${address}]` : address;
  if (view.applications.has(`${host}:${port}`)) {
    const { name: _, ...unnamed } = first;
    const listener = {
      ...(statedName === undefined ? unnamed : first),
      type: 'internal',
      transport,
      flow: applicationUdpFlow,
    } as const;
    return {
      transport,
      address,
      port,
      flow: transport === 'UDP' ? applicationUdpFlow : applicationTcpFlow(0),
      listener,
    };
  }
  const listener = listenerOf(transport, trunks?.at(address)[0]?.listener, listeners) ?? first;
  return { transport, address, port, flow: flowAt(listener, transport), listener };
}

/** Returns the first listener of a transport, preferring those with the name that the sender's trunk gives. */
function listenerOf(
  transport: SipTransport,
  name: string | undefined,
  listeners: readonly ListenerNames[],
): ListenerNames | undefined {
  const fitting = listeners.filter((each) => each.transport === transport);
  return fitting.find((each) => name !== undefined && each.name === name) ?? fitting[0];
}

/**
 * Returns the source from `received` and `rport` if present, and otherwise from sent-by (RFC 3261 section 18.2.1, RFC
 * 3581).
 */
function sourceOf({ received, rport, host, port = 5060 }: Via): Source {
  const address = (received ?? host).replace(/^\[|\]$/g, '');
  return { address, port: Number(rport ?? '') || port };
}

/** Returns a flow id at the listener. The real connection is unknown, so connection number 0 stands in for it. */
function flowAt({ flow }: ListenerNames, transport: SipTransport): string {
  const name = flow ?? `${flowLetters[transport]}0`;
  return transport === 'UDP' ? name : `${name}-0`;
}
