import type { SipMessage } from '../../../../protocol/sip/index.ts';
import type { PipelineOptions, PipelinePorts } from '../../ports.ts';
import type { SipRequest } from '../../request.ts';
import type { SipTarget } from '../../sip-target.ts';
import { addressOf } from '../gateways.ts';
import { gatewayNames, type Trunks } from '../trunks.ts';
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
  const { trunks } = options;
  const [first] = targets;
  const trunk = trunks?.named(first?.trunk);
  if (first === undefined || trunks === undefined || trunk === undefined) return targets;
  const binding = bindingOf(request, trunk.name, options);
  if (binding === undefined) return targets;
  // A refresh follows the order of the gateways, so the registration returns to a preferred one that has recovered.
  const isFree = request.message.method === 'REGISTER' || request.message.toTag !== undefined;
  const isKept = isFree || isAvoided(trunk.name, addressOf(binding.target), trunks);
  const ordered = isKept ? targets : withFirst(binding, first, targets, gatewayNames(trunk));
  return ordered.map((it) => (it.trunk === trunk.name ? { ...it, sendingPeer: binding.peer } : it));
}

/** A server's REGISTER follows only its own registration, because each server may have its own account. */
export function bindingOf(
  { message, sender }: SipRequest,
  trunk: string,
  { accounts }: PipelineOptions,
): Binding | undefined {
  if (accounts === undefined || sender === undefined) return undefined;
  const { bindings } = accounts;
  return message.method === 'REGISTER'
    ? bindings.of(trunk, sender)
    : bindings.forCallsOf(trunk, sender);
}

function isAvoided(trunk: string, address: string, trunks: Trunks): boolean {
  return trunks.isDown(trunk, address) || trunks.pauses?.has(trunk, address) === true;
}

function withFirst(
  { target: registrar }: Binding,
  first: SipTarget,
  targets: readonly SipTarget[],
  gateways: readonly string[],
): readonly SipTarget[] {
  const same = targets.find((target) => addressOf(target) === addressOf(registrar));
  if (same !== undefined)
    return [{ ...same, isRegistrar: true }, ...targets.filter((target) => target !== same)];
  // DNS may return only some of a gateway's machines at a time.
  const isConfigured = first.gateway !== undefined && gateways.includes(registrar.gateway ?? '');
  return isConfigured
    ? [{ ...first, ...registrar, transport: first.transport, isRegistrar: true }, ...targets]
    : targets;
}

/** Records the registration that a server has made at a trunk. */
export function registerAccepted(
  request: Pick<SipRequest, 'message' | 'sender'>,
  response: SipMessage,
  target: SipTarget,
  { accounts, names, presence }: PipelineOptions,
): void {
  const lifetimeMs = grantedMs(request.message, response);
  const { trunk, sendingPeer = names.self } = target;
  if (lifetimeMs === undefined || trunk === undefined || request.sender === undefined) return;
  const peer = presence.wayTo(sendingPeer) === undefined ? names.self : sendingPeer;
  const binding = { peer, target, contact: '', lifetimeMs };
  accounts?.bindings.set(trunk, request.sender, binding, response);
}

/** Returns ports that send a request through its target's `sendingPeer`, or directly if there is no way to that peer. */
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
