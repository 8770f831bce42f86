import { featureLevels } from '../../../cluster/features.ts';
import type { SipMessage } from '../../../sip/index.ts';
import type { PipelineOptions, PipelinePorts } from '../../ports.ts';
import type { SipRequest } from '../../request.ts';
import type { SipTarget } from '../../sip-target.ts';
import { addressOf } from '../gateways.ts';
import { gatewayNames } from '../trunks.ts';
import { grantedMs, type Binding } from './bindings.ts';

/*
 * Makes a server's requests take the path of the trunk's registration: they go to the machine that has accepted it, and
 * leave from the peer that has sent it. The ingress peer keeps the transaction, and the other peer only sends the bytes.
 */

/** Reorders the targets of a request, and names the peer that sends to each. */
export function onRegisteredPath(
  request: SipRequest,
  targets: readonly SipTarget[],
  options: PipelineOptions,
): readonly SipTarget[] {
  const { accounts, trunks, view } = options;
  const { message, sender } = request;
  const [first] = targets;
  const trunk = trunks?.named(first?.trunk);
  if (first === undefined || trunk === undefined || sender === undefined) return targets;
  if (view().level < featureLevels.trunkAccounts) return targets;
  const isRegister = message.method === 'REGISTER';
  const bindings = accounts?.bindings;
  const binding = isRegister
    ? bindings?.of(trunk.name, sender)
    : bindings?.forCallsOf(trunk.name, sender);
  if (binding === undefined) return targets;
  // A refresh follows the order of the gateways, so the registration returns to a preferred one that has recovered.
  const isFree = isRegister || message.toTag !== undefined;
  const address = addressOf(binding.target);
  const isDown =
    trunks?.isDown(trunk.name, address) === true ||
    trunks?.pauses?.has(trunk.name, address) === true;
  const ordered =
    isFree || isDown ? targets : withFirst(binding, first, targets, gatewayNames(trunk));
  return ordered.map((it) => (it.trunk === trunk.name ? { ...it, sendingPeer: binding.peer } : it));
}

function withFirst(
  { target: registrar }: Binding,
  first: SipTarget,
  targets: readonly SipTarget[],
  gateways: readonly string[],
): readonly SipTarget[] {
  const same = targets.find((target) => addressOf(target) === addressOf(registrar));
  if (same !== undefined) return [same, ...targets.filter((target) => target !== same)];
  // DNS may return only some of a gateway's machines at a time.
  const isConfigured = first.gateway !== undefined && gateways.includes(registrar.gateway ?? '');
  return isConfigured
    ? [{ ...first, ...registrar, transport: first.transport }, ...targets]
    : targets;
}

/** Records the registration that a server has made at a trunk. */
export function registerAccepted(
  request: Pick<SipRequest, 'message' | 'sender'>,
  response: SipMessage,
  target: SipTarget,
  { accounts, names }: PipelineOptions,
): void {
  const lifetimeMs = grantedMs(request.message, response);
  const { trunk, sendingPeer = names.self } = target;
  if (lifetimeMs === undefined || trunk === undefined || request.sender === undefined) return;
  const peer = accounts?.isLinked(sendingPeer) === true ? sendingPeer : names.self;
  accounts?.bindings.set(trunk, request.sender, { peer, target, contact: '', lifetimeMs });
}

/** Returns ports that send a request through its target's `sendingPeer`, or directly if there is no link to that peer. */
export function throughRegistrant(ports: PipelinePorts, self: string): PipelinePorts {
  return {
    ...ports,
    send: (target, message, failed) => {
      const { sendingPeer = self, listener = anyListener } = target;
      const isRelayed =
        sendingPeer !== self && ports.relayToFlow(sendingPeer, listener, target, message);
      if (!isRelayed) ports.send(target, message, failed);
    },
  };
}

/** The flow in a relayed request whose trunk names no listener. */
const anyListener = 'any';
