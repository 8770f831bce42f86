import type { PipelineOptions, PlacedStage } from '../../../proxy/sip-proxy/ports.ts';
import type { SipRequest, TrunkRoute } from '../../../proxy/sip-proxy/request.ts';
import { routeOf } from '../../../proxy/sip-proxy/trunks/outbound-routes.ts';

/** Records a request after the routing script, whose Request-URI and trunks take the place of those that it arrived with. */
export class DecisionWatch {
  /** Undefined if no stage has decided about the request. */
  request: SipRequest | undefined;

  /** Returns these stages, followed by the one that records. */
  after(stages: readonly PlacedStage[] = []): PlacedStage[] {
    const record = (request: SipRequest): SipRequest => {
      if (request.decided !== undefined) this.request = request;
      return request;
    };
    return [...stages, { place: 'decide', create: () => ({ name: 'watch', request: record }) }];
  }

  routeOf(arrived: SipRequest, options: PipelineOptions): TrunkRoute | undefined {
    return this.request === undefined ? routeOf(arrived, options) : this.request.route;
  }
}
