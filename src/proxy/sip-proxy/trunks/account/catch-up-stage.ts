import { tableLimits } from '../../../../cluster/tables/index.ts';
import { slowLinkLimits } from '../../limits.ts';
import type { PipelineOptions } from '../../ports.ts';
import type { SipStage } from '../../stage.ts';
import type { WaitKind } from '../../waiting.ts';
import { dialledTrunk } from '../dialled-trunk.ts';
import { hasFasterTrunk } from './sending-peer.ts';

const catchUpWait: WaitKind = {
  dropReason: 'stood-still',
  messagesMax: slowLinkLimits.heldMax,
  bytesMax: slowLinkLimits.heldBytesMax,
};

/** Holds the new calls through a trunk after a start or pause of this peer, until it knows which peer has the registration. */
export function catchUpStage({
  trunks,
  accounts,
  schedule,
  now,
}: PipelineOptions): SipStage | undefined {
  const registering = new Set(trunks?.all.filter((it) => it.register).map(({ name }) => name));
  if (accounts === undefined || registering.size === 0) return undefined;
  const wait = (trunk: string, untilMs: number, goOn: () => void): void => {
    if (accounts.isKnown(trunk) || now() >= untilMs) goOn();
    else schedule(now() + slowLinkLimits.retryMs, () => wait(trunk, untilMs, goOn));
  };
  return {
    name: 'catch-up',
    waitsFor: catchUpWait,
    request: (request) => {
      const trunk = request.message.method === 'INVITE' ? (dialledTrunk(request) ?? '') : '';
      if (!registering.has(trunk) || accounts.isKnown(trunk)) return request;
      if (hasFasterTrunk(request, { trunks })) return request;
      return {
        kind: 'wait',
        start: (resume) => wait(trunk, now() + tableLimits.catchUpMs, () => resume(request)),
        otherwise: () => request,
      };
    },
  };
}
