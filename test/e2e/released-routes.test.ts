import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { pathToFileURL } from 'node:url';
import { parsed } from '../support/pipeline-parts.ts';
import type { PipelinePeer } from '../support/pipeline-peer.ts';
import {
  called,
  caller,
  invite,
  peerNamed,
  proxiedCall,
  proxy,
  proxyRoute,
  proxyVia,
  routes,
} from '../support/proxied-call.ts';
import { releases, sourceOfRelease } from '../support/versions.ts';

interface PeerModule {
  readonly PipelinePeer: typeof PipelinePeer;
}

describe('A call between phones that began when all peers were of this version', () => {
  for (const commit of releases) {
    it(`is hung up from either side through peers that went back to ${commit}`, async (t) => {
      const folder = await sourceOfRelease(t, commit);
      if (folder === undefined) return;
      const file = pathToFileURL(join(folder, 'test/support/pipeline-peer.ts'));
      const release = (await import(file.href)) as PeerModule;
      const recorded = proxiedCall().sent.headers('record-route');
      const ingress = peerNamed('peer-2', release.PipelinePeer);
      const owner = peerNamed('peer-1', release.PipelinePeer);
      const bye = { method: 'BYE', toTag: 't', cseq: 2 };
      const back = { ...bye, uri: 'sip:bob@198.51.100.7:5070', fromTag: 't', toTag: 'from1' };
      for (const [request, route, from] of [
        [{ ...bye, ...invite }, recorded.toReversed(), caller],
        [back, recorded, called],
      ] as const) {
        assert.equal(ingress.route({ ...request, extra: routes(route) }, from), 'peer-1');
        const [itself, ...onward] = ingress.last.message.headers('route');
        assert.equal(itself, proxyRoute);
        owner.hear({ ...request, via: [proxyVia], extra: routes(onward) }, proxy);
        assert.deepEqual(parsed(owner.sent.at(-1)!.message).headers('route'), []);
      }
      assert.equal(owner.sent.length, 2);
    });
  }
});
