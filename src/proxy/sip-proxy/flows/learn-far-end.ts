import { parseAddress } from '../../../base/network.ts';
import {
  Edits,
  HeaderId,
  parseSipMessage,
  readRouteUri,
  routeValues,
  type RouteUri,
  type RouteValue,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import type { Arrival, SipNames } from '../arrival.ts';
import { destinationOf } from '../outgoing/next-hop.ts';
import type { PipelineOptions } from '../ports.ts';
import { hasDialogStamp } from '../recognise.ts';
import type { SipStage } from '../stage.ts';
import { listenerToRemember } from './caller-far-end.ts';
import {
  farEndParameter,
  farEndParameterIn,
  readFarEnd,
  scopeOfTo,
  type FarEnd,
  type FarEndScope,
} from './far-end.ts';
import { mayBeSprayer } from './hidden-client.ts';
import { restoreContacts } from './registered-contact.ts';

/** Edits a response from outside the cluster for the server that sent the request. */
export function farEndStage(options: PipelineOptions): SipStage {
  return {
    name: 'far-end',
    response: (response) => {
      const { message, arrival } = response;
      if (arrival === undefined || arrival.listener.type === 'internal') return response;
      const bytes =
        message.cseqMethod === 'REGISTER'
          ? restoreContacts(message, options.stamper)
          : learnFarEnd(message, arrival, options);
      const edited = bytes && parseSipMessage(bytes);
      return edited?.ok === true ? { ...response, message: edited.message } : response;
    },
  };
}

/**
 * Records the far end of an outgoing call (see `far-end.ts`) in a response that may create a dialog. RFC 3261 section
 * 16.7 step 8 lets a proxy rewrite its own Record-Route values in a response, and the caller takes its route set from
 * the response. Both of our values get the parameter, because some servers keep only one of them.
 *
 * @returns the edited response, or undefined if the response needs no change
 */
function learnFarEnd(
  response: SipMessage,
  arrival: Arrival,
  options: PipelineOptions,
): Buffer | undefined {
  const scope = response.status < 300 ? scopeOfTo(response) : undefined;
  if (scope === undefined || response.line(HeaderId.recordRoute) < 0) return undefined;
  const { names, stamper } = options;
  const values = routeValues(response, HeaderId.recordRoute);
  const uris = values.map(({ text }) => readRouteUri(text));
  const { outer, count } = findOwnValues(uris, scope, options);
  const uri = uris[outer];
  // A user part is a flow token, which already leads to the far end.
  if (uri?.user !== '') return undefined;
  const nextHop = outer > 0 ? uris[outer - 1] : readRouteUri(response.header('contact') ?? '');
  const farEnd = {
    ...readFarEnd(uri.parameters, { ...scope, tag: '' }, stamper),
    listener: listenerToRemember(arrival.listener, names),
    source: sourceToRemember(arrival, nextHop, options),
  };
  const parameter = farEndParameter(farEnd, scope, stamper);
  if (parameter === '') return undefined;
  const edits = new Edits(response);
  for (const value of values.slice(outer, outer + count)) setParameter(edits, value, parameter);
  return edits.toBuffer();
}

/**
 * Finds the Record-Route values that the cluster added when the request left: the outer one, and the inner one below it
 * if there is one. If the far end routed the call back into the cluster, further values of ours lie above them. Those
 * either follow their inner value, or have been edited when the response passed the cluster before.
 */
function findOwnValues(
  uris: readonly (RouteUri | undefined)[],
  scope: FarEndScope,
  { names, stamper }: PipelineOptions,
): { outer: number; count: number } {
  const isInner = (uri: RouteUri | undefined): boolean =>
    uri !== undefined && !isOuter(uri, names) && hasDialogStamp(uri, scope.callId, stamper);
  const outer = uris.findIndex(
    (uri, at) =>
      uri !== undefined &&
      isOuter(uri, names) &&
      !isInner(uris[at - 1]) &&
      readFarEnd(uri.parameters, scope, stamper) === undefined,
  );
  return { outer, count: outer >= 0 && isInner(uris[outer + 1]) ? 2 : 1 };
}

function isOuter({ hostPort }: RouteUri, { listeners, ofTrunks }: SipNames): boolean {
  const name = hostPort.toLowerCase();
  return (
    listeners.some(({ advertised }) => advertised.toLowerCase() === name) || ofTrunks.has(name)
  );
}

/** Returns the source of a response, unless the next hop's URI already names it or the source may be a sprayer. */
function sourceToRemember(
  { transport, address, port }: Arrival,
  nextHop: RouteUri | undefined,
  { config, names }: PipelineOptions,
): FarEnd['source'] {
  const mayBeProxied = transport === 'UDP' && config.sip.useIpLoadBalancerAddressInViaHeaders;
  if (mayBeProxied && mayBeSprayer(address, names)) return undefined;
  const source = { transport, address, port };
  // A TLS source is always kept, because its connection is reused only with the verified name.
  return transport !== 'TLS' && isNamedBy(nextHop, source) ? undefined : source;
}

function isNamedBy(uri: RouteUri | undefined, source: NonNullable<FarEnd['source']>): boolean {
  const named = destinationOf(uri, false);
  if (named?.scheme !== 'sip') return false;
  const { transport = 'UDP', port = 5060, host } = named;
  const isSameHost = parseAddress(host)?.join() === parseAddress(source.address)?.join();
  return isSameHost && transport === source.transport && port === source.port;
}

function setParameter(edits: Edits, { text, start, end }: RouteValue, parameter: string): void {
  const others = text.replace(farEndParameterIn(text), '');
  const close = others.lastIndexOf('>');
  if (close >= 0)
    edits.replace(start, end, others.slice(0, close) + parameter + others.slice(close));
}
