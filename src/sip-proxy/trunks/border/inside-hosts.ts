import { hostOf as hostOfProcess } from '../../../cluster/tables/index.ts';
import type { ClusterView } from '../../../cluster/view/index.ts';
import { canonicalName, nameOfLine, type Edits, type SipMessage } from '../../../sip/index.ts';
import { withoutBrackets } from '../../flows/client-address.ts';
import { scopeOf } from '../../flows/hidden-client.ts';
import type { PipelineOptions } from '../../ports.ts';
import { hostOf } from '../addressed-trunk.ts';
import { partyFields } from '../translation/fields.ts';
import { gatewayNames, type Trunk } from '../trunks.ts';

/* Servers write their own address into the headers that name a party. These do not come back, so they need no seal. */

type Tools = Pick<PipelineOptions, 'view' | 'names' | 'trunks' | 'config'>;

const hostInUri = /(\bsips?:(?:[^@<>\s]{0,256}@)?)([\w.:[\]-]+)/giu;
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

/** Puts the cluster's public address in the place of inside hosts. */
export function hideHosts(
  edits: Edits,
  message: SipMessage,
  address: string,
  trunk: Trunk,
  tools: Tools,
): void {
  const inUris = (value: string, isHidden: typeof isInside, shown: string): string =>
    value.replaceAll(hostInUri, (whole, before: string, host: string) =>
      hostOf(host) !== hostOf(address) && isHidden(host, tools, trunk) ? before + shown : whole,
    );
  const hidden = (name: string, value: string): string => {
    // The carrier sends a request to such a URI, and a private address may be a PBX that it can reach.
    if (name === 'refer-to' || (name === 'contact' && listsDestinations(message)))
      return inUris(value, isOfSite, address);
    if (name === 'warning')
      return value.replaceAll(hostInWarning, (_, code: string) => code + hostOf(address));
    return name === 'call-info' || Object.hasOwn(partyFields, name)
      ? inUris(value, isInside, hostOf(address))
      : value;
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
