import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { SipNames } from '../../../../src/proxy/sip-proxy/arrival.ts';
import {
  isNamedElsewhere,
  listeningPort,
} from '../../../../src/proxy/sip-proxy/flows/client-address.ts';
import { arrivalOf, parsed } from '../../../support/pipeline-parts.ts';
import { request } from '../../../support/sip-text.ts';

interface Row {
  readonly name: string;
  readonly via: string;
  readonly contact?: string;
  /** Where it is answered, the source being 198.51.100.7:5070. */
  readonly port: number;
  readonly isElsewhere: boolean;
}

const contact = '<sip:bob@198.51.100.7:5070>';

const rows: readonly Row[] = [
  { name: 'says the truth', via: '198.51.100.7:5070', contact, port: 5070, isElsewhere: false },
  { name: 'has no Contact', via: '198.51.100.7:5070', port: 5070, isElsewhere: false },
  {
    name: 'has an inside address and asks for rport',
    via: '192.168.1.5:5060;rport',
    contact: '<sip:bob@192.168.1.5:5060>',
    port: 5070,
    isElsewhere: true,
  },
  {
    name: 'has an inside address and does not ask for rport',
    via: '192.168.1.5:5060',
    contact: '<sip:bob@192.168.1.5:5060>',
    port: 5070,
    isElsewhere: true,
  },
  {
    name: 'sends from another port than it listens on',
    via: '198.51.100.7:5062',
    contact: 'sip:bob@198.51.100.7:5062',
    port: 5062,
    isElsewhere: false,
  },
  {
    name: 'sends from another port than the default one',
    via: '198.51.100.7',
    contact: '<sip:bob@198.51.100.7>',
    port: 5060,
    isElsewhere: false,
  },
  {
    name: 'knows its outside address, but not the port',
    via: '198.51.100.7:5060;rport',
    contact: '<sip:bob@198.51.100.7:5060>',
    port: 5070,
    isElsewhere: true,
  },
  {
    name: 'has a Via that somebody corrected on the way',
    via: '198.51.100.7:5070',
    contact: '"Bob, inside" <sip:bob@10.1.2.3:5060>;expires=60, <sip:bob@198.51.100.7:5070>',
    port: 5070,
    isElsewhere: true,
  },
  {
    name: 'registers another program beside it',
    via: '198.51.100.7:41000;rport',
    contact: '<sip:bob@198.51.100.7:5062>',
    port: 5070,
    isElsewhere: false,
  },
  {
    name: 'is called by another transport at the same address',
    via: '198.51.100.7:5070',
    contact: '<sip:bob@198.51.100.7:5061;transport=tcp>',
    port: 5070,
    isElsewhere: false,
  },
  {
    name: 'goes by a name',
    via: 'pbx.example.org:5062',
    contact: '<sip:pbx.example.org>',
    port: 5062,
    isElsewhere: false,
  },
  { name: 'forgets all', via: '198.51.100.7:5070', contact: '*', port: 5070, isElsewhere: false },
  {
    name: 'is a proxy, whose Contact is that of its client',
    via: '198.51.100.7:5070;branch=z9hG4bKp, SIP/2.0/UDP 10.1.2.3',
    contact: '<sip:bob@10.1.2.3>',
    port: 5070,
    isElsewhere: false,
  },
];

const names = { own: new Set(['example.com:5060']) } as unknown as SipNames;

describe('The address of a UDP client that', () => {
  for (const { name, via, contact: given, port, isElsewhere } of rows) {
    it(name, () => {
      const extra = given === undefined ? [] : [`Contact: ${given}`];
      const message = parsed(request({ via: [`SIP/2.0/UDP ${via};branch=z9hG4bKa`], extra }));
      const arrival = arrivalOf();
      assert.equal(listeningPort(message.topVia!, arrival), port);
      assert.equal(isNamedElsewhere(message, message.topVia!, arrival, names), isElsewhere);
    });
  }

  it('writes its IPv6 address in another form', () => {
    const via = ['SIP/2.0/UDP [2001:DB8:0::1]:5062;branch=z9hG4bKa'];
    const message = parsed(request({ via, extra: ['Contact: <sip:bob@[2001:db8::0:1]:5062>'] }));
    const arrival = arrivalOf({ address: '2001:db8::1' });
    assert.equal(listeningPort(message.topVia!, arrival), 5062);
    assert.equal(isNamedElsewhere(message, message.topVia!, arrival, names), false);
  });
});
