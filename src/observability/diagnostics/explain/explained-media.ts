import type { Engines } from '../../../proxy/media/engines.ts';
import { sdpOf } from '../../../proxy/media/sdp-body.ts';
import { anchorsOfRoutes, type Anchor } from '../../../proxy/sip-proxy/media/anchor.ts';
import { planSession } from '../../../proxy/sip-proxy/media/plan.ts';
import { noEngine } from '../../../proxy/sip-proxy/own-response.ts';
import type {
  MediaAnchoring,
  PipelineOptions,
  PipelinePorts,
} from '../../../proxy/sip-proxy/ports.ts';
import type { SipRequest } from '../../../proxy/sip-proxy/request.ts';
import type { Outcome, SipResponse } from '../../../proxy/sip-proxy/stage.ts';
import type { SeenMedia } from './explanation.ts';

/** Takes the place of media anchoring in a dry run. It records the decision, and sends no command to an engine. */
export class DryAnchoring implements MediaAnchoring {
  seen: SeenMedia | undefined;
  readonly #engines: Pick<Engines, 'ranked'>;
  readonly #options: PipelineOptions;

  constructor(engines: Pick<Engines, 'ranked'>, options: PipelineOptions) {
    // A dry run queries no DNS, so the host stands for its address.
    const ports: Pick<PipelinePorts, 'resolve' | 'numberKnown' | 'defect'> = {
      resolve: (
        { host, port = 5060, scheme, transport = scheme === 'sips' ? 'TLS' : 'UDP' },
        _seed,
        found,
      ) => found([{ address: host, serverName: host, port, transport }]),
      numberKnown: (number) => options.ports.numberKnown(number),
      defect: (error) => options.ports.defect(error),
    };
    this.#engines = engines;
    this.#options = { ...options, ports: ports as PipelinePorts };
  }

  request(request: SipRequest): Outcome<SipRequest> {
    const { method, toTag } = request.message;
    if (method !== 'INVITE' || toTag !== undefined) {
      const [anchor] = anchorsOfRoutes(request, this.#options.stamper);
      this.seen = anchor && anchored(anchor);
      return request;
    }
    return {
      kind: 'wait',
      start: (resume) => this.#plan(request, resume),
      otherwise: () => request,
    };
  }

  received(response: SipResponse): SipResponse {
    return response;
  }

  response(): void {
    // A dry run has no responses.
  }

  #plan(request: SipRequest, resume: (outcome: Outcome<SipRequest>) => void): void {
    planSession(request, sdpOf(request.message), this.#options, (session) => {
      const [engine] = this.#engines.ranked(request.message.callId);
      if (session === undefined) {
        const why =
          'its trunk, listener or pool has "media: none", or it is between two servers or two clients';
        this.seen = { state: 'none', why };
      } else if (engine === undefined || engine.state === 'down') {
        this.seen = { state: 'none', why: 'all media engines are down or draining' };
        return resume({ kind: 'answer', answer: noEngine });
      } else this.seen = anchored({ engine: engine.name, session });
      resume(request);
    });
  }
}

function anchored({ engine, session: { outside, inside } }: Anchor): SeenMedia {
  return { state: 'anchored', engine, outside, inside };
}
