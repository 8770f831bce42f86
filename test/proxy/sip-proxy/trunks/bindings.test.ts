import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Bindings, grantedMs } from '../../../../src/proxy/sip-proxy/trunks/account/bindings.ts';
import { loneTracker } from '../../../support/lone-tracker.ts';
import { parsed } from '../../../support/pipeline-parts.ts';
import { request, sip } from '../../../support/sip-text.ts';

describe('the registrations at a trunk', () => {
  it('give a server without its own the same one, in whichever order they have reached a peer', () => {
    const target = {
      transport: 'UDP',
      address: '203.0.113.1',
      port: 5060,
      serverName: '',
    } as const;
    const chosenAfter = (owners: readonly string[]): string | undefined => {
      const { tables, counters } = loneTracker();
      const bindings = new Bindings(tables, counters);
      for (const owner of owners)
        bindings.set('acme', owner, { peer: owner, target, contact: '', lifetimeMs: 60_000 });
      return bindings.forCallsOf('acme', 'd')?.peer;
    };
    assert.deepEqual([chosenAfter(['b', 'c']), chosenAfter(['c', 'b'])], ['b', 'b']);
  });

  it('survive an Expires of 0 that may concern the removed Contact of another peer', () => {
    const own = ['Expires: 600', 'Contact: <sip:account@192.0.2.1>'];
    const granted = (extra: readonly string[]): number | undefined =>
      grantedMs(
        parsed(request({ method: 'REGISTER', extra })),
        parsed(sip(['SIP/2.0 200 OK', 'Expires: 0'])),
      );
    assert.equal(granted([...own, 'Contact: <sip:account@192.0.2.2>;expires=0']), 600_000);
    assert.equal(granted(own), 0);
  });
});
