import { digestOf } from '../../../cluster/routing/routing-key.ts';
import { brief, type Stamp, type Stamper } from '../../../cluster/routing/stamp.ts';
import { readUri, uriParameter, type RouteUri } from '../../../protocol/sip/index.ts';
import type { SipTransport } from './flow-id.ts';
import { defaultPool } from '../../../base/pool.ts';
import { digestWithTag, tagOfPool } from '../../../protocol/ring/index.ts';

/** Matches `;be=<signature>~<instance>~<host and port>~<transport>~~<pool tag>`. The original URI may have had no transport, and the default pool has no tag. */
const parameterPattern = /;be=([\w-]{11})~(([\w.-]+)~([\w.:[\]-]+)(?:~(\w+))?(?:~~([\w-]+))?)/;

/**
 * Converts a server's Contact into the URI that the provider stores (see `registered-contact.ts`).
 *
 * @param outer the cluster's `host:port` and transport towards the provider
 */
export function registeredUri(
  uri: RouteUri,
  { name, pool = defaultPool }: { readonly name: string; readonly pool?: string },
  outer: { readonly address: string; readonly transport: SipTransport },
  stamper: Stamper,
): string {
  const transport = uriParameter(uri.parameters, 'transport');
  const tag = pool === defaultPool ? '' : `~~${tagOfPool(pool)}`;
  const text = `${name}~${uri.hostPort}${transport ? `~${transport}` : ''}${tag}`;
  const parameter = `;be=${brief(stamper.sign('contact', text))}~${text}`;
  const isDefault = outer.transport === 'UDP' && transport === undefined;
  const parameters = withTransport(
    uri.parameters,
    isDefault ? undefined : outer.transport.toLowerCase(),
  );
  return withAddress(uri, outer.address, parameters + parameter);
}

/**
 * Reads a URI that {@link registeredUri} wrote.
 *
 * @returns the server's original URI and the stamp of its instance, or undefined if the cluster did not sign the URI
 */
export function readRegisteredUri(
  text: string,
  stamper: Stamper,
): { readonly uri: string; readonly stamp: Stamp } | undefined {
  const uri = text.includes(';be=') ? readUri(text) : undefined;
  const match = uri && parameterPattern.exec(uri.parameters);
  if (!uri || !match) return undefined;
  const [parameter, signature = '', signed = '', beroute = '', hostPort = '', transport, tag] =
    match;
  if (!stamper.verifyBrief('contact', signed, signature)) return undefined;
  const parameters = withTransport(uri.parameters.replace(parameter, ''), transport);
  return {
    uri: withAddress(uri, hostPort, parameters),
    stamp: { bekey: digestWithTag(digestOf(beroute), tag ?? ''), beroute },
  };
}

function withAddress({ scheme, user }: RouteUri, hostPort: string, parameters: string): string {
  return `${scheme}:${user === '' ? '' : `${user}@`}${hostPort}${parameters}`;
}

/** Sets or removes the `transport` parameter. It keeps its position, because some servers compare Contacts as text. */
function withTransport(parameters: string, transport: string | undefined): string {
  const pattern = /;transport=[^;]*/i;
  const parameter = transport === undefined ? '' : `;transport=${transport}`;
  return pattern.test(parameters) ? parameters.replace(pattern, parameter) : parameters + parameter;
}
