import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { applicationAt } from '../../../../src/host/io/upstream-sip/application-sender.ts';
import {
  arrivalOf,
  clusterView,
  instanceOf,
  listenerNames,
} from '../../../support/pipeline-parts.ts';

const listener = listenerNames({ type: 'internal', own: '10.1.0.1:5060' });
const instances = [
  // Beside its peer, which is this one; it listens on all addresses.
  instanceOf('a', 1, { applications: ['127.0.0.1:5080', '10.0.0.7:5090'] }),
  instanceOf('b', 2, { applications: ['127.0.0.1:5082'] }),
  instanceOf('c', 3, { applications: ['10.0.0.30:5083', '[2001:db8::3]:5083'] }),
  instanceOf('d', 4, { applications: ['app.example:5084'] }),
  // On this machine, too.
  instanceOf('e', 1, { applications: ['127.0.0.1:5085'] }),
];
const addressesOf = (name: string): readonly string[] =>
  name === 'app.example' ? ['10.0.0.40'] : [];
const view = clusterView('a', {}, { instances: new Map(instances.map((one) => [one.name, one])) });

describe('Whose application is where a message came from', () => {
  for (const [address, port, instance, who] of [
    ['127.0.0.1', 5080, 'a', 'the application here'],
    ['10.1.0.1', 5080, 'a', 'the application here, from the address that it sends to'],
    ['10.0.0.1', 5080, 'a', 'the application here, from the address of gossip'],
    ['10.0.0.7', 5090, 'a', 'an extra node'],
    ['127.0.0.1', 5085, 'e', 'one beside another peer of this machine'],
    ['10.1.0.1', 5085, 'e', 'the same, from the address that it sends to'],
    ['127.0.0.1', 5082, undefined, 'another program, at the port of an application elsewhere'],
    ['10.1.0.1', 5082, undefined, 'the same, from the address that it sends to'],
    ['127.0.0.1', 5099, undefined, 'another program of this machine'],
    ['10.0.0.2', 5082, 'b', 'the application beside another peer'],
    ['10.0.0.2', 5080, undefined, 'another program of that machine'],
    ['10.0.0.30', 5083, 'c', 'the application of another peer on a machine of its own'],
    ['2001:db8::3', 5083, 'c', 'the same by IPv6'],
    ['10.0.0.40', 5084, 'd', 'the application of another peer, announced by its name'],
    ['10.0.0.3', 5083, undefined, 'the machine of that peer'],
    ['198.51.100.7', 5080, undefined, 'a stranger at the same port'],
  ] as const) {
    it(`${who}, ${address} port ${port}: ${instance ?? 'nobody'}`, () => {
      assert.equal(
        applicationAt(arrivalOf({ address, port, listener }), view, addressesOf),
        instance,
      );
    });
  }

  it('connections come from any port', () => {
    const from = (address: string): string | undefined =>
      applicationAt(
        arrivalOf({ transport: 'TCP', address, port: 40_000, listener }),
        view,
        addressesOf,
      );
    assert.deepEqual(['10.1.0.1', '10.0.0.2', '10.0.0.30', '10.0.0.3', '198.51.100.7'].map(from), [
      'a',
      'b',
      'c',
      undefined,
      undefined,
    ]);
  });
});
