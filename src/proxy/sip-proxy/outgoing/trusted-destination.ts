import { buildRequest, parseSipMessage } from '../../../protocol/sip/index.ts';
import { moduleArrival } from '../module-flow.ts';
import type { PipelineOptions } from '../ports.ts';
import { withMessage } from '../request.ts';
import type { SipDestination } from '../sip-target.ts';
import { dialledTrunk } from '../trunks/dialled-trunk.ts';
import { isGateway } from '../trunks/gateways.ts';
import { isRoutedByNumber } from '../trunks/outbound-routes.ts';
import { isRedirected } from '../trunks/redirections.ts';
import type { Trunks } from '../trunks/trunks.ts';
import { destinationOf, nextHopOf } from './next-hop.ts';
import { exitOf } from './outgoing.ts';

/**
 * Returns whether a module's new call would go to a trunk or stay in the cluster, which is the trust domain of RFC 3325.
 * No name is resolved, because a phone could register a Contact whose name leads to a trunk only for this check.
 */
export function isTrustedDestination(
  uri: string,
  routes: readonly string[],
  options: PipelineOptions,
): boolean {
  const { names, trunks, stamper } = options;
  const parties = { from: '<sip:module.invalid>;tag=1', to: `<${uri}>` };
  const transaction = { sentBy: 'module.invalid', branch: 'z9hG4bK1', callId: '1', sequence: 1 };
  const parsed = parseSipMessage(
    buildRequest({ method: 'INVITE', uri, routes, ...parties, ...transaction }),
  );
  if (!parsed.ok) return false;
  const arrival = moduleArrival(names.publicAddress);
  const sender = options.view().instance;
  const context = { arrival, sender, trunk: undefined, editors: [], attempt: '' };
  const request = withMessage(context, parsed.message, options);
  const exit = exitOf(request, options);
  if (exit !== 'target') return exit === undefined;
  if (isRoutedByNumber(request, options)) return true;
  // A redirected call tries the host that the carrier has named before the gateways of its trunk.
  if (dialledTrunk(request) !== undefined && !isRedirected(request.message, stamper)) return true;
  const destination = destinationOf(nextHopOf(request), false);
  return destination !== undefined && trunks !== undefined && isListed(destination, trunks);
}

/** Whether the `sources`, the `gateways` or the `domain` of a trunk contain a destination. */
function isListed({ host, port = 5060 }: SipDestination, trunks: Trunks): boolean {
  const isHost = (name = ''): boolean => name.toLowerCase() === host.toLowerCase();
  return (
    trunks.at(host).length > 0 ||
    isGateway({ transport: 'UDP', address: host, port, serverName: host }, trunks) ||
    trunks.all.some(({ sources, domain }) => [...sources, domain].some(isHost))
  );
}
