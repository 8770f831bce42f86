import { hostOf as hostOfProcess } from '../../../../cluster/tables/index.ts';
import type { ClusterView } from '../../../../cluster/view/index.ts';
import {
  canonicalName,
  nameOfLine,
  type Edits,
  type SipMessage,
} from '../../../../protocol/sip/index.ts';
import { withoutBrackets } from '../../flows/client-address.ts';
import { scopeOf } from '../../flows/hidden-client.ts';
import type { PipelineOptions } from '../../ports.ts';
import { hostOf } from '../addressed-trunk.ts';
import { contactAddress, type PublicAddress } from '../translation/advertised-contact.ts';
import { partyFields } from '../translation/fields.ts';
import { gatewayNames, type Trunk } from '../trunks.ts';

/* Servers write their own address into the headers that name a party. These do not come back, so they need no seal. */

type Tools = Pick<PipelineOptions, 'view' | 'names' | 'trunks' | 'config'>;

const hostInUri = /(\bsips?:(?:[^@<>\s]{0,256}@)?)([\w.:[\]-]+)/giu;
/** Also matches the bracket or equals sign before a URI, and the parameters after its host. */
const targetUri = new RegExp(
  String.raw`([<=]?)${hostInUri.source}((?:;[\w.%+=-]*(?![^;<>?,\s]))*)`,
  'giu',
);
const transportParameter = /;transport=[^;]*/giu;
/** Matches the `warn-agent` of RFC 3261 section 20.43. */
const hostInWarning = /(\b\d{3} )[\w.:[\]-]+(?= ")/gu;

const hostsByView = new WeakMap<ClusterView, ReadonlySet<string>>();

/** Whether a host belongs to a server or a peer, or is a private address that is not the carrier's. */
export function isInside(hostPort: string, tools: Tools, trunk: Trunk): boolean {
  if (isOfSite(hostPort, tools)) return true;
  const address = withoutBrackets(hostOf(hostPort));
  if (scopeOf(address) === 'public') return false;
  if (tools.trunks?.at(address).some(({ name }) => name === trunk.name) === true) return false;
  const ofCarrier = [trunk.domain ?? '', trunk.from?.host ?? '', ...gatewayNames(trunk)];
  return !ofCarrier.some((it) => withoutBrackets(hostOf(it)) === address);
}

function isOfSite(hostPort: string, { view, names, config }: Tools): boolean {
  let hosts = hostsByView.get(view());
  if (hosts === undefined) {
    const servers = [...view().instances.values()].flatMap((it) => it.applications);
    const peers = [...(names.ofPeers?.() ?? []), ...names.listeners.map(({ own }) => own)];
    if (config.sip.floating?.internal !== undefined) peers.push(config.sip.floating.internal);
    hostsByView.set(view(), (hosts = new Set([...servers, ...peers].map(hostOf))));
  }
  return hosts.has(hostOf(hostPort));
}

/** Returns the user of a URI for the carrier. By default, an embedded module calls under the name of its process. */
export function publicUser(user: string, { view }: Pick<Tools, 'view'>): string {
  const { instances } = view();
  const instance = instances.get(user) ?? instances.get(hostOfProcess(user));
  return instance?.applications.length === 0 ? 'sailring' : user;
}

/** Whether the Contact of a response lists other destinations instead of its sender (RFC 3261 sections 10.3 and 21.3). */
export function listsDestinations({ status, cseqMethod, isRequest }: SipMessage): boolean {
  return !isRequest && (cseqMethod === 'REGISTER' || (status >= 300 && status < 400));
}

/** Replaces the site's addresses and transports with those at which the carrier reaches the cluster. */
function withPublicTargets(value: string, address: PublicAddress, tools: Tools): string {
  return value.replaceAll(
    targetUri,
    (whole, opener: string, before: string, host: string, parameters: string) => {
      if (hostOf(host) === hostOf(address.advertised) || !isOfSite(host, tools)) return whole;
      const uri = before + contactAddress(address);
      const kept = parameters.replaceAll(transportParameter, '');
      // A URI within a parameter of another one (RFC 4458) can have neither brackets nor parameters of its own.
      if (opener === '=') return opener + before + address.advertised + kept;
      if (opener === '<' || address.transport === 'UDP') return opener + uri + kept;
      // Without brackets, the transport would be a parameter of the header (RFC 3261 section 20).
      return `<${uri}>${kept}`;
    },
  );
}

/** Puts the cluster's public address in the place of inside hosts. */
export function hideHosts(
  edits: Edits,
  message: SipMessage,
  address: PublicAddress,
  trunk: Trunk,
  tools: Tools,
): void {
  const publicHost = hostOf(address.advertised);
  const inParties = (value: string): string =>
    value.replaceAll(hostInUri, (whole, before: string, host: string) =>
      hostOf(host) !== publicHost && isInside(host, tools, trunk) ? before + publicHost : whole,
    );
  const hidden = (name: string, value: string): string => {
    // The carrier sends a request to such a URI, and a private address may be a PBX that it can reach.
    if (name === 'refer-to' || (name === 'contact' && listsDestinations(message)))
      return withPublicTargets(value, address, tools);
    if (name === 'warning')
      return value.replaceAll(hostInWarning, (_, code: string) => code + publicHost);
    return name === 'call-info' || Object.hasOwn(partyFields, name) ? inParties(value) : value;
  };
  for (let line = 0; line < message.lineCount; line++) {
    const value = message.latin1(line);
    const name = canonicalName(nameOfLine(message, line));
    // A registrar returns the Path only for information (RFC 3327 section 5.1).
    if (name === 'path' && !message.isRequest)
      edits.remove(message.lineStart(line), message.lineEnd(line));
    const shown = hidden(name, value);
    if (shown !== value) edits.replace(message.valueStart(line), message.valueEnd(line), shown);
  }
}
