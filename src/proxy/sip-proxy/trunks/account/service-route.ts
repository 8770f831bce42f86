import type { PipelineOptions } from '../../ports.ts';
import type { RequestEditor, SipRequest } from '../../request.ts';
import type { SipStage } from '../../stage.ts';
import type { Bindings } from './bindings.ts';

/**
 * Preloads a server's initial requests with the Service-Route of the trunk's registration (RFC 3608 section 6.1). The
 * request still goes to a gateway, which acts as the outbound proxy of that section.
 */
export function serviceRouteStage({ trunks, accounts }: PipelineOptions): SipStage | undefined {
  if (accounts === undefined || (trunks?.all.length ?? 0) === 0) return undefined;
  return {
    name: 'service-route',
    request: (request) => {
      const { sender, editors } = request;
      if (sender === undefined || !needsRoute(request)) return request;
      return { ...request, editors: [...editors, routeEditor(accounts.bindings, sender)] };
    },
  };
}

/** A server that has written further Routes has chosen the path itself. Only an ACK to a failure lacks a stamp. */
function needsRoute({ message: { method, toTag }, recognised }: SipRequest): boolean {
  if (method === 'REGISTER' || recognised.nextRoute !== undefined) return false;
  return toTag === undefined || (method === 'ACK' && recognised.stamp === undefined);
}

/**
 * Returns the editor of one transaction. It keeps the route of each trunk that it has tried, because the CANCEL and the
 * ACK to a failure must repeat that route even if a refresh has changed it (RFC 3261 sections 9.1 and 17.1.1.3).
 */
function routeEditor(bindings: Bindings, sender: string): RequestEditor {
  let routes: Map<string, string> | undefined;
  return (edits, request, outside) => {
    const trunk = outside?.trunk?.name;
    // The ACK and the BYE with which the peer ends a late answer have the editors of their INVITE.
    if (trunk === undefined || !needsRoute(request)) return;
    routes ??= new Map();
    const route = routes.get(trunk) ?? bindings.forCallsOf(trunk, sender)?.serviceRoute ?? '';
    routes.set(trunk, route);
    if (route !== '')
      edits.insert(
        request.message.bodyStart - 2,
        Buffer.from(`Route: ${route}\r\n`).toString('latin1'),
      );
  };
}
