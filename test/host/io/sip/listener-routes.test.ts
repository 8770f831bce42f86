import assert from 'node:assert/strict';
import { it } from 'node:test';
import { ListenerRoutes } from '../../../../src/host/io/sip/listener-routes.ts';

it('selects the first listener on the network by which the kernel reaches a destination', () => {
  const listeners = ['192.0.2.1', '127.0.0.5', '127.0.0.1'].map((address) => ({ address }));
  const routes = new ListenerRoutes(() => 0);
  assert.equal(routes.select(listeners, '127.0.0.9')?.address, '127.0.0.5');
  assert.equal(routes.select(listeners.slice(0, 1), '127.0.0.9'), undefined);
});
