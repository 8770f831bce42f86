import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  isOwn,
  sipNames,
  type ListenerNames,
  type SipNames,
} from '../../../src/proxy/sip-proxy/arrival.ts';
import { readRouteUri } from '../../../src/protocol/sip/index.ts';
import { listenerNames } from '../../support/pipeline-parts.ts';

const listener = (address: string): ListenerNames =>
  listenerNames({ own: address, advertised: address });

/** Whether a Route value, or `host` and `host:port` of one, leads to us. */
function leadsTo(names: SipNames, route: string): boolean {
  const uri = readRouteUri(route.startsWith('<') ? route : `<sip:${route};lr>`);
  return uri !== undefined && isOwn(names, uri);
}

describe('sipNames', () => {
  const names = sipNames(
    'a',
    'sip.example.net:5080',
    ['Alias.example.net', '2001:DB8::5', '192.0.2.1:5070'],
    [listener('[2001:db8::1]:5060'), listener('127.0.0.1:5062')],
  );

  it('mean every address of ours, 5060 where none is said', () => {
    for (const own of [
      'SIP.example.net:5080',
      'alias.example.net',
      'alias.example.net:5060',
      '[2001:db8::5]',
      '[2001:DB8::5]:5060',
      '192.0.2.1:5070',
      '[2001:db8::1]',
      '127.0.0.1:5062',
    ]) {
      assert.ok(leadsTo(names, own), own);
    }
  });

  it('mean nobody else', () => {
    for (const other of [
      'sip.example.net',
      'alias.example.net:5070',
      '[2001:db8::5]:5061',
      '192.0.2.1',
      '',
    ]) {
      assert.ok(!leadsTo(names, other), other);
    }
    assert.ok(!leadsTo(sipNames('a', undefined, [], [listener('[::1]:5060')]), ''));
  });

  it('mean what clients see of a listener, but show clients no internal one', () => {
    const inside = listenerNames({
      type: 'internal',
      own: '10.0.0.1:5090',
      advertised: '10.0.0.1:5090',
    });
    const outside = listenerNames({ own: '10.0.0.1:5060', advertised: 'sip.example.com:5060' });
    const found = sipNames('a', undefined, [], [inside, outside]);
    assert.ok(
      ['10.0.0.1:5090', '10.0.0.1:5060', 'sip.example.com'].every((own) => leadsTo(found, own)),
    );
    assert.deepEqual(found.listeners, [outside]);
    assert.equal(found.publicAddress, 'sip.example.com:5060');
  });

  it('mean the default port of its transport where a URI has none', () => {
    const ports: readonly (readonly [uri: string, port: number])[] = [
      ['sip:192.0.2.1;transport=TCP;lr', 5060],
      ['sips:192.0.2.1;transport=tcp;lr', 5061],
      ['sip:token@192.0.2.1;transport=TLS;lr', 5061],
      ['sip:192.0.2.1;transport=ws;lr', 80],
      ['sips:192.0.2.1;transport=ws;lr', 443],
      // TLS may end ahead of the cluster, whose name then has the port without.
      ['sips:192.0.2.1;lr', 5060],
    ];
    for (const [uri, port] of ports) {
      const [at, beside] = [port, 5070].map((each) =>
        sipNames('a', undefined, [], [listener(`192.0.2.1:${each}`)]),
      );
      assert.ok(leadsTo(at!, `<${uri}>`), uri);
      assert.ok(!leadsTo(beside!, `<${uri}>`), uri);
    }
    assert.ok(!leadsTo(sipNames('a', undefined, [], [listener('192.0.2.1:5061')]), '192.0.2.1'));
  });

  it('put the public address into URIs, else the first listener', () => {
    assert.equal(names.publicAddress, 'sip.example.net:5080');
    assert.equal(
      sipNames('a', undefined, [], [listener('[::1]:5060')]).publicAddress,
      '[::1]:5060',
    );
  });
});
