import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { GrowthSite } from '../../bench/growth/site.ts';

const peers = 20;
const framesMax = 13;

for (const mode of ['sidecar', 'remote'] as const)
  describe(`with ${peers} peers and ${mode} servers, no broadcast is caused by`, () => {
    const site = new GrowthSite({ peers, open: 100 }, mode);
    const operations: [string, () => void][] = [
      ['a rejected call', () => site.rejectedCall()],
      ['a call with a routing key', () => site.ringingCall()],
      ['a call to a room with a WebSocket', () => site.callToOpenRoom()],
      ['a REGISTER', () => site.register()],
      ['a repeated REGISTER', () => site.register(true)],
      ['a new room', () => site.webSocket()],
    ];
    for (const [name, operation] of operations)
      it(name, async () => {
        const { frames } = await site.measure(30, operation);
        assert.ok(frames <= framesMax, `${frames} frames`);
      });
  });
